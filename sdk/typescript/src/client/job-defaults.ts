// The default options of jobs, such as the number of attempts. All SDKs use the same values.

import type { JobOptions } from "../content.js";
import { milliseconds } from "../time.js";
import { checkNames } from "./names.js";
import type { EnqueueOptions } from "./options.js";

type Backoff = NonNullable<EnqueueOptions["backoff"]>;

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export const JOB_ATTEMPTS = 20;
export const JOB_ATTEMPT_TIMEOUT_MS = HOUR_MS / 2;
const FIRST_PAUSE_MS = 1000;
const JITTER = 0.2;
const FAILED_RETENTION_MS = 7 * DAY_MS;

/**
 * Fills in the options of a durable task that the call has not set: first from the job's definition, and then
 * from the defaults of all jobs.
 */
export function withJobDefaults(job: JobOptions, options: EnqueueOptions): EnqueueOptions {
  const retention = options.retention ?? job.retention;
  const failedRetention = namedFailedRetention(job, options);
  return {
    ...options,
    retention,
    failedRetention: failedRetention || Math.max(FAILED_RETENTION_MS, milliseconds("retention", retention)),
    timeToLive: options.timeToLive ?? (options.expiresAt ? undefined : job.timeToLive),
    onFinish: options.onFinish ?? job.onFinish,
    backoff: jobBackoff(options.backoff ?? {}),
  };
}

/** Returns the `failedRetention` of the call or of the definition in milliseconds, or 0 for the default. */
export function namedFailedRetention(job: JobOptions, options: EnqueueOptions): number {
  return milliseconds("failedRetention", options.failedRetention ?? job.failedRetention);
}

/**
 * Fills in the defaults of a job's backoff. The default jitter applies only if `given` sets no field. Throws
 * if `given` is invalid.
 */
export function jobBackoff(given: Backoff): Backoff {
  checkNames.backoff(given);
  const isEmpty = Object.values(given).every((value) => value === undefined);
  const initial = milliseconds("backoff.initial", given.initial) || FIRST_PAUSE_MS;
  const maximum = milliseconds("backoff.maximum", given.maximum) || (initial < HOUR_MS ? HOUR_MS : DAY_MS);
  return { initial, maximum, multiplier: given.multiplier, jitter: isEmpty ? JITTER : given.jitter };
}
