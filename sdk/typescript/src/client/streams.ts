// Calls whose responses come as a stream.

import { Scope } from "../abort.js";
import type { Patience } from "../liveness.js";
import type { Caller } from "./caller.js";

/** Three of the balancer's heartbeats. */
const SILENCE_MS = 45_000;

/** Yields the responses of one call. It throws if the balancer is silent for too long. */
export async function* responsesOf<T>(
  caller: Caller,
  patience: Patience,
  open: (options: { signal: AbortSignal }) => AsyncIterable<T>,
  signal?: AbortSignal,
): AsyncIterable<T> {
  const scope = new Scope(signal, caller.closed);
  const stopWaiting = patience.wait(0, () => scope.abort(new Error("it does not answer")));
  try {
    const responses = open({ signal: scope.signal })[Symbol.asyncIterator]();
    for (let next; !(next = await scope.within(SILENCE_MS, responses.next())).done;) {
      stopWaiting();
      patience.reset();
      yield next.value;
    }
  } catch (error) {
    throw scope.signal.reason ?? error;
  } finally {
    stopWaiting();
    scope.abort();
    scope.release();
  }
}
