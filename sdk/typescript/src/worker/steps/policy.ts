import { isInstance, messageOf, unwrap } from "../../causes.js";
import { integer, quote } from "../../check.js";
import { onlyNames } from "../../names.js";
import { isTemporalDuration } from "../../temporal.js";
import { milliseconds } from "../../time.js";
import { Fail } from "../fail.js";
import { failureOf, isUnexpected } from "../failure.js";
import { policyOf, waitsOf, type RetryPolicy } from "../retries.js";
import type { TryOptions } from "./api.js";
import { Suspended } from "./errors.js";

const MAX_ATTEMPTS = 1000;
const FIRST_PAUSE_MS = 1000;
const LONGEST_PAUSE_MS = 3_600_000;

const checkOptions = onlyNames<TryOptions & { schema?: unknown }>(
  "a step",
  { attempts: true, backoff: true, timeout: true, retryOn: true, decision: true, schema: true },
  { maxAttempts: "did you mean attempts?", retries: "pass attempts, which also counts the first try" },
);

/** The options of a step, checked. */
export class Policy {
  readonly attempts: number;
  /** 0 if there is none. */
  readonly timeoutMs: number;
  readonly retryOn: RetryPolicy;
  readonly #waitAfter: (attempt: number) => number;

  /** Throws INVALID_STEP if an option of that step is invalid. */
  static of(step: string, options: TryOptions): Policy {
    try {
      return new Policy(options);
    } catch (cause) {
      throw new Fail("INVALID_STEP", `the step ${quote(step)}: ${messageOf(cause)}`, { cause });
    }
  }

  private constructor(options: TryOptions) {
    checkOptions(options);
    const { attempts = 1, backoff = FIRST_PAUSE_MS, timeout, retryOn = () => true } = options;
    this.attempts = integer("attempts", attempts, 1, MAX_ATTEMPTS);
    this.timeoutMs = milliseconds("timeout", timeout);
    if (timeout !== undefined && this.timeoutMs === 0)
      throw new RangeError("invalid timeout 0: pass a longer time, or leave it out");
    this.retryOn = policyOf(retryOn);
    this.#waitAfter = pausesOf(backoff);
  }

  /** Returns the milliseconds until the next try, or nothing if this error of that try is the step's outcome. */
  pauseAfter(attempt: number, error: unknown): number | undefined {
    if (attempt >= this.attempts || isUnwinding(error)) return undefined;
    const { reason, retry, retryAfterMs } = failureOf(error);
    if (retry && reason !== "CANCELLED") return Number(retryAfterMs) || this.#waitAfter(attempt);
    if (!isUnexpected(error)) return undefined;
    const matches = reason === "STEP_TIMEOUT" || this.retryOn.retries(error);
    return matches ? this.#waitAfter(attempt) : undefined;
  }
}

function pausesOf(backoff: NonNullable<TryOptions["backoff"]>): (attempt: number) => number {
  const given = typeof backoff === "object" && !isTemporalDuration(backoff) ? backoff : { initial: backoff };
  waitsOf(given); // for its checks
  const initial = milliseconds("backoff", given.initial ?? FIRST_PAUSE_MS);
  if (initial === 0) return () => 0;
  return waitsOf({ ...given, initial, maximum: given.maximum ?? Math.max(initial, LONGEST_PAUSE_MS) });
}

function isUnwinding(thrown: unknown): boolean {
  return [...unwrap(thrown)].some((error) => isInstance(error, Suspended));
}
