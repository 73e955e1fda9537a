// Timers for the SDK's own short waits inside a handler. The fake timers of a user's test must not stop them, or a
// FakeClient would never be idle.

import timers from "node:timers";
import { pauseWith } from "./abort.js";
import { after as afterGlobal } from "./time.js";

// Jest leaves this module alone, and other tools replace its functions only after the imports.
const real = { ...timers };

/** Jest, Vitest and Sinon mark their timers with `clock`, and Jest's legacy timers are mocks. */
function isFaked(timer: object): boolean {
  return "clock" in timer || "_isMockFunction" in timer;
}

/** Calls `callback` once `ms` have passed, really or on a test's clock. Returns a function that cancels it. */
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

/** Like `pause` of abort.ts, with this module's `after`. */
export function pause(ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  return pauseWith(after, ms, signals);
}

/** Like `setImmediate`. */
export function immediately(callback: () => void): void {
  if (isFaked(setImmediate)) real.setImmediate(callback);
  else setImmediate(callback);
}

/** Read once, before a test replaces it. It is not imported, since "node:process" makes standard input non-blocking. */
const firstNextTick = process.nextTick;

/** Like `process.nextTick`. Jest's `enableGlobally` replaces that before any import. */
export const nextTick: <T>(callback: (value: T) => void, value: T) => unknown = isFaked(firstNextTick)
  ? real.setImmediate
  : firstNextTick;
