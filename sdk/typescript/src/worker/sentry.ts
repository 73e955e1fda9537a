// Reports failed tasks to Sentry. The program passes its own SDK, so this package does not depend on one.

import { AsyncResource } from "node:async_hooks";
import { isInstance } from "../causes.js";
import { Cancelled, type Task } from "./handler.js";
import type { Middleware } from "./offer.js";
import type { WorkerOptions } from "./options.js";
import { isTimeout } from "./report.js";
import { Events, keepStraysFromSentry, type Sender } from "./sentry-events.js";

interface Scope {
  clearBreadcrumbs(): unknown;
  setTags(tags: Record<string, string | number>): unknown;
  setTransactionName(name: string): unknown;
}

/** What is used of `@sentry/node` or `@sentry/nestjs`. */
interface Sentry extends Sender {
  withIsolationScope<T>(callback: (scope: Scope) => T): T;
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
  const events = new Events(sentry);
  const inNewScope = <T>(task: Task, action: (scope: Scope) => T) =>
    sentry.withIsolationScope((scope) => {
      scope.clearBreadcrumbs();
      scope.setTransactionName(task.function);
      scope.setTags({
        "reparto.function": task.function,
        "reparto.task_id": task.id,
        "reparto.attempt": task.attempt,
      });
      if (task.key) scope.setTags({ "reparto.key": task.key });
      return action(scope);
    });
  // onError runs outside of the middleware, and so of the scope in which the handler has set its user.
  const scopes = new WeakMap<Task, (action: (scope: Scope) => void) => void>();
  let isFirstTask = true;

  return {
    middleware: (task, _context, next) =>
      inNewScope(task, (scope) => {
        if (isFirstTask) keepStraysFromSentry(); // the program may call `init` after sentryHooks
        isFirstTask = false;
        const inScope = AsyncResource.bind((action: (scope: Scope) => void) => action(scope));
        scopes.set(task, inScope);
        return next();
      }),
    onError(error, task, outlook) {
      if (outlook?.willRetry) return;
      if (isInstance(error, Cancelled) && !isTimeout(error)) return;
      // A task has no scope if its process has died, or if its payload is invalid.
      const inScope = scopes.get(task) ?? ((action) => inNewScope(task, action));
      events.send(error, (capture) =>
        inScope((scope) => {
          if (outlook?.step) scope.setTags({ "reparto.step": outlook.step });
          capture();
        }),
      );
    },
  };
}
