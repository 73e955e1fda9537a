import { isDeepStrictEqual } from "node:util";
import type { EndEvent } from "../chat/events.js";
import type { Chunk } from "../chat/message.js";
import { failureOf } from "../worker/failure.js";
import { reports } from "../worker/steps/call.js";
import { Suspended } from "../worker/steps/errors.js";
import { ChatWriter, lengthOf, LONGEST_RESULT } from "./chat-writer.js";
import { DeltaJoiner } from "./deltas.js";
import { NOT_APPROVED, STOPPED, thrownOf, type Outcome } from "./outcome.js";
import type { Pass } from "./pass.js";
import type { Part } from "./reply.js";
import type { AgentOptions, Message, Progress, Tool, UiOptions } from "./settings.js";
import { Stop } from "./stop.js";
import type { Turn } from "./turn.js";
import { chunksOf, type Asking } from "./ui-stream.js";

/** Without the option `ui`, a page gets no reasoning or files. */
const DISCREET: UiOptions = { sendReasoning: false };
const TOOL_FAILED = "The tool has failed.";
const MASKED = "An error occurred.";

export interface ChatOptions extends Pick<AgentOptions, "ui"> {
  /** No retry asks again after the reply has failed. */
  failureIsFinal?: boolean;
  replyTo: NonNullable<AgentOptions["replyTo"]>;
  /** So many steps of the reply before, which has failed, are the beginning of this one. */
  keptSteps?: number;
}

/** Emits one reply for a `TaskChatTransport`. */
export class ChatOutput {
  readonly stop: Stop;
  /** False for a reply that a worker of 0.6.0 has begun, whose replay must make the calls of that release. */
  isCurrentFormat = false;
  readonly #writer: ChatWriter;
  /** Its `onError` is for the errors of tools. */
  readonly #ui: UiOptions;
  #progress: Progress = { steps: [] };
  /** Present if the page should have this turn already. If a retry continues here after all, it gets these. */
  #withheld?: Chunk[] = [];
  #hasAsked = false;
  #turn?: Turn;

  constructor(
    private readonly pass: Pass,
    private readonly name: string,
    private readonly agent: object,
    private readonly options: ChatOptions,
  ) {
    const { replyTo, ui = DISCREET } = options;
    if (typeof replyTo.id !== "string" || typeof replyTo.text !== "function")
      throw new TypeError("invalid replyTo: pass the signal that receive has returned");
    this.stop = new Stop(pass, name, replyTo.id);
    this.#writer = new ChatWriter(pass.context);
    // The AI SDK's own default shows the errors of tools, which may hold secrets.
    const { onError = () => TOOL_FAILED, redactToolErrors = true } = ui;
    this.#ui = { ...ui, onError, redactToolErrors };
  }

  /** The messages of the turns that have ended, also if the reply has failed after them. */
  get responseMessages(): Message[] {
    const { responseMessages, steps } = this.#progress;
    return responseMessages ?? steps.at(-1)?.response.messages ?? [];
  }

  /**
   * Runs the agent's loop between the steps that mark the beginning and the end of the reply. The reply stays open
   * after a `Retry`, and after an error for which `isRetried` is true.
   */
  async around(loop: () => Promise<unknown>, isRetried?: (error: unknown) => boolean): Promise<unknown> {
    const { replyTo, keptSteps, ui } = this.options;
    const begun = await this.pass.step(`${this.name}/message`, async () => {
      this.#writer.event({ type: "message", id: replyTo.id, text: replyTo.text(), keptSteps });
      this.#addMetadata({ type: "start" });
      await this.#writer.flushed();
      return true;
    });
    this.isCurrentFormat = begun === true;
    const result = await loop().catch(async (error: unknown) => {
      const continues = error instanceof Suspended || failureOf(error).retry || isRetried?.(error);
      if (!continues) await this.#end("failed", () => ({ failed: true, error: ui && this.#masked(error) }));
      throw error;
    });
    this.note(result as Progress);
    await this.#end("end", () => {
      const { finishReason, rawFinishReason, totalUsage } = Object(result);
      this.#addMetadata({ type: "finish", finishReason, rawFinishReason, totalUsage });
      return { finishReason };
    });
    return result;
  }

  note(progress: Progress): void {
    this.#progress = progress;
  }

  /** Call it in each try of a request. It emits the parts that `ask` passes to `show`. */
  async request<T>(asking: Asking, ask: (show: (part: Part) => void) => Promise<T>): Promise<T> {
    this.#hasAsked = true;
    this.#release();
    this.#writer.event({ type: "request", number: this.#progress.steps.length });
    let pipe: ReadableStreamDefaultController<Part> | undefined;
    const stream = new ReadableStream<Part>({
      start: (controller) => void (pipe = controller),
      cancel: () => (pipe = undefined),
    });
    const show = (part: Part) => {
      if (part.type !== "stream-start") pipe?.enqueue(part); // the loop logs its warnings
    };
    const asked = ask(show).finally(() => pipe?.close());
    const shown = this.#emitAll(chunksOf(stream, this.agent, asking, this.#ui));
    await Promise.allSettled([asked, shown]);
    const reply = await asked;
    if (!this.stop.signal.aborted) await shown;
    return reply;
  }

  /** Call it when a response is saved or replayed. Its tools report outside steps, so in each pass until they end. */
  beginTurn(turn: Turn): void {
    const { pass, name } = this;
    const hasEnded = pass.has(`${name}/end`) || (pass.has(`${name}/failed`) && !this.#hasAsked);
    const isPast = hasEnded || pass.has(turn.nextRequest);
    this.#turn = turn;
    this.#withheld = isPast ? [] : undefined;
    if (!isPast) this.#writer.event({ type: "response", number: turn.number });
  }

  /** Emits a chunk about a call of this turn. */
  show(chunk: Chunk): void {
    if (this.#withheld) this.#withheld.push(chunk);
    else this.#writer.chunk(chunk);
  }

  /** The page has such a call as invalid, in a part whose kind can't change. */
  showIfRepaired(
    call: { toolCallId: string; toolName: string; input: unknown },
    { title, metadata }: Tool,
  ): void {
    const repaired = this.#turn?.repaired;
    if (!repaired?.has(call.toolCallId)) return;
    const named = repaired.get(call.toolCallId);
    const dynamic = !named || named.type === "dynamic";
    this.show({
      ...call,
      type: "tool-input-available",
      title,
      toolMetadata: metadata,
      dynamic,
      repaired: true,
    });
  }

  /** Like the AI SDK, it adds the model's own input if the tool's schema has changed that. */
  showQuestion({ id: toolCallId, input }: { id: string; input: unknown }, details: object): void {
    const raw = this.#turn?.repaired.has(toolCallId) ? undefined : this.#callWith(toolCallId)?.input;
    const given = parsedOr(raw, input);
    const changed = isDeepStrictEqual(given, input) ? {} : { inputSchemaInput: given };
    this.show({ type: "tool-approval-request", toolCallId, ...changed, ...details });
  }

  showOutcome(toolCallId: string, { output, error }: Outcome): void {
    const call = this.#about(toolCallId);
    if (!error) this.show({ type: "tool-output-available", ...call, output });
    else if (!error.message.startsWith(NOT_APPROVED))
      this.show({ type: "tool-output-error", ...call, errorText: this.#textOf(error) });
    else if (this.isCurrentFormat) this.show({ type: "tool-output-denied", toolCallId });
    else this.show({ type: "tool-output-error", toolCallId, errorText: NOT_APPROVED });
  }

  /** Returns a function that emits the preliminary results of a call, until they have filled the room of one result. */
  preliminary(toolCallId: string): (output: unknown) => void {
    let room = this.options.ui ? LONGEST_RESULT : 0;
    return (output) => {
      if (room <= 0) return;
      const chunk = { type: "tool-output-available", ...this.#about(toolCallId), output, preliminary: true };
      room -= lengthOf(chunk);
      if (room > 0) this.show(chunk);
    };
  }

  /** The AI SDK repeats the metadata of a call in its result. */
  #about(toolCallId: string): object {
    return { toolCallId, providerMetadata: this.#callWith(toolCallId)?.providerMetadata };
  }

  #callWith(id: string): Part | undefined {
    return this.#turn?.parts.find(({ toolCallId }) => toolCallId === id);
  }

  get #isVersion6(): boolean {
    return !this.#progress.responseMessages;
  }

  async #emitAll(chunks: AsyncIterable<Chunk>): Promise<void> {
    const joiner = new DeltaJoiner((chunk) => this.#writer.chunk(chunk));
    try {
      for await (const chunk of chunks) {
        if (chunk.type === "file" && !this.options.ui) continue;
        const asRawInput = chunk.type === "tool-input-error" && this.#isVersion6;
        joiner.add(asRawInput ? { ...chunk, asRawInput } : chunk);
      }
    } finally {
      joiner.flush();
    }
    await this.#writer.flushed();
  }

  async #end(step: "end" | "failed", outcome: () => Partial<EndEvent>): Promise<void> {
    const announce = async () => {
      this.#release();
      const isRequested = await this.stop.isRequested();
      const details = isRequested ? { stopped: true as const } : outcome();
      this.#writer.event({ ...details, type: "end", id: this.options.replyTo.id, time: Date.now() });
      await this.#writer.flushed();
      return isRequested;
    };
    if (step === "failed" && !this.options.failureIsFinal) reports.add(announce);
    const hasSignal = await this.pass.step(`${this.name}/${step}`, announce);
    if (hasSignal) await this.stop.take();
  }

  #release(): void {
    for (const chunk of this.#withheld?.splice(0) ?? []) this.#writer.chunk(chunk);
  }

  #addMetadata(part: Part): void {
    const messageMetadata = this.#ui.messageMetadata?.({ part });
    if (messageMetadata) this.#writer.chunk({ type: "message-metadata", messageMetadata });
  }

  #textOf(error: NonNullable<Outcome["error"]>): string {
    const { onError, redactToolErrors } = this.#ui;
    if (error.message === STOPPED.error!.message) return error.message;
    if (redactToolErrors) return this.#withheld ? TOOL_FAILED : (onError?.(thrownOf(error)) ?? TOOL_FAILED);
    return this.#isVersion6 ? error.message : String(thrownOf(error));
  }

  #masked(error: unknown): string {
    return this.options.ui?.onError?.(error) ?? MASKED;
  }
}

function parsedOr(input: unknown, otherwise: unknown): unknown {
  try {
    return JSON.parse(String(input).trim() || "{}");
  } catch {
    return otherwise;
  }
}
