// Calls whose responses come as a stream.

import { Scope } from "../abort.js";
import type { Patience } from "../liveness.js";
import { after } from "../time.js";
import type { Caller } from "./caller.js";

/** Three of the balancer's heartbeats. */
export const SILENCE_MS = 45_000;

/** The lifetime of one call. Its signal aborts if the balancer is silent for too long. It must be closed. */
export class WatchedCall {
  readonly #scope: Scope;
  readonly #patience: Patience;
  /** Set until the first response. */
  #stopWaiting?: () => void;
  /** Infinity while the caller handles a response: that time is no silence. */
  #waitingSince = performance.now();
  /** One timer serves all responses. */
  #cancelTimeout = after(SILENCE_MS, () => this.#expire());

  constructor(caller: Caller, patience: Patience, signal?: AbortSignal) {
    this.#scope = new Scope(signal, caller.closed);
    this.#patience = patience;
    this.#stopWaiting = patience.wait(0, () => this.#scope.abort(new Error("it does not answer")));
  }

  get signal(): AbortSignal {
    return this.#scope.signal;
  }

  /** A response has come. */
  heard(): void {
    this.#stopWaiting?.();
    this.#stopWaiting = undefined;
    this.#patience.reset();
    this.#waitingSince = Infinity;
  }

  /** The caller waits for the next response. */
  listen(): void {
    this.#waitingSince = performance.now();
  }

  close(): void {
    this.#stopWaiting?.();
    this.#cancelTimeout();
    this.#scope.abort();
    this.#scope.release();
  }

  #expire(): void {
    const left = SILENCE_MS - Math.max(performance.now() - this.#waitingSince, 0);
    if (left > 0) this.#cancelTimeout = after(left, () => this.#expire());
    else this.#scope.abort(new Error(`no answer within ${SILENCE_MS} ms`));
  }
}

/** Yields the responses of one call. It throws if the balancer is silent for too long. */
export async function* responsesOf<T>(
  caller: Caller,
  patience: Patience,
  open: (options: { signal: AbortSignal }) => AsyncIterable<T> | Promise<AsyncIterable<T>>,
  signal?: AbortSignal,
): AsyncIterable<T> {
  await caller.release.require(signal);
  const call = new WatchedCall(caller, patience, signal);
  try {
    const responses = (await open({ signal: call.signal }))[Symbol.asyncIterator]();
    for (let next; !(next = await responses.next()).done;) {
      call.heard();
      yield next.value;
      call.listen();
    }
  } catch (error) {
    throw call.signal.reason ?? error;
  } finally {
    call.close();
  }
}
