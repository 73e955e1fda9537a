// Copies the console's lines to the task whose handler has written them. All workers of a process share
// the hooks.

import { AsyncLocalStorage } from "node:async_hooks";
import { format } from "node:util";
import { wrap } from "./strays.js";

type Log = (text: string) => void;

// `trace`, `table`, `assert` and the like call these.
const METHODS = ["log", "info", "debug", "warn", "error"] as const;

const logs = new AsyncLocalStorage<Log | undefined>();
let workers = 0;
let restore: (() => void)[] = [];

function copying(original: (...args: unknown[]) => void) {
  return (...args: unknown[]): void => {
    const log = logs.getStore();
    if (!log) return original.apply(console, args);
    // A replaced method may call another one, which must not copy the line again.
    logs.run(undefined, () => {
      original.apply(console, args);
      log(format(...args));
    });
  };
}

/** Installs the hooks until the returned function is called. */
export function captureConsole(): () => void {
  if (workers++ === 0) restore = METHODS.map((name) => wrap(console, name, copying));
  return () => {
    if (--workers > 0) return;
    for (const undo of restore) undo();
    logs.disable();
  };
}

/** Calls `action`. The lines of anything that it starts also go to `log`, if there is one. */
export function withConsole<T>(log: Log | undefined, action: () => T): T {
  return logs.run(log, action);
}
