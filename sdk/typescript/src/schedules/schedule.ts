// A schedule as users define it, and as the balancer reports it.

import type { StepOptions } from "../client/graphs.js";
import type { TaskState } from "../client/info.js";
import type { Data } from "../content.js";
import type { Duration, Time } from "../time.js";

/**
 * What happens to a new run while an earlier one has not finished: it is skipped; it waits, and further ones are
 * skipped; the earlier one is cancelled; or both run.
 */
export type Overlap = "skip" | "queue-one" | "cancel-running" | "allow";

/** Which missed ticks still run: the newest, none, or the newest 100. */
export type CatchUp = "last" | "none" | "all";

/** The times of a schedule, called ticks. Those of `cron` and `every` add up. */
export interface Timing {
  /** Up to 16 expressions, such as "30 2 * * mon-fri" or "@daily". */
  cron?: string | readonly string[];
  /** A tick at each multiple of this time since 1970, plus `offset`. Whole seconds, up to 366 days. */
  every?: Duration;
  /** Whole seconds, less than `every`. */
  offset?: Duration;
  /** The intervals of `every` begin at `startAt`, rounded up to a second. Set this or `offset`. */
  fromStart?: boolean;
  /** For `cron`: an IANA name such as "America/New_York". Default: UTC. */
  timeZone?: string;
  /** There are no ticks before this time. */
  startAt?: Time;
  /** There are no ticks after this time. */
  endAt?: Time;
  /** Delays each run by less than this time. */
  jitter?: Duration;
}

/** The task of each run. Its payload has at most 64 KiB by default. */
export type ScheduledTask<Read = Data, In = Read> = Omit<
  StepOptions<Read, In>,
  "id" | "runAt" | "delay" | "expiresAt" | "after"
>;

/** Enqueues a task at each of its ticks. */
export interface Schedule<Read = Data, In = Read> extends Timing {
  /** `[A-Za-z0-9._:-]{1,96}`. The task of a tick has the ID `ID@2027-01-31T02:30:00Z`. */
  id: string;
  /**
   * The task of each run: its `function` and `input`, with the options of `enqueue` except `id`, `runAt`, `delay`,
   * `expiresAt` and `after`. Its payload has at most 64 KiB by default.
   */
  task: ScheduledTask<Read, In>;
  /**
   * What happens to a new run while an earlier one has not finished: "skip" skips it; with "queue-one" it waits, and
   * further ones are skipped; "cancel-running" cancels the earlier one; "allow" runs both. Default: "skip".
   */
  overlap?: Overlap;
  /** Which missed ticks still run: the "last", "none", or "all" of the newest 100. Default: "last". */
  catchUp?: CatchUp;
  /** Older ticks are never caught up. Default: 24 hours. */
  catchUpWindow?: Duration;
  /** The schedule has no ticks until it is resumed. Default: false. */
  paused?: boolean;
  /** For people; at most 1024 bytes. */
  note?: string;
  /** The schedule pauses when this many tasks in a row have failed or expired. Default or 0: never. */
  pauseAfterFailures?: number;
  /**
   * How many more ticks may enqueue a task. Default: no limit. A put with the same times and the same limit keeps
   * the count; one with `ifVersion` renews it.
   */
  runsLeft?: number;
}

/** What the balancer adds to a schedule. `put` ignores it. */
export interface ScheduleStatus {
  /** Starts at 1, and rises when the schedule is put, paused or resumed. */
  version: number;
  /** The next 5 ticks, without jitter. None if it is paused or has ended. */
  nextTimes: Date[];
  /** The last 20, newest first. */
  lastRuns: ScheduleRun[];
  /** The principal that owns its tasks, if callers are identified. */
  owner?: string;
  /** It is from the balancer's file, and can't be changed by calls. */
  fromFile: boolean;
  waitingRuns: number;
  /** How many tasks in a row have failed. */
  failures: number;
  pausedByFailures: boolean;
  /** Why the balancer can't enqueue the next run at the moment. */
  problem?: string;
}

/** A stored schedule. Times are milliseconds. You may change it and pass it to `put`. */
export interface ScheduleInfo extends Schedule, ScheduleStatus {
  cron: string[];
  startAt?: Date;
  endAt?: Date;
  paused: boolean;
  task: ScheduledTask & {
    function: string;
    input?: Uint8Array;
    /** In `list`, or if you may not see the payload. `put` refuses such a task, which would lose its payload. */
    inputOmitted?: true;
  };
}

export interface ScheduleRun {
  /** The tick, or the time of the trigger. */
  time: Date;
  cause: "tick" | "backfill" | "manual";
  status:
    | "enqueued"
    | "waiting"
    | "skipped-overlap"
    | "skipped-late"
    | "skipped-exists"
    | "skipped-refused"
    | "skipped-stopped";
  /** Absent if the run was skipped. */
  taskId?: string;
  /** The final state of the task, once it has one. */
  taskState?: TaskState;
  enqueuedAt?: Date;
  /** How many runs in a row were skipped for this reason; `time` is that of the first. */
  skipped: number;
  /** Why it was refused, or why later runs do not wait for it. */
  message?: string;
}
