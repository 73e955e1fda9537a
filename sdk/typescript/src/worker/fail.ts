// The errors with which a handler fails its task.

import { isError } from "../causes.js";
import type { Reason } from "../errors.js";
import { onlyNames } from "../names.js";
import { milliseconds, unlessPassed, type Duration } from "../time.js";

const checkFail = onlyNames<ErrorOptions>(
  "Fail",
  { cause: true },
  { after: "throw a Retry", retry: "throw a Retry" },
);

/** Throw it to fail the task with a reason of your own: in CAPITALS by convention, at most 128 bytes. */
export class Fail extends Error {
  override name = "Fail";
  readonly reason: Reason;

  constructor(reason: Reason, message?: string, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
    if (new.target === Fail && !isError(options)) checkFail(options);
  }
}

export interface RetryOptions extends ErrorOptions {
  /** The wait before the next attempt. Default: the task's backoff. */
  after?: Duration;
  /** The reason of the attempt's failure. Default: HANDLER_ERROR. */
  reason?: Reason;
}

const checkRetry = onlyNames<RetryOptions>(
  "Retry",
  { after: true, reason: true, cause: true },
  { delay: "did you mean after?", retryAfter: "did you mean after?" },
);

/**
 * Throw it to ask for another attempt, also as the `cause` of another error or in an AggregateError. The
 * task fails if it has used up its `maxAttempts`.
 */
export class Retry extends Fail {
  override name = "Retry";
  /** In milliseconds. */
  readonly after: number;

  constructor(message: string, options: RetryOptions = {}) {
    super(options.reason ?? "HANDLER_ERROR", message, options);
    // A subclass may pass on options of its own.
    if (new.target === Retry && !isError(options)) checkRetry(options);
    this.after = milliseconds("after", unlessPassed(options.after, 1)); // 0 selects the backoff
  }
}

/**
 * Throw it to run the task again after a time, without using one of its `maxAttempts`. If the task would expire
 * before that, it fails with SNOOZED.
 */
export class Snooze extends Retry {
  override name = "Snooze";

  constructor(duration: Duration) {
    const after = Math.max(milliseconds("duration", unlessPassed(duration)), 1);
    super(`snoozed for ${typeof duration === "string" ? duration : `${after}ms`}`, {
      after,
      reason: "CANCELLED",
    });
  }
}
