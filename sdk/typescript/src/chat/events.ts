// The output of a chat's task: a sequence of JSON texts, as in RFC 7464. Readers skip what they don't know.

import type { OutputItem } from "../client/output-item.js";
import { stringifyQuotingBigInts } from "../large-integers.js";
import type { Chunk } from "./message.js";

export const NOT_APPROVED = "This call of the tool was not approved.";

/** A worker of 0.6.0 sends only `failed`. */
export interface EndEvent {
  type: "end";
  id?: string;
  /** In milliseconds since 1970. */
  time?: number;
  finishReason?: string;
  stopped?: true;
  failed?: true;
  error?: string;
}

/**
 * Each belongs to the last "message". A step that runs again sends its events again. "text", "call" and "result" are
 * the chunks that 0.6.0 knows, in its form, and `more` has their other fields. "response" says that a request is saved.
 */
export type ChatEvent =
  | { type: "message"; id: string; text: string; keptSteps?: number }
  | { type: "request"; number: number }
  | { type: "response"; number: number }
  | { type: "text"; text: unknown; more?: object }
  | { type: "call"; id: unknown; tool: unknown; input: unknown; more?: object }
  | { type: "result"; id: unknown; output?: unknown; error?: unknown; more?: object }
  | { type: "chunk"; chunk: Chunk }
  | EndEvent;

export function eventOf(chunk: Chunk): ChatEvent {
  const { type, delta, toolCallId: id, toolName: tool, input, output, errorText, ...others } = chunk;
  const more = Object.values(others).some((value) => value !== undefined) ? others : undefined;
  // A reader of 0.6.0 takes a call's first input and result for the only ones.
  if (chunk.preliminary || chunk.repaired) return { type: "chunk", chunk };
  switch (type) {
    case "text-delta":
      return { type: "text", text: delta, more };
    case "tool-input-available":
      return { type: "call", id, tool, input, more };
    case "tool-input-error":
      return { type: "call", id, tool, input, more: { ...more, type, errorText } };
    case "tool-output-available":
      return { type: "result", id, output, more };
    case "tool-output-error":
      return { type: "result", id, error: errorText, more };
    case "tool-output-denied":
      return { type: "result", id, error: NOT_APPROVED, more: { type } };
    default:
      return { type: "chunk", chunk };
  }
}

/** Reverses `eventOf`. Returns nothing for any other event. */
export function chunkOf(event: ChatEvent): Chunk | undefined {
  switch (event.type) {
    case "text":
      return { type: "text-delta", delta: event.text, ...event.more };
    case "call": {
      const { id: toolCallId, tool: toolName, input, more } = event;
      return { type: "tool-input-available", toolCallId, toolName, input, ...more };
    }
    case "result": {
      const { id: toolCallId, output, error: errorText, more } = event;
      if (Object(more).type === "tool-output-denied") return { type: "tool-output-denied", toolCallId };
      if (errorText === undefined) return { type: "tool-output-available", toolCallId, output, ...more };
      return { type: "tool-output-error", toolCallId, errorText, ...more };
    }
    case "chunk":
      return event.chunk;
    default:
      return undefined;
  }
}

const START = "\x1e";

export function encodeEvent(event: ChatEvent): string {
  return `${START}${stringifyQuotingBigInts(event)}\n`;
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
