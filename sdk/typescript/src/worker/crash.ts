// What follows when an error escapes from a handler that is still running.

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

// How long a handler keeps its slot if it does not return. It may await what the failed code should have settled.
/** A handler often goes on after a rejection, and its retry should not run beside it. */
const LONG_WAIT_MS = 30_000;
/** For a task that is not retried, and after a callback has thrown, which usually leaves its handler waiting. */
const SHORT_WAIT_MS = 5000;
/** The share of an attempt's remaining time for which a final failure may wait. A timeout would replace it. */
const FINAL_SHARE = 0.9;

interface Attempt {
  settings: Settings;
  host: Host;
  offer: Offer;
  job: Job;
  task: Task;
}

/**
 * Reports the error, aborts the handler's signal, and fails the attempt with PANIC. The answer waits until the handler
 * has returned, so that neither the slot's next task nor the retry runs beside it. It never throws.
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
  if (job.cancelled && error === job.cancelled) return true; // from an `emit` that nothing awaits
  if (job.crash && unwrap(error).has(job.cancelled)) return true; // from work that the first error has aborted
  // These come from a branch that the handler had not awaited yet.
  return isInstance(error, Suspended) || !!job.run?.hasReplayed(error);
}

/** The function's policy decides on a retry, as if the handler had thrown the error. */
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

/** Returns for how many milliseconds a handler that does not return keeps its slot. */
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
