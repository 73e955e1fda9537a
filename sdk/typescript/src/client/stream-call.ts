// Makes the calls of StreamCall. Each has a stream of its own, so none stalls another.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { abortable, Scope } from "../abort.js";
import { callWaits } from "../call-waits.js";
import { Content, type Returning } from "../content.js";
import { fromCall, isBreak, NoVerdict, TaskFailed, TaskFateUnknown } from "../errors.js";
import { flag } from "../flag.js";
import { TaskService, type SubmitRequest, type SubmitResponse } from "../gen/reparto/v1/task_pb.js";
import { marked } from "../json-string.js";
import { schemaOf } from "../schema.js";
import { milliseconds } from "../time.js";
import { CallStream, type Deliver } from "./call-stream.js";
import type { Caller, Policy } from "./caller.js";
import { parserOf, payloadOf, submitRequest } from "./convert.js";
import { Result } from "./info.js";
import { checkNames } from "./names.js";
import type { StreamOptions, SubmitOptions } from "./options.js";
import { only } from "./output-responses.js";
import { tracedSubmit } from "./spans.js";
import { SILENCE_MS } from "./streams.js";

/** How long to wait for the balancer's own outcome after a task's time limit. */
const GRACE_MS = 1000;
/** The balancer is silent until it has the whole request. This allows for a slow link. */
const BYTES_PER_MS = 16;

export function streamOf<Out>(
  caller: Caller,
  fn: string | Returning<Out>,
  input: unknown,
  options: StreamOptions,
): CallStream<Out> {
  const { tracing, beforeSend, logger } = caller.settings;
  checkNames.stream(options, logger);
  const request = requestOf(fn, input, options);
  const timeout = milliseconds("timeout", options.timeout) || Infinity;
  const creates = flag("idempotent", options.idempotent) ? "repeatable" : "once";
  async function run(deliver: Deliver, signal: AbortSignal): Promise<Result<Out>> {
    const deadline = performance.now() + timeout;
    const call = new StreamCall(caller, request, deliver, deadline);
    const send = async () => {
      const response = await call.run({ signal, creates, deadline });
      if (response.failure) throw new TaskFailed(response.failure, response.taskId);
      return new Result(response, response.result, parserOf(fn));
    };
    beforeSend?.(request);
    const result = await (tracing ? tracedSubmit(tracing, request, send) : send());
    return typeof fn === "object" && schemaOf(fn.output) ? Content.validate(result) : result;
  }
  return new CallStream(run, [options.signal, caller.closed]);
}

function requestOf(fn: string | Returning<unknown>, input: unknown, options: SubmitOptions): SubmitRequest {
  const otherwise = "or enqueue the task and read its output";
  if (options.id) {
    const message = `a call that streams can't have an id, since no second call could join it: leave it out, ${otherwise}`;
    throw new NoVerdict(Code.InvalidArgument, "TASK_ID", message);
  }
  const payload = payloadOf(fn, input);
  if (!(payload instanceof Uint8Array))
    throw new TypeError(`a call that streams can't upload a Blob: pass its bytes, ${otherwise}`);
  return Object.assign(marked(submitRequest(fn, options), fn, payload), { taskId: "", payload });
}

class StreamCall {
  /** How many pieces were delivered. */
  #pieces = 0;
  /** Set while a handler's worker counts this call as one that may wait for a slot. */
  #endWait?: () => void;

  constructor(
    private readonly caller: Caller,
    private readonly request: SubmitRequest,
    private readonly deliver: Deliver,
    /** By `performance.now`. */
    private readonly deadline: number,
  ) {}

  /** Submits the task until it has an outcome, or must not be submitted again. */
  async run(policy: Policy): Promise<SubmitResponse> {
    this.#endWait = callWaits.begin(this.request.function);
    try {
      return await this.#repeat(policy);
    } finally {
      this.#stopWaiting();
    }
  }

  #stopWaiting(): void {
    this.#endWait?.();
    this.#endWait = undefined;
  }

  async #repeat(policy: Policy): Promise<SubmitResponse> {
    const { caller } = this;
    const outcome = await caller.repeat(policy, async () => {
      if (!caller.release.passed) await caller.requireRelease(policy);
      try {
        return await this.#try(policy.signal);
      } catch (thrown) {
        const error = fromCall(thrown);
        const final = this.#finalError(error);
        if (!final) throw error;
        caller.note(error);
        return final; // `repeat` would submit the task again
      }
    });
    if (!(outcome instanceof NoVerdict)) return outcome;
    caller.throwIfEnded(policy.signal);
    throw outcome;
  }

  async #try(signal: AbortSignal | undefined): Promise<SubmitResponse> {
    const { request, deadline } = this;
    const scope = new Scope(signal);
    if (deadline < Infinity)
      request.timeout = durationFromMs(Math.max(Math.ceil(deadline - performance.now()), 1));
    try {
      const { streamCall } = TaskService.method;
      const uploadMs = request.payload.length / BYTES_PER_MS;
      const opening = this.caller.transport.stream(
        streamCall,
        scope.signal,
        undefined,
        undefined,
        only(request),
      );
      const responses = (await this.#await(opening, scope, uploadMs)).message[Symbol.asyncIterator]();
      for (let extraMs = uploadMs; ; extraMs = 0) {
        const next = await this.#await(responses.next(), scope, extraMs);
        if (next.done) throw new Error("the stream has ended without an outcome");
        const pieces = next.value.pieces.map(({ content }) =>
          content.case === "data" ? content.value : new Uint8Array(),
        );
        this.#pieces += pieces.length;
        if (pieces.length > 0) {
          this.#stopWaiting(); // the task has a slot
          await abortable(this.deliver(pieces), scope.signal);
        }
        if (!next.value.outcome) continue;
        // Without its end, a proxy logs a cancelled call, and HTTP/1 loses its connection.
        await this.#within(GRACE_MS, responses.next(), scope).catch(() => {});
        return next.value.outcome;
      }
    } finally {
      scope.abort();
      scope.release();
    }
  }

  /** Awaits the balancer. The time that the loop takes is no silence. */
  #await<T>(step: Promise<T>, scope: Scope, extraMs: number): Promise<T> {
    const left = Math.max(this.deadline - performance.now(), 0);
    return this.#within(Math.min(SILENCE_MS + extraMs, left + GRACE_MS), step, scope);
  }

  #within<T>(ms: number, step: Promise<T>, scope: Scope): Promise<T> {
    const cancelTimeout = this.caller.settings.after(ms, () =>
      scope.abort(new Error("the balancer does not answer")),
    );
    return abortable(step, scope.signal).finally(cancelTimeout);
  }

  /** Returns the caller's error, unless the rules of `Caller.repeat` apply. */
  #finalError(cause: NoVerdict): NoVerdict | undefined {
    if (isBreak(cause) && performance.now() >= this.deadline) {
      const message = "the task's time limit has passed without an answer: it may have run";
      return new TaskFateUnknown(Code.DeadlineExceeded, "TASK_EXPIRED", message, { cause });
    }
    if (this.#pieces > 0) {
      if (cause.reason && cause.reason !== "NO_CONNECTION") return cause;
      const message = `the answer is incomplete: the connection broke after piece ${this.#pieces} (${cause.message})`;
      return new NoVerdict(Code.DataLoss, "STREAM_BROKEN", message, { cause });
    }
    if (cause.code === Code.ResourceExhausted && !cause.reason && /larger than/.test(cause.message))
      return new NoVerdict(Code.InvalidArgument, "PAYLOAD_TOO_LARGE", cause.message);
    return undefined;
  }
}
