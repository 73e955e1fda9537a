import { AsyncLocalStorage } from "node:async_hooks";

// Node ends the process when a promise rejects and nothing awaits it. This module attributes such
// a rejection to the handler that made the promise. All workers of a process share one listener.

const owners = new AsyncLocalStorage<(reason: unknown) => void>();
let workers = 0;

function listener(reason: unknown): void {
  const owner = owners.getStore();
  if (owner) owner(reason);
  else if (process.listenerCount("unhandledRejection") === 1) throw reason; // Node's default
}

/** Listens for unhandled rejections until the returned function is called. */
export function catchRejections(): () => void {
  if (workers++ === 0) process.on("unhandledRejection", listener);
  return () => {
    if (--workers > 0) return;
    process.off("unhandledRejection", listener);
    owners.disable();
  };
}

/** Calls `action`. Unhandled rejections in everything that it starts go to `onRejection`. */
export function guarded<T>(action: () => T, onRejection: (reason: unknown) => void): T {
  return owners.run(onRejection, action);
}
