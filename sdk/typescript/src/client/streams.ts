// Calls whose responses come as a stream.

import { Scope } from "../abort.js";
import type { Patience } from "../liveness.js";
import { after } from "../time.js";
import type { Caller } from "./caller.js";

/** Three of the balancer's heartbeats. */
const SILENCE_MS = 45_000;

/** Yields the responses of one call. It throws if the balancer is silent for too long. */
export async function* responsesOf<T>(
  caller: Caller,
  patience: Patience,
  open: (options: { signal: AbortSignal }) => AsyncIterable<T> | Promise<AsyncIterable<T>>,
  signal?: AbortSignal,
): AsyncIterable<T> {
  const scope = new Scope(signal, caller.closed);
  const stopWaiting = patience.wait(0, () => scope.abort(new Error("it does not answer")));
  // One timer serves all responses. The time that the caller takes for one is no silence.
  let waitingSince = performance.now();
  let cancelTimeout = after(SILENCE_MS, function expire() {
    const left = SILENCE_MS - Math.max(performance.now() - waitingSince, 0);
    if (left > 0) cancelTimeout = after(left, expire);
    else scope.abort(new Error(`no answer within ${SILENCE_MS} ms`));
  });
  try {
    const responses = (await open({ signal: scope.signal }))[Symbol.asyncIterator]();
    for (let next, first = true; !(next = await responses.next()).done; first = false) {
      if (first) stopWaiting();
      patience.reset();
      waitingSince = Infinity;
      yield next.value;
      waitingSince = performance.now();
    }
  } catch (error) {
    throw scope.signal.reason ?? error;
  } finally {
    stopWaiting();
    cancelTimeout();
    scope.abort();
    scope.release();
  }
}
