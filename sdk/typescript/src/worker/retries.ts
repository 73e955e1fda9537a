// The options `retryOn` and `backoff`, of a function and of a step.

import { isOfClass, unwrap } from "../causes.js";
import { quote } from "../check.js";
import { onlyNames } from "../names.js";
import { milliseconds, type Duration } from "../time.js";

/** A class, which also matches among the causes of an error, or a function that gets what was thrown. */
export type ErrorMatcher = (abstract new (...args: never[]) => Error) | ((error: unknown) => boolean);

/** The policy of one function. */
export interface HandlerOptions {
  /**
   * The errors that ask for another attempt, like a `Retry`. A `Fail` never does, and the task's `maxAttempts`
   * still applies. Default: none, and for a job whatever is thrown.
   */
  retryOn?: ErrorMatcher | readonly ErrorMatcher[];
  /**
   * The waits after such errors, and after a `Retry` without `after`: `initial` (100 ms) after the first
   * failure, times `multiplier` (2) for each further one, up to `maximum` (10 s; if `initial` reaches that,
   * `initial`, and with a `multiplier` at least an hour). `jitter` is 0 to 1. A job has the defaults of `defineJob`
   * for these fields. Default: the task's backoff.
   */
  backoff?: { initial?: Duration; multiplier?: number; maximum?: Duration; jitter?: number };
  /**
   * Whether a retry may start while the handler of an attempt that has timed out still runs. With false, an
   * enqueued task waits until that handler returns or its worker is lost, and the handler's late result and steps
   * count. Default: false for a job, and otherwise true.
   */
  retryWhileRunning?: boolean;
}

type Backoff = NonNullable<HandlerOptions["backoff"]>;

const checkBackoff = onlyNames<Backoff>(
  "backoff",
  { initial: true, multiplier: true, maximum: true, jitter: true },
  { max: "did you mean maximum?" },
);

/** The `retryOn` of a function or a step. Its method never throws. */
export interface RetryPolicy {
  /** Reports whether an error other than a `Fail` asks for another try. */
  retries(thrown: unknown): boolean;
}

/** Throws if the option is invalid. */
export function policyOf(retryOn: NonNullable<HandlerOptions["retryOn"]>): RetryPolicy {
  const matchers = [retryOn].flat().map(matcherOf);
  return { retries: (thrown) => matchesAny(matchers, thrown) };
}

function matchesAny(matchers: readonly ((error: unknown) => boolean)[], thrown: unknown): boolean {
  return matchers.some((matches) => {
    try {
      return matches(thrown);
    } catch {
      return false; // such as `error.response.status` for an error without a response
    }
  });
}

export function isClass(matcher: ErrorMatcher): matcher is abstract new (...args: never[]) => Error {
  return matcher === Error || isOfClass(matcher.prototype, Error);
}

function matcherOf(matcher: ErrorMatcher): (error: unknown) => boolean {
  if (typeof matcher !== "function")
    throw new TypeError(`invalid retryOn ${quote(matcher)}: pass classes of errors, or a function`);
  if (isClass(matcher)) return (thrown) => [...unwrap(thrown)].some((error) => isOfClass(error, matcher));
  if (matcher.constructor.name === "AsyncFunction")
    throw new TypeError("invalid retryOn: it is async: pass a function that returns a boolean");
  return (thrown) => !!(matcher as (error: unknown) => unknown)(thrown);
}

/** Returns a function that gives the milliseconds to wait after that attempt. Throws if an option is invalid. */
export function waitsOf(backoff: Backoff): (attempt: number) => number {
  checkBackoff(backoff);
  const initial = milliseconds("backoff.initial", backoff.initial) || 100;
  const usual = backoff.multiplier && initial >= 10_000 ? 3_600_000 : 10_000;
  const maximum = milliseconds("backoff.maximum", backoff.maximum) || Math.max(initial, usual);
  const multiplier = between("backoff.multiplier", backoff.multiplier ?? 2, 1, 100);
  const jitter = between("backoff.jitter", backoff.jitter ?? 0, 0, 1);
  return (attempt) => {
    const wait = Math.min(initial * multiplier ** Math.max(attempt - 1, 0), maximum);
    return Math.max(Math.round(wait * (1 + jitter * (2 * Math.random() - 1))), 1);
  };
}

function between(name: string, value: number, least: number, most: number): number {
  if (typeof value === "number" && value >= least && value <= most) return value;
  throw new RangeError(`invalid ${name} ${quote(value)}: pass a number from ${least} to ${most}`);
}
