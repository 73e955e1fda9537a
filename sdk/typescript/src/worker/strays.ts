// Node ends the process for an exception in a callback, for a rejection that nothing awaits, and at
// `process.exit`. This module attributes these to the handler that started the code. For all other
// code nothing changes. All workers of a process share the hooks.

import { AsyncLocalStorage } from "node:async_hooks";
import nodeModule from "node:module";
import type { Logger } from "../log.js";

export type StrayKind = "unhandled rejection" | "uncaught exception" | "exit";

/** Stands for a handler, in all code that it has started. */
export interface Owner {
  readonly logger: Logger;
  /** As `callWaits.begin`. */
  beginCall(name: string): (() => void) | undefined;
  /** Receives what the handler has let escape. It must not throw. */
  onStray(kind: StrayKind, error: unknown): void;
}

const owners = new AsyncLocalStorage<Owner | undefined>();
/** The program's own listeners have seen an error of these owners, and may decide to exit. */
const escalated = new WeakSet<Owner>();
/** The errors that end the callers of `process.exit`, which must not return. They are reported already. */
const exits = new WeakSet<object>();
let workers = 0;
let restore: (() => void)[] = [];

function report(owner: Owner, kind: StrayKind, error: unknown): void {
  if (kind === "exit" || !exits.has(error as object)) owners.run(undefined, () => owner.onStray(kind, error));
}

function onRejection(reason: unknown): void {
  const owner = owners.getStore();
  const alone = process.listenerCount("unhandledRejection") === 1;
  if (!owner && alone) throw reason; // Node's default
  if (!owner) return;
  if (!alone) escalated.add(owner);
  report(owner, "unhandled rejection", reason);
}

/** Runs just before the listeners for "uncaughtException". Node exits unless there is one, and Sentry's
 * listener unless there is another. */
function onException(error: unknown): void {
  const owner = owners.getStore();
  if (!owner) return;
  if (process.listenerCount("uncaughtException") > 0) escalated.add(owner);
  process.once("uncaughtException", () => {});
  report(owner, "uncaught exception", error);
}

function guardExit(exit: typeof process.exit, mayExit: (owner: Owner) => boolean): typeof process.exit {
  return (...args) => {
    const owner = owners.getStore();
    if (!owner || escalated.has(owner) || mayExit(owner)) return exit.apply(process, args);
    const error = new Error(`process.exit(${args[0] ?? ""}) was called`);
    exits.add(error);
    report(owner, "exit", error);
    throw error;
  };
}

/** Node leaves the context of a microtask before it reports its exception. */
function guardMicrotasks(queue: typeof queueMicrotask): typeof queueMicrotask {
  return (callback) => {
    const owner = owners.getStore();
    if (!owner || typeof callback !== "function") return queue(callback);
    queue(() => {
      try {
        callback();
      } catch (error) {
        report(owner, "uncaught exception", error);
      }
    });
  };
}

/** Wraps a function of an object. Returns a function that undoes this, unless it was replaced meanwhile. */
export function wrap<T, K extends keyof T>(object: T, name: K, guard: (original: T[K]) => T[K]): () => void {
  const original = object[name];
  const guarded = (object[name] = guard(original));
  return () => {
    if (object[name] === guarded) object[name] = original;
  };
}

/** Lets `import { exit } from "node:process"` see the present function, where the runtime can. */
function syncImports(): void {
  try {
    nodeModule.syncBuiltinESMExports();
  } catch {
    // Deno does not implement it, and has no export of that name.
  }
}

/** Installs the hooks until the returned function is called. `mayExit` selects handlers that may end the process. */
export function catchStrays(mayExit: (owner: Owner) => boolean = () => false): () => void {
  if (workers++ === 0) {
    process.prependListener("unhandledRejection", onRejection).on("uncaughtExceptionMonitor", onException);
    restore = [
      wrap(globalThis, "queueMicrotask", guardMicrotasks),
      wrap(process, "exit", (exit) => guardExit(exit, mayExit)),
    ];
    syncImports();
  }
  return () => {
    if (--workers > 0) return;
    process.off("unhandledRejection", onRejection).off("uncaughtExceptionMonitor", onException);
    for (const undo of restore) undo();
    syncImports();
    owners.disable();
  };
}

/** Returns the owner of the calling code. */
export function currentOwner(): Owner | undefined {
  return owners.getStore();
}

/** Calls `action`. What escapes from anything that it starts goes to `owner`, if there is one. */
export function guarded<T>(owner: Owner | undefined, action: () => T): T {
  return owner ? owners.run(owner, action) : action();
}
