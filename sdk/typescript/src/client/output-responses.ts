// The calls of ReadOutput for one reader, as a single sequence of responses.

import { Code } from "@connectrpc/connect";
import { fromCall, type NoVerdict } from "../errors.js";
import { TaskService, type OutputKind, type ReadOutputResponse } from "../gen/reparto/v1/task_pb.js";
import { Patience } from "../liveness.js";
import { isStoreFailure, isTemporary, type Caller } from "./caller.js";
import { WatchedCall } from "./streams.js";

export interface OutputRequest {
  taskId: string;
  after: string;
  kinds: OutputKind[];
  follow: boolean;
}

/**
 * Returns each response once. After a break, it calls again from the last position, which it keeps in
 * `request.after`. It must be closed. It is no generator, since a task that streams tokens has a response for
 * each, and a generator takes longer to pass one on than it takes to parse it.
 */
export class OutputResponses {
  readonly #patience: Patience;
  /** The present call; absent between calls. */
  #call?: WatchedCall;
  /** The responses of `#call`, once it has begun. */
  #responses?: AsyncIterator<ReadOutputResponse>;
  /** The latest call has had a response. */
  #opened = false;
  /** The outcome was returned. */
  #ended = false;
  /** How many calls have failed in a row, and when the first of them did. */
  #failures = 0;
  #failedAt?: number;

  constructor(
    private readonly caller: Caller,
    private readonly request: OutputRequest,
    private readonly signal?: AbortSignal,
  ) {
    this.#patience = new Patience(caller.check);
  }

  /** Returns undefined at the end. Await it before you call it again. */
  async next(): Promise<ReadOutputResponse | undefined> {
    while (!this.#ended) {
      try {
        this.#call?.listen();
        this.#responses ??= await this.#open();
        const next = await this.#responses.next();
        if (!next.done) return this.#note(next.value);
        if (this.#opened && !this.request.follow) return;
        throw new Error("the stream has ended before the outcome"); // a proxy may do that
      } catch (thrown) {
        const cause: unknown = this.#call?.signal.reason ?? thrown;
        this.close();
        await this.#recover(cause);
      }
    }
  }

  close(): void {
    this.#call?.close();
    this.#call = undefined;
    this.#responses = undefined;
  }

  async #open(): Promise<AsyncIterator<ReadOutputResponse>> {
    const { caller, signal } = this;
    this.#opened = false;
    caller.throwIfEnded(signal);
    await caller.release.require(signal);
    const call = new WatchedCall(caller, this.#patience, signal);
    this.#call = call;
    // Not by `caller.tasks`, which adds two generators to the way of each response.
    const { method } = TaskService;
    const input = only({ ...this.request });
    const stream = await caller.transport.stream(method.readOutput, call.signal, undefined, undefined, input);
    return stream.message[Symbol.asyncIterator]();
  }

  #note(response: ReadOutputResponse): ReadOutputResponse {
    this.#call?.heard();
    // The first response proves little: the store is read after it.
    if (this.#opened) {
      this.#failures = 0;
      this.#failedAt = undefined;
    }
    this.#opened = true;
    this.#ended = response.task !== undefined;
    this.request.after = response.position || this.request.after;
    return response;
  }

  /** Waits until it is time for another call, or throws if that is of no use. */
  async #recover(thrown: unknown): Promise<void> {
    const { caller, signal } = this;
    const { taskId, follow } = this.request;
    caller.throwIfEnded(signal);
    const error = fromCall(thrown, taskId);
    if (!passes(error, this.#opened)) throw error;
    const failedAt = (this.#failedAt ??= performance.now());
    const left = follow ? Infinity : failedAt + caller.connectTimeout(failedAt) - performance.now();
    if (left <= 0) throw isStoreFailure(error) ? error : caller.unreachable(error, taskId);
    await caller.pauseAfter(error, this.#failures, signal, left);
    this.#failures++;
  }
}

export async function* only<T>(value: T): AsyncIterable<T> {
  yield value;
}

/** Reports whether another call may succeed. That reads the token again. */
function passes(error: NoVerdict, opened: boolean): boolean {
  if (isTemporary(error) || isStoreFailure(error)) return true;
  if (["SEND_BLOCKED", "SLOW_CONSUMER"].includes(error.reason)) return true;
  return opened && (!error.reason || error.code === Code.Unauthenticated);
}
