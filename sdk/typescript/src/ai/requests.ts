// The step for a request to the model.

import { abortable } from "../abort.js";
import { isError, ownMessage } from "../causes.js";
import { milliseconds } from "../time.js";
import { Retry } from "../worker/fail.js";
import { policyOf } from "../worker/retries.js";
import type { Try } from "../worker/steps/api.js";
import { derivedName } from "../worker/steps/names.js";
import type { ChatOutput } from "./chat-output.js";
import { isTemporary, retryAfter, UnconfirmedReply } from "./failures.js";
import { streamsAlike } from "./models.js";
import type { Pass } from "./pass.js";
import { collect, emitWhole, restored, savable, streamOf, withSignal } from "./reply.js";
import type { Model, Part, Reply, Request } from "./reply.js";
import type { AgentOptions, Output } from "./settings.js";
import { partsOf, type Asking } from "./ui-stream.js";

const MODEL_ATTEMPTS = 6;
const UNUSABLE = "UnusableReply";
const STOPPED = { unified: "other", raw: "stopped" };

export class Requests {
  readonly #stallMs: number;
  /** The failure of the step whose reply was unusable. */
  #unusable?: unknown;

  constructor(
    private readonly pass: Pass,
    private readonly options: AgentOptions,
    private readonly chat?: ChatOutput,
  ) {
    this.#stallMs = milliseconds("stallTimeout", options.stallTimeout ?? "10m");
    if (this.#stallMs === 0)
      throw new RangeError("invalid stallTimeout 0: pass a longer time, or leave it out");
  }

  /**
   * An unusable reply fails the step, so that a retry asks again. Until then the AI SDK gets it from a checkpoint, and
   * throws its own error for it in each pass.
   */
  async reply(name: string, { model, request, settings }: Asking): Promise<Reply> {
    const { step, checkpoint, saved } = this.pass.context;
    const passes = (error: unknown) => !request.abortSignal?.aborted && isTemporary(error);
    const { attempts = MODEL_ATTEMPTS, retryOn = passes, ...others } = this.options.modelStep ?? {};
    const unusable = derivedName(name, "/unusable");
    const send = async ({ signal, attempt }: Try) => {
      const asking = { model, request: withSignal(request, signal), settings };
      const asked = this.chat ? this.#askForPage(name, asking, this.chat) : this.#ask(name, asking);
      const reply = await asked.catch((cause: unknown) => {
        const after = retryAfter(cause);
        if (!after || attempt >= attempts || !policyOf(retryOn).retries(cause)) throw cause;
        throw new Retry(ownMessage(cause), { after, cause });
      });
      const flaw = !this.chat?.stop.signal.aborted && (await flawOf(reply, request, settings.output));
      if (!flaw) return reply;
      await checkpoint(unusable, reply);
      throw Object.assign(new Error(flaw), { name: UNUSABLE });
    };
    try {
      return restored((await step(name, send, { ...others, attempts, retryOn })) as Reply);
    } catch (error) {
      if (Object(error).name !== UNUSABLE) throw error;
      this.#unusable = error;
      return restored((await saved<Reply>(unusable))!);
    }
  }

  /** Lets the AI SDK's error name the failed step. */
  addCause(error: unknown): void {
    if (this.#unusable && isError(error)) error.cause ??= this.#unusable;
  }

  /** After a stop, the response is the text so far. That has no calls, so the loop ends. */
  async #askForPage(name: string, asking: Asking, chat: ChatOutput): Promise<Reply> {
    const { stop } = chat;
    if (await stop.isRequested()) return stoppedReply(asking.model, "");
    return await chat.request(asking, async (show) => {
      let text = "";
      const onPart = (part: Part) => {
        stop.signal.throwIfAborted();
        if (part.type === "text-delta") text += part.delta;
        show(part);
      };
      const asked = this.#ask(name, { ...asking, request: withSignal(asking.request, stop.signal) }, onPart);
      try {
        return await stop.watch(abortable(asked, stop.signal));
      } catch (error) {
        if (stop.signal.aborted) return stoppedReply(asking.model, text);
        throw error;
      }
    });
  }

  /** Passes the parts of the response to `onPart`, or else emits its text. */
  async #ask(name: string, { model, request }: Asking, onPart?: (part: Part) => void): Promise<Reply> {
    const { pass } = this;
    const { stream } = this.options;
    const emit = onPart ? () => Promise.resolve() : pass.context.emit;
    const unconfirmed = derivedName(name, "/unconfirmed");
    const streams = stream ?? (streamsAlike(model) || !("doGenerate" in model));
    let reply: Reply;
    if (streams && !pass.has(unconfirmed)) {
      reply = await collect(streamOf(model, request, this.#stallMs), emit, onPart).catch(
        async (error: unknown) => {
          // The next try asks without streaming, since half a body of JSON can't pass for a reply.
          if (error instanceof UnconfirmedReply && streamsAlike(model))
            await pass.context.checkpoint(unconfirmed, true);
          throw error;
        },
      );
      const tokens = reply.usage?.outputTokens;
      if (typeof tokens === "object" && tokens.total === undefined)
        pass.warn(
          "usage",
          "a model's stream counts no tokens: set its provider's includeUsage, or stream: false",
        );
    } else {
      reply = await model.doGenerate(request);
      if (onPart) for (const part of partsOf(reply)) onPart(part);
      else if (stream !== false) await emitWhole(textOf(reply), emit);
    }
    return savable(reply);
  }
}

function stoppedReply(model: Model, text: string): Reply {
  const content = text.trim() ? [{ type: "text", text: text.toWellFormed() }] : [];
  const isVersion2 = Object(model).specificationVersion === "v2";
  const usage = isVersion2 ? {} : { inputTokens: {}, outputTokens: {} };
  return savable({ content, warnings: [], usage, finishReason: isVersion2 ? STOPPED.unified : STOPPED });
}

/** Returns why the loop will fail with this reply, if it will. A reply on which a tool may act must stay saved. */
async function flawOf(reply: Reply, { toolChoice }: Request, output?: Output): Promise<string | undefined> {
  const calls = reply.content.filter(({ type }) => type === "tool-call");
  const finishReason = Object(reply.finishReason).unified;
  if (finishReason === "tool-calls" || calls.some((call) => !call.providerExecuted)) return undefined;
  if (calls.length === 0 && (toolChoice?.type === "required" || toolChoice?.type === "tool"))
    return "the model has called no tool, although toolChoice demands one";
  try {
    const text = reply.structuredOutputText ?? textOf(reply);
    await output?.parseCompleteOutput({ text }, { response: reply.response, usage: {}, finishReason });
    return undefined;
  } catch (error) {
    return ownMessage(error); // the same as the AI SDK's, which so names this failure
  }
}

function textOf({ content }: Reply): string {
  return content.map((part) => (part.type === "text" ? part.text : "")).join("");
}
