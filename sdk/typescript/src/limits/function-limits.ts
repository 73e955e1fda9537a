import type { Duration } from "../time.js";

/** How often attempts may begin. */
export interface Rate {
  /** 1 to 1,000,000. */
  count: number;
  /** 1 ms to 24 h. */
  per: Duration;
  /** How many may begin at once after a pause. Default: one more than the rate allows in 100 ms. */
  burst?: number;
}

/** The limits of one function. By default it has none. A pattern is a key, or the beginning of keys and a `*`. */
export interface FunctionLimits {
  /** How many attempts may run at a time. */
  maxRunning?: number;
  rate?: Rate;
  /** The same for each key of each principal. */
  keyMaxRunning?: number;
  keyRate?: Rate;
  /** By pattern. They replace `keyMaxRunning` and `keyRate`; 0 and `null` mean no limit. */
  keyMaxRunningFor?: Record<string, number>;
  keyRateFor?: Record<string, Rate | null>;
  /** By pattern, 1 to 1,000: how many turns these keys get. Others get 1. */
  keyWeights?: Record<string, number>;
  /** What happens to a new task that can't run at once. Default: "wait". */
  onLimit?: "wait" | "refuse" | "keep-latest" | "keep-first";
  /** Whether a task is refused if it is predicted to miss its deadline. Default: "all". */
  admit?: "all" | "would-meet-deadline";
  /** Whether the limits hold for all balancers of a store together. Default: "balancer". */
  scope?: "balancer" | "cluster";
  /** With "strict", the tasks of a key run one at a time, in their order. Default: "none". */
  keyOrder?: "none" | "strict";
  /** A new task is due after this time, and replaces those of its key that have not started. */
  keyDebounce?: Duration;
  /** The longest wait of a key with `keyDebounce`. Default: ten times that. */
  keyDebounceMax?: Duration;
  /** The options of new tasks that name none. */
  defaultMaxAttempts?: number;
  defaultAttemptTimeout?: Duration;
  defaultRetention?: Duration;
  /**
   * Which free worker gets a task: each in turn, the one with the smallest share of its slots in use, or the same
   * one for all tasks of a key. Default: "round-robin".
   */
  balance?: "round-robin" | "least-busy" | "by-key";
  /** A call that has not started after this time rejects with TASK_EXPIRED. Jobs wait on. */
  maxWait?: Duration;
}

/** The limits to change. `null` removes a limit, and one that is absent or `undefined` stays as it is. */
export type LimitsUpdate = { [Name in keyof FunctionLimits]?: FunctionLimits[Name] | null };
