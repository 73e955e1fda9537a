import { encodeEvent, eventOf, type ChatEvent } from "../chat/events.js";
import type { Chunk } from "../chat/message.js";
import { LONGEST_MESSAGE } from "../chat/signals.js";
import { stringifyQuotingBigInts } from "../large-integers.js";
import { cut } from "../worker/cut.js";
import { ITEM_BYTES } from "../worker/output.js";
import type { RunContext } from "../worker/steps/api.js";

/** The longest result of a tool, in characters of JSON. More would push the conversation out of the output. */
export const LONGEST_RESULT = 64_000;

/** Emits a chat's events, without waiting. The items of a long event stay together, also among parallel tools. */
export class ChatWriter {
  #textId: unknown;
  #last: Promise<void> = Promise.resolve();

  constructor(private readonly context: RunContext) {}

  /** Resolves when the output has taken all events so far. Rejects if the attempt or the try has ended. */
  flushed(): Promise<void> {
    return this.#last;
  }

  event(event: ChatEvent): void {
    for (let rest = encodeEvent(event); rest;) {
      const item = cut(rest, ITEM_BYTES);
      this.#last = this.context.emit(item);
      this.#last.catch(() => {}); // later calls of the context fail too
      rest = rest.slice(item.length);
    }
  }

  chunk(chunk: Chunk): void {
    if (chunk.type === "text-start") this.#textId = chunk.id;
    const isLatestText = chunk.type === "text-delta" && chunk.id === this.#textId;
    this.event(eventOf(isLatestText ? { ...chunk, id: undefined } : limited(chunk)));
  }
}

/** Returns the characters in a value's JSON, or infinity if it has none. */
export function lengthOf(value: unknown): number {
  try {
    return stringifyQuotingBigInts(value).length;
  } catch {
    return Infinity;
  }
}

function limited(chunk: Chunk): Chunk {
  if ("output" in chunk && lengthOf(chunk.output) > LONGEST_RESULT) return { ...chunk, output: null };
  if ("input" in chunk && lengthOf(chunk.input) === Infinity) return { ...chunk, input: null };
  if ("url" in chunk && lengthOf(chunk.url) > LONGEST_MESSAGE)
    return { type: "message-metadata", messageMetadata: { incomplete: true } };
  return chunk;
}
