import type { Duration } from "../time.js";

/** How often attempts may begin. */
export interface Rate {
  /** How many attempts may begin in each `per`, 1 to 1,000,000. */
  count: number;
  /** The period, 1 ms to 24 h. */
  per: Duration;
  /** How many may begin at once after a pause. Default: one more than the rate allows in 100 ms. */
  burst?: number;
}

/**
 * The limits of one function. By default it has none. A pattern is a key, or the beginning of keys and a `*`.
 *
 * For `update`, `null` removes a limit. A function can have only one of a strict `keyOrder`, a `keyDebounce`,
 * "keep-latest" and "keep-first".
 */
export interface FunctionLimits {
  /** How many attempts may run at a time, up to 1,000,000. */
  maxRunning?: number;
  /** How often an attempt may begin. */
  rate?: Rate;
  /** Like `maxRunning`, for each key of each principal. */
  keyMaxRunning?: number;
  /** Like `rate`, for each key of each principal. */
  keyRate?: Rate;
  /** Replaces `keyMaxRunning` for up to 100 patterns; 0 means no limit. */
  keyMaxRunningFor?: Record<string, number>;
  /** Replaces `keyRate` for up to 100 patterns; `null` means no limit. */
  keyRateFor?: Record<string, Rate | null>;
  /** By pattern, 1 to 1,000: how many turns these keys get. Others get 1. */
  keyWeights?: Record<string, number>;
  /** What happens to a new task that can't run at once. Default: "wait". */
  onLimit?: "wait" | "refuse" | "keep-latest" | "keep-first";
  /** Whether a task is refused if it is predicted to miss its deadline. Default: "all". */
  admit?: "all" | "would-meet-deadline";
  /**
   * Whether the limits hold for all balancers of a store together. Default: "balancer". In a cluster, "keep-latest"
   * needs a scope.
   */
  scope?: "balancer" | "cluster";
  /** With "strict", the tasks of a key run one at a time, in their order. Default: "none". */
  keyOrder?: "none" | "strict";
  /** A new task is due after this time, and replaces those of its key that have not started. */
  keyDebounce?: Duration;
  /** The longest wait of a key with `keyDebounce`. Default: ten times that. */
  keyDebounceMax?: Duration;
  /** The `maxAttempts` of new tasks that name none. */
  defaultMaxAttempts?: number;
  /** The `attemptTimeout` of new tasks that name none. */
  defaultAttemptTimeout?: Duration;
  /** The `retention` of new tasks that name none. */
  defaultRetention?: Duration;
  /**
   * Which free worker gets a task: each in turn, the one with the smallest share of its slots in use, or the same
   * one for all tasks of a key. Default: "round-robin".
   */
  balance?: "round-robin" | "least-busy" | "by-key";
  /** A call that has not started after this time (1 ms to 24 h) rejects with TASK_EXPIRED. Jobs wait on. */
  maxWait?: Duration;
}

/** The limits to change. `null` removes a limit, and one that is absent or `undefined` stays as it is. */
export type LimitsUpdate = { [Name in keyof FunctionLimits]?: FunctionLimits[Name] | null };
