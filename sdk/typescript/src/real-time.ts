// Timers for the SDK's own short waits inside a handler. They fire even if a user's test has installed fake
// timers. Otherwise a test that waits for its handlers to finish would hang.

import timers from "node:timers";
import { pauseWith } from "./abort.js";
import { after as afterGlobal } from "./time.js";

// A copy of the real timers. Jest does not fake "node:timers", and other test tools replace its functions
// only after this file was imported.
const real = { ...timers };

/**
 * Reports whether a test has replaced a timer function. Jest, Vitest and Sinon give their fakes the property
 * `clock`, and Jest's legacy fakes are mock functions.
 */
function isFaked(timer: object): boolean {
  return "clock" in timer || "_isMockFunction" in timer;
}

/**
 * Calls `callback` once `ms` have passed in real time or on a test's fake clock, whichever is first. Returns
 * a function that cancels the timer.
 */
export function after(ms: number, callback: () => void): () => void {
  if (!isFaked(setTimeout)) return afterGlobal(ms, callback);
  const cancel = () => {
    cancelFake();
    real.clearTimeout(timer);
  };
  const fire = () => {
    cancel();
    callback();
  };
  const cancelFake = afterGlobal(ms, fire);
  const timer = real.setTimeout(fire, Math.max(ms, 0));
  return cancel;
}

/** Waits until `ms` have passed, in real time or on a test's fake clock. It ends early if a signal aborts. */
export function pause(ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  return pauseWith(after, ms, signals);
}

/** Like `setImmediate`, but it also fires while a test fakes the timers. */
export function immediately(callback: () => void): void {
  if (isFaked(setImmediate)) real.setImmediate(callback);
  else setImmediate(callback);
}

/**
 * A copy of `process.nextTick`, taken when this file is imported, since a test may fake it later. This uses the
 * global `process`, because importing "node:process" has the side effect of making standard input non-blocking.
 */
const firstNextTick = process.nextTick;

/**
 * Like `process.nextTick`, but unaffected by fake timers. With Jest's `enableGlobally`, `nextTick` is already
 * fake when this file is imported, so the real `setImmediate` is used instead.
 */
export const nextTick: <T>(callback: (value: T) => void, value: T) => unknown = isFaked(firstNextTick)
  ? real.setImmediate
  : firstNextTick;
