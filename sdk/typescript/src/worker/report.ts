// Who learns of a handler's error: the balancer, the worker's log and the option onError.

import { isError } from "../causes.js";
import { shorten } from "../check.js";
import type { Failure } from "../gen/reparto/v1/task_pb.js";
import { cut } from "./cut.js";
import { failureOf, isSnooze, isUnexpected } from "./failure.js";
import type { Task } from "./handler.js";
import type { Job } from "./job.js";
import type { Offer } from "./offer.js";
import type { Settings } from "./options.js";
import { stackOf } from "./stack.js";
import { track } from "./under-way.js";

/** Returns the answer to a job that has ended with an error. With `offer`, its policy applies. */
export function failureFor(job: Job, error: unknown, offer?: Offer): Failure {
  if (performance.now() >= job.deadline) job.expire();
  if (job.cancelled) return failureOf(job.cancelled);
  if (!offer) return failureOf(error);
  // Each sleep, receive and child may have cost an attempt, which must not lengthen the backoff.
  const { attempt, steps, inputs } = job.assigned;
  const waits =
    steps.filter(({ slept, received }) => slept || received).length +
    inputs.filter(({ name }) => name).length;
  const failure = offer.failure(error, attempt - waits);
  failure.step = cut(job.run?.failedCall(error) ?? "", 128);
  return failure;
}

/** Logs the error unless it is a Fail or a Retry, and passes it to `onError`. */
export function reportFailure(settings: Settings, error: unknown, task: Task, failure: Failure): void {
  if (isUnexpected(error)) {
    // The message may quote a payload, which must neither control a terminal nor pass for a line of the log.
    const stack = stackOf(error)
      .replace(/[^\P{Cc}\n\t]/gu, "\ufffd")
      .replaceAll("\n", "\n  ");
    settings.logger.warn(
      `${task.function} has failed for task ${task.id}, attempt ${task.attempt}: ${stack}`,
    );
  }
  if (settings.onError && !isSnooze(failureOf(error)))
    callOnError(settings, error, task, {
      willRetry: failure.retry && !task.lastAttempt,
      ...(failure.step && { step: failure.step }),
    });
}

/** Calls `onError`. If that returns a promise, the process waits for it before it ends. */
export function callOnError(
  { onError, logger }: Settings,
  error: unknown,
  task: Task,
  outlook: { willRetry: boolean; step?: string } = { willRetry: false },
): void {
  const warn = (thrown: unknown) => logger.warn(`onError threw for task ${task.id}${framesOf(thrown)}`);
  try {
    const report = onError?.(error, task, outlook);
    if (typeof report === "object" && report) track(Promise.resolve(report).catch(warn));
  } catch (thrown) {
    warn(thrown);
  }
}

/** Returns the stack without the message, which may quote the payload. */
export function framesOf(error: unknown): string {
  try {
    if (!isError(error)) return "";
    const frames =
      String(error.stack)
        .replace(error.message, "")
        .match(/\n +at .*/g) ?? [];
    return shorten(`: ${error.name}${frames.join("")}`, 4096);
  } catch {
    return ""; // a getter or a proxy has thrown
  }
}
