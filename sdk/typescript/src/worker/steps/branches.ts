// Signs that a call is made in one of several branches. JavaScript has no sure way to tell.

import type { Call, Race } from "./call.js";

const FRAMES = 64;

/** By the function that takes the value of a member. A race passes the same to all, and `Promise.all` one to each. */
const races = new WeakMap<object, Race>();

/** Sets `combined` and `race` of a call when something other than `await` takes its promise, or one derived from it. */
export function watchCombining(call: Call, promise: Promise<unknown>): void {
  const then: Promise<unknown>["then"] = (onValue, onError) => {
    const derived = Promise.prototype.then.call(promise, onValue, onError);
    call.combined ||= !!onValue;
    if (isResolver(onValue)) {
      call.race = races.get(onValue) ?? { decided: false };
      races.set(onValue, call.race);
    }
    watchCombining(call, derived);
    return derived as never;
  };
  void Object.defineProperty(promise, "then", { value: then, configurable: true, writable: true });
  if (!call.outer && call.kind !== "receive") return;
  // `await` reads this. A step that awaits the loser of its race must be able to unwind, and a receive to go on.
  const get = () => {
    if (!call.lost) return Promise;
    call.race = undefined;
    call.onRevival?.();
    return Promise;
  };
  void Object.defineProperty(promise, "constructor", { get, configurable: true });
}

/** Reports whether a function is one with which the engine resolves a promise. */
function isResolver(callback: unknown): callback is object {
  return typeof callback === "function" && !callback.name && String(callback).includes("[native code]");
}

/** Reports whether `Promise.all`, `allSettled` or `any` awaits the caller, which must have awaited something. */
export function isInBranch(): boolean {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder: { stack?: unknown } = {};
  try {
    Error.stackTraceLimit = FRAMES;
    Error.prepareStackTrace = (_, frames) => frames.some((frame) => frame.getPromiseIndex() !== null);
    Error.captureStackTrace(holder);
    return holder.stack === true;
  } catch {
    return false; // Error is frozen
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  }
}
