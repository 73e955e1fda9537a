// The output of a chat's task: a sequence of JSON texts, as in RFC 7464. Readers skip what they don't know.

import type { OutputItem } from "../client/output-item.js";

/** Each belongs to the last "message". A step that runs again sends its events again. */
export type ChatEvent =
  | { type: "message"; id: string; text: string }
  | { type: "request"; number: number }
  | { type: "text"; text: string }
  | { type: "call"; id: string; tool: string; input: unknown }
  | { type: "result"; id: string; output?: unknown; error?: string }
  | { type: "end"; failed?: true };

const START = "\x1e";

export function encodeEvent(event: ChatEvent): string {
  return `${START}${JSON.stringify(event)}\n`;
}

/** Joins the items of long events. An event always begins an item. */
export class EventDecoder {
  #begun?: { step: string; text: string };

  /** Returns the event that this item completes, if any. */
  decode(item: OutputItem): ChatEvent | undefined {
    const text = item.text();
    if (item.skipped) this.#begun = undefined;
    if (text.startsWith(START)) this.#begun = { step: item.step, text: "" };
    const begun = this.#begun;
    if (begun?.step !== item.step) return undefined;
    begun.text += text;
    if (!text.endsWith("\n")) return undefined;
    this.#begun = undefined;
    return JSON.parse(begun.text.slice(START.length));
  }
}
