import { ownMessage } from "../causes.js";
import { encodeEvent, type ChatEvent } from "../chat/events.js";
import { failureOf } from "../worker/failure.js";
import type { RunContext } from "../worker/steps/api.js";
import { Suspended } from "../worker/steps/errors.js";
import { NOT_APPROVED } from "./outcome.js";
import { emitWhole, type Part } from "./reply.js";
import type { AgentOptions, Progress } from "./settings.js";

/** A longer result would push the conversation out of the task's output. In characters of JSON. */
const LONGEST_RESULT = 64_000;

/** Emits one reply for a `TaskChatTransport`. It leaves out the texts of errors, which are not meant for customers. */
export class ChatOutput {
  #steps: Progress["steps"] = [];

  constructor(
    private readonly context: RunContext,
    private readonly name: string,
    private readonly message: NonNullable<AgentOptions["replyTo"]>,
  ) {
    if (typeof message.id !== "string" || typeof message.text !== "function")
      throw new TypeError("invalid replyTo: pass the signal that receive has returned");
  }

  /** Runs the agent's loop between the steps that mark the beginning and the end of the reply. */
  async around(loop: () => Promise<unknown>): Promise<unknown> {
    const { name, message } = this;
    const { step } = this.context;
    await step(`${name}/message`, () =>
      this.#emit({ type: "message", id: message.id, text: message.text() }),
    );
    const result = await loop().catch(async (error: unknown) => {
      const continues = error instanceof Suspended || failureOf(error).retry;
      if (!continues) await step(`${name}/failed`, () => this.#emit({ type: "end", failed: true }));
      throw error;
    });
    this.note(result as Progress);
    await step(`${name}/end`, () => this.#emit(...this.#results(), { type: "end" }));
    return result;
  }

  note({ steps }: Progress): void {
    this.#steps = steps;
  }

  /** Call it in each try of a request. */
  request(): Promise<void> {
    return this.#emit(...this.#results(), { type: "request", number: this.#steps.length });
  }

  readonly text = (text: string): Promise<void> => this.#emit({ type: "text", text });

  async calls(content: Part[]): Promise<void> {
    for (const { toolCallId, toolName, input } of content.filter(({ type }) => type === "tool-call"))
      await this.#emit({ type: "call", id: toolCallId!, tool: toolName!, input: parsed(input as string) });
  }

  *#results(): Iterable<ChatEvent> {
    for (const part of this.#steps.at(-1)?.content ?? []) {
      const result = { type: "result", id: part.toolCallId ?? Object(part.toolCall).toolCallId } as const;
      if (part.type === "tool-result") yield { ...result, output: fits(part.output) ? part.output : null };
      else if (part.approved === false || ownMessage(part.error) === NOT_APPROVED)
        yield { ...result, error: NOT_APPROVED };
      else if (part.type === "tool-error") yield { ...result, error: "The tool has failed." };
    }
  }

  async #emit(...events: ChatEvent[]): Promise<void> {
    for (const event of events) await emitWhole(encodeEvent(event), this.context.emit);
  }
}

function parsed(input: string): unknown {
  try {
    return JSON.parse(input || "{}");
  } catch {
    return input;
  }
}

function fits(output: unknown): boolean {
  try {
    return JSON.stringify(output).length <= LONGEST_RESULT;
  } catch {
    return false; // it has no JSON
  }
}
