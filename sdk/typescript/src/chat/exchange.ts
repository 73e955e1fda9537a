// A message and its reply, in the two forms of the AI SDK's user interface: as messages, and as a stream of chunks.

import type { ChatEvent } from "./events.js";

type ToolPart = { type: `tool-${string}`; toolCallId: string; input: unknown } & (
  | { state: "input-available" }
  | { state: "output-available"; output: unknown }
  | { state: "output-error"; errorText: string }
);
type Part = { type: "step-start" } | { type: "text"; text: string; state?: "done" } | ToolPart;

/** A `UIMessage` of the AI SDK. */
export interface ChatMessage {
  id: string;
  role: "user" | "assistant";
  parts: Part[];
  /** The agent could not finish this reply. */
  metadata?: { failed: true };
}

/** A `UIMessageChunk`. */
export type Chunk = { type: string; [field: string]: unknown };

export function replyId(messageId: string): string {
  return `${messageId}/reply`;
}

export class Exchange {
  state: "open" | "done" | "failed" = "open";
  /** What a new reader needs. It has nothing of requests that were repeated. */
  readonly chunks: Chunk[] = [];
  readonly #parts: Part[] = [];
  /** The latest request, and how many chunks and parts precede its content. */
  #request?: { number: number; chunks: number; parts: number };
  /** The part that is being written. */
  #text?: Part & { type: "text" };

  constructor(
    readonly id: string,
    private readonly question: string,
  ) {}

  get messages(): ChatMessage[] {
    const reply: ChatMessage = { id: replyId(this.id), role: "assistant", parts: this.#parts };
    if (this.state === "failed") reply.metadata = { failed: true };
    return [{ id: this.id, role: "user", parts: [{ type: "text", text: this.question }] }, reply];
  }

  /** Returns the chunks for a reader that has all earlier ones. */
  add(event: ChatEvent): Chunk[] {
    if (event.type === "request") this.state = "open"; // a retry may continue a reply that has failed
    if (event.type === "request" && event.number === this.#request?.number)
      return this.#repeat(this.#request);
    const added = [...this.#convert(event)];
    this.chunks.push(...added);
    if (event.type === "request")
      this.#request = { number: event.number, chunks: this.chunks.length, parts: this.#parts.length };
    return added;
  }

  /** Version 6 ignores "reset-step", and has no other way to take a text back. So that is marked too. */
  #repeat(request: { chunks: number; parts: number }): Chunk[] {
    this.chunks.length = request.chunks;
    this.#parts.length = request.parts;
    return [...this.#endText({ providerMetadata: { reparto: { discarded: true } } }), { type: "reset-step" }];
  }

  *#convert(event: ChatEvent): Iterable<Chunk> {
    switch (event.type) {
      case "request":
        yield* this.#endText();
        if (this.#request) yield { type: "finish-step" };
        this.#parts.push({ type: "step-start" });
        yield { type: "start-step" };
        break;
      case "text":
        if (!this.#text) {
          this.#text = { type: "text", text: "", state: "done" };
          this.#parts.push(this.#text);
          yield { type: "text-start", id: "text" };
        }
        this.#text.text += event.text;
        yield { type: "text-delta", id: "text", delta: event.text };
        break;
      case "call": {
        const call = { toolCallId: event.id, input: event.input };
        this.#parts.push({ ...call, type: `tool-${event.tool}`, state: "input-available" });
        yield { ...call, type: "tool-input-available", toolName: event.tool };
        break;
      }
      case "result":
        yield* this.#result(event);
        break;
      case "end":
        this.state = event.failed ? "failed" : "done";
        yield* this.#endText();
        break;
      default:
    }
  }

  *#result({ id: toolCallId, output, error }: ChatEvent & { type: "result" }): Iterable<Chunk> {
    const part = this.#parts.find(
      (each) => "toolCallId" in each && each.toolCallId === toolCallId && each.state === "input-available",
    );
    if (!part) return;
    const state = error ? "output-error" : "output-available";
    const outcome = error ? { errorText: error } : { output };
    Object.assign(part, { state, ...outcome });
    yield { type: `tool-${state}`, toolCallId, ...outcome };
  }

  *#endText(details?: object): Iterable<Chunk> {
    if (this.#text) yield { type: "text-end", id: "text", ...details };
    this.#text = undefined;
  }
}
