// Who learns of a handler's error: the balancer, the worker's log and the option onError.

import { isError } from "../causes.js";
import { quote, shorten } from "../check.js";
import type { Failure } from "../gen/reparto/v1/task_pb.js";
import { warnSparingly } from "../log-limit.js";
import { describeMisfit } from "../misfit.js";
import { countedAttempt, isLastAttempt } from "./attempts.js";
import { cut } from "./cut.js";
import type { Fail } from "./fail.js";
import { isOfSdk, logEnd, nextStep } from "./failure-log.js";
import { failureOf, isSnooze, isUnexpected } from "./failure.js";
import type { Cancelled, Task } from "./handler.js";
import type { Job } from "./job.js";
import type { Offer } from "./offer.js";
import type { Settings } from "./options.js";
import { stackOf } from "./stack.js";
import { logTextOf, misfitIn } from "./steps/misfits.js";
import { track } from "./under-way.js";

const FINAL_CANCELLATIONS = ["CANCELLED", "CLIENT_GONE", "DEADLINE", "SUPERSEDED"];
/** The SDK's reasons for a value that does not fit its type. Their messages may quote the value. */
const MISFITS = new Map([
  ["INVALID_PAYLOAD", "its payload"],
  ["STEP_VALUE_INVALID", "the value of a step, a child or a signal"],
]);

/** Returns the answer to a job that has ended with an error. With `offer`, its policy applies. */
export function failureFor(job: Job, error: unknown, offer?: Offer): Failure {
  if (job.crash) return job.crash.failure;
  if (performance.now() >= job.deadline) job.expire();
  if (job.cancelled) return failureOf(job.cancelled);
  if (!offer) return failureOf(error);
  const failure = offer.failure(error, countedAttempt(job));
  failure.step = cut(job.run?.failedCall(error) ?? "", 128);
  return failure;
}

/** Logs the error unless it is the handler's own Fail, or a Retry with attempts left, and passes it to `onError`. */
export function reportFailure(
  settings: Settings,
  error: unknown,
  { job, task }: { job: Job; task: Task },
  failure: Failure,
): void {
  const misfit = misfitIn(error);
  if (isUnexpected(error)) logFailure(settings, error, job, failure);
  else if (misfit) logMisfit(settings, misfit, job, failure);
  else if (failure.retry) logIfUsedUp(settings, error, job, failure);
  else if (isOfSdk(error, failure.reason))
    logEnd(settings.logger, job.assigned, failure.reason, detailOf(error, failure));
  if (settings.onError && !isSnooze(failureOf(error)))
    callOnError(settings, error, task, {
      willRetry: willRetry(job, failure),
      ...(failure.step && { step: failure.step }),
    });
}

/** Reports whether an attempt was cancelled because its time, or that of its task, has run out. */
export function isTimeout({ reason }: Cancelled): boolean {
  return reason === "ATTEMPT_TIMEOUT" || reason === "DEADLINE";
}

/** Passes the cause of a cancelled job to `onError`, if that wants it. */
export function reportCancelled(settings: Settings, job: Job, task: Task): void {
  const cause = job.cancelled!;
  if (!isTimeout(cause) && !settings.reportCancellations) return;
  const endsTask =
    cause.reason === "ATTEMPT_TIMEOUT" ? isLastAttempt(job) : FINAL_CANCELLATIONS.includes(cause.reason);
  callOnError(settings, cause, task, { willRetry: !endsTask });
}

/** Logs the error of a last attempt, which would otherwise have been retried. */
export function logIfUsedUp(settings: Settings, error: unknown, job: Job, failure: Failure): void {
  if (failure.retry && failure.reason !== "CANCELLED" && isLastAttempt(job))
    logFailure(settings, error, job, failure, ", and has no attempts left");
}

function logMisfit({ logger }: Settings, misfit: Fail, job: Job, failure: Failure): void {
  const { function: name, taskId } = job.assigned;
  const outlook = willRetry(job, failure)
    ? "the task is retried"
    : `the task has failed with ${failure.reason}: correct the code, then retry the task`;
  const text = logTextOf(misfit, taskId, quote(failure.step));
  warnSparingly(logger, `misfit ${failure.reason} ${name} ${outlook}`, `${name} ${text}; ${outlook}`);
}

function detailOf(error: unknown, { reason, step }: Failure): string {
  if (reason === "INVALID_STEP") return ""; // an invalid name may be a value
  const place = step && ` in ${quote(step)}`;
  const value = MISFITS.get(reason);
  return value ? `${place}, since ${value} does not fit: ${describeMisfit(error)}` : place;
}

function logFailure({ logger }: Settings, error: unknown, job: Job, failure: Failure, outlook = ""): void {
  const { function: name, taskId, attempt, takesSaves } = job.assigned;
  const { reason } = failure;
  // The message may quote a payload, which must neither control a terminal nor pass for a line of the log.
  const stack = stackOf(error)
    .replace(/[^\P{Cc}\n\t]/gu, "\ufffd")
    .replaceAll("\n", "\n  ");
  const line = `${name} has failed for task ${taskId}, attempt ${attempt}${outlook}: ${stack}`;
  const endsStoredTask = takesSaves && !willRetry(job, failure);
  if (endsStoredTask && !job.crash && isOfSdk(error, reason))
    warnSparingly(logger, `${reason} ${name}`, `${line}\n  ${reason}: ${nextStep(reason, taskId)}`);
  else logger.warn(line);
}

function willRetry(job: Job, failure: Failure): boolean {
  return failure.retry && !isLastAttempt(job);
}

/** Calls `onError`. If that returns a promise, the process waits for it before it ends. */
export function callOnError(
  { onError, logger }: Settings,
  error: unknown,
  task: Task,
  outlook: { willRetry: boolean; step?: string },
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
