// Reports failed tasks to Sentry. The program passes its own SDK, so this package does not depend on one.

import { AsyncResource } from "node:async_hooks";
import { Cancelled, type Task } from "./handler.js";
import type { Middleware } from "./offer.js";
import type { WorkerOptions } from "./options.js";

interface Scope {
  clearBreadcrumbs(): unknown;
  setTags(tags: Record<string, string | number>): unknown;
  setTransactionName(name: string): unknown;
}

/** What is used of `@sentry/node` or `@sentry/nestjs`. */
interface Sentry {
  withIsolationScope<T>(callback: (scope: Scope) => T): T;
  captureException(error: unknown, hint: { mechanism: { type: string; handled: boolean } }): unknown;
}

/**
 * Returns a worker's `onError` and its first middleware. They give each attempt a scope of its own, and send one
 * event for each task that fails. An attempt that another follows is no event.
 */
export function sentryHooks(
  sentry: Sentry,
): Required<Pick<WorkerOptions, "onError">> & { middleware: Middleware } {
  if (typeof sentry?.withIsolationScope !== "function")
    throw new TypeError('invalid SDK of Sentry: pass that of `import * as Sentry from "@sentry/node"`');
  const capture = (error: unknown) =>
    void sentry.captureException(error, { mechanism: { type: "reparto", handled: false } });
  const inNewScope = <T>(task: Task, action: () => T) =>
    sentry.withIsolationScope((scope) => {
      scope.clearBreadcrumbs();
      scope.setTransactionName(task.function);
      scope.setTags({
        "reparto.function": task.function,
        "reparto.task_id": task.id,
        "reparto.attempt": task.attempt,
      });
      if (task.key) scope.setTags({ "reparto.key": task.key });
      return action();
    });
  // onError runs outside of the middleware, and so of the scope in which the handler has set its user.
  const captures = new WeakMap<Task, typeof capture>();

  return {
    middleware: (task, context, next) =>
      inNewScope(task, () => {
        const captureHere = AsyncResource.bind(capture);
        captures.set(task, captureHere);
        if (task.lastAttempt) onTimeout(context.signal, captureHere);
        return next();
      }),
    onError(error, task, outlook) {
      if (outlook?.willRetry) return;
      const captureThere = captures.get(task);
      if (captureThere) captureThere(error);
      else inNewScope(task, () => capture(error)); // its process has died, or its payload is invalid
    },
  };
}

function onTimeout(signal: AbortSignal, action: (error: Cancelled) => void): void {
  signal.addEventListener("abort", () => {
    if (signal.reason instanceof Cancelled && signal.reason.reason === "ATTEMPT_TIMEOUT")
      action(signal.reason);
  });
}
