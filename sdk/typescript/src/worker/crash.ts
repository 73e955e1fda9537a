// Handles an uncaught exception or an unhandled rejection that comes from a handler which is still running.

import { isInstance, messageOf, unwrap } from "../causes.js";
import type { Failure } from "../gen/reparto/v1/task_pb.js";
import { after } from "../time.js";
import { isLastAttempt } from "./attempts.js";
import { errorTypeOf } from "./error-type.js";
import { failureOf } from "./failure.js";
import { Cancelled, Fail, type Task } from "./handler.js";
import type { Host, Job } from "./job.js";
import type { Offer } from "./offer.js";
import type { Settings } from "./options.js";
import { callOnError, failureFor, framesOf } from "./report.js";
import { stackOf } from "./stack.js";
import { Suspended } from "./steps/errors.js";
import type { StrayKind } from "./strays.js";

// After an uncaught error, the worker waits only a limited time for the handler to return, and then frees its
// slot. The handler may be awaiting a promise that the failed code will never settle.
/**
 * How long the worker waits for a handler to return after an unhandled rejection, if the task will be
 * retried. A handler often keeps running after such a rejection, so a shorter wait would let the retry
 * overlap with it.
 */
const LONG_WAIT_MS = 30_000;
/**
 * How long the worker waits for a handler to return after an uncaught error, in two cases where a long wait
 * is useless:
 * - The task won't be retried, so no retry can overlap with the handler.
 * - The error is an uncaught exception, as from a timer's callback. The handler then usually hangs for ever.
 */
const SHORT_WAIT_MS = 5000;
/**
 * After an uncaught error that will not be retried, the worker waits for the handler for at most this
 * fraction of the time until the deadline. Otherwise the task would time out, which would hide the real
 * error.
 */
const FINAL_SHARE = 0.9;

interface Attempt {
  settings: Settings;
  host: Host;
  offer: Offer;
  job: Job;
  task: Task;
}

/**
 * Handles an uncaught error from a handler: logs the error, aborts the handler's signal, and fails the
 * attempt with PANIC. Before it sends the failure, the worker waits a limited time for the handler to return,
 * so that neither the retry nor the next task overlaps with that handler. This function never throws.
 */
export function crash({ settings, host, offer, job, task }: Attempt, kind: StrayKind, error: unknown): void {
  if (isHarmless(job, error)) return;
  const isFirst = !job.answer && !job.crash;
  const failure = isFirst ? judge(job, offer, kind, error) : (job.crash?.failure ?? job.answer?.failure);
  const willRetry = !!failure?.retry && !isLastAttempt(job);
  const effect = isFirst ? "has failed" : "had its outcome already";
  settings.logger.warn(`${kind} in ${task.function}; task ${task.id} ${effect}${framesOf(error)}`);
  callOnError(settings, error, task, { willRetry });
  if (!isFirst) return;

  const giveUp = () => host.finish(job, { failure });
  const wait = longestWait(job, kind, willRetry, settings.rejectionTimeout);
  if (host.endsProcess) giveUp();
  else job.crash = { failure: failure!, cancelWait: after(wait, giveUp) };
  job.cancel(new Cancelled("PANIC"));
}

function isHarmless(job: Job, error: unknown): boolean {
  // The attempt was cancelled, and a call that the handler didn't await, such as `emit`, has merely rejected
  // with the cancellation error.
  if (job.cancelled && error === job.cancelled) return true;
  // An earlier uncaught error has aborted the handler's signal, and this error only results from that abort.
  if (job.crash && unwrap(error).has(job.cancelled)) return true;
  // The SDK itself rejects promises to pause a workflow, and to replay a step's saved failure. Such a
  // rejection is no bug: the handler may await the promise later.
  return isInstance(error, Suspended) || !!job.run?.hasReplayed(error);
}

/**
 * Returns the attempt's failure for an uncaught error. The function's retry policy applies as if the handler
 * had thrown the error.
 */
function judge(job: Job, offer: Offer, kind: StrayKind, error: unknown): Failure {
  const asThrown = failureFor(job, error, offer);
  if (job.cancelled) return asThrown;
  return {
    ...failureOf(new Fail("PANIC", `${kind}: ${messageOf(error)}`)),
    stack: stackOf(error),
    errorType: errorTypeOf(error),
    retry: asThrown.retry,
    retryAfterMs: asThrown.retryAfterMs,
  };
}

/** Returns how many milliseconds the worker waits for a handler to return after an uncaught error. */
export function longestWait(
  job: Pick<Job, "deadline" | "cancelled">,
  kind: StrayKind,
  willRetry: boolean,
  rejectionTimeout = 0,
): number {
  const left = job.deadline - performance.now();
  const afterRejection = rejectionTimeout || (willRetry ? LONG_WAIT_MS : SHORT_WAIT_MS);
  const wait = kind === "unhandled rejection" ? afterRejection : SHORT_WAIT_MS;
  return willRetry || job.cancelled ? wait : Math.min(wait, FINAL_SHARE * left);
}
