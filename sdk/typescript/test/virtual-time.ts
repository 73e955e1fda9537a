// A clock for `setTimeout` and `performance.now` that jumps to the next timer when nothing else is left to do.

import { setImmediate } from "node:timers/promises";

export const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** Runs `action` in virtual time. Rejects if it waits for something that no timer brings. */
export async function inVirtualTime<T>(action: () => Promise<T>): Promise<T> {
  const real = { setTimeout, clearTimeout, setImmediate: globalThis.setImmediate, performance };
  const timers = new Set<{ at: number; callback: () => void }>();
  let now = 0;
  const add = (callback: () => void, ms = 0) => {
    const timer = { at: now + ms, callback, unref: () => timer };
    timers.add(timer);
    return timer;
  };
  Object.assign(globalThis, {
    setTimeout: add,
    setImmediate: add,
    clearTimeout: (timer: never) => timers.delete(timer),
    performance: { now: () => now },
  });
  try {
    let ended = false;
    const result = action().finally(() => (ended = true));
    result.catch(() => {});
    for (await setImmediate(); !ended; await setImmediate()) {
      if (timers.size === 0) throw new Error("deadlock: nothing runs, and no timer is set");
      const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a));
      timers.delete(next);
      now = next.at;
      next.callback();
    }
    return await result;
  } finally {
    Object.assign(globalThis, real);
  }
}
