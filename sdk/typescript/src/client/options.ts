import type { BlobOptions } from "../blobs.js";
import type { Reason } from "../errors.js";
import { defaultLogger, type Logger } from "../log.js";
import { after, milliseconds, type Duration, type Time } from "../time.js";
import { tracingOf, type Tracing } from "../tracing.js";
import { beforeSendOf, type BeforeSend } from "./before-send.js";
import type { TaskState } from "./info.js";
import type { OutputKind } from "./output-item.js";

export interface CommonClientOptions extends BlobOptions {
  /**
   * How long a call tries to reach a balancer before it rejects with NO_CONNECTION. It does not limit
   * `run`, `wait` and `watch`. One request to a silent peer may add 30 s. Default or 0: 20 s, and
   * 60 s once the balancer has said that it is stopping.
   */
  connectTimeout?: Duration;
  /** Gets the SDK's messages. `console`, pino and winston fit. Default: warnings go to the console. */
  logger?: Logger;
  /** Makes a span for each task: pass `openTelemetry()` of `@reparto/sdk/otel`. Default: none. */
  tracing?: Tracing;
  /** Middleware that may change each task before it is sent, in this order. Schedules don't pass it. */
  beforeSend?: BeforeSend | readonly BeforeSend[];
}

export interface Settings {
  url: string;
  connectTimeout: number;
  /** Replaces `connectTimeout` while a balancer drains and restarts. */
  restartTimeout: number;
  logger: Logger;
  tracing?: Tracing;
  beforeSend?: BeforeSend;
  /** The timer that gathers waits. That of a FakeClient also runs while a test fakes the time. */
  after: typeof after;
}

export function settingsOf(
  url: string,
  { connectTimeout, logger = defaultLogger, tracing, beforeSend }: CommonClientOptions,
): Settings {
  const ms = milliseconds("connectTimeout", connectTimeout);
  return {
    url,
    logger,
    after,
    tracing: tracingOf(tracing),
    beforeSend: beforeSendOf(beforeSend),
    connectTimeout: ms || 20_000,
    restartTimeout: ms || 60_000,
  };
}

export interface CallOptions {
  /**
   * Ends the call, which then rejects with `signal.reason`. It cancels the task of `submit` and `stream`. For
   * `enqueue`, `wait` and `run`, it ends only the request.
   */
  signal?: AbortSignal;
}

export interface TaskOptions extends CallOptions {
  /**
   * The task's name and idempotency key, `[A-Za-z0-9._:@-]{1,128}`, but not of the forms that schedules and
   * callbacks use. The same ID with the same content joins the existing task; with other content it is
   * refused with TASK_ID_CONFLICT. Default: a UUIDv7.
   */
  id?: string;
  /** Passed to the worker. At most 64 entries and 16 KiB. */
  metadata?: Record<string, string>;
  /**
   * The tenant, user or account that the task is for. Keys take turns, and a function may have limits
   * per key. At most 128 bytes, without control characters. Default: none.
   */
  key?: string;
  /** 1 (urgent) to 5 (idle). Default: 3. */
  priority?: number;
  /** How many attempts may time out or ask for a retry, 1 to 100. Default: the balancer's (3). */
  maxAttempts?: number;
  /** The time limit of one attempt. Default: none. */
  attemptTimeout?: Duration;
}

export interface SubmitOptions extends TaskOptions {
  /**
   * The time limit, with queueing and retries but without uploads. Default or 0: the balancer's (5 minutes). At most
   * 24 hours. Prefer it to a `signal`, of whose time the balancer learns nothing.
   */
  timeout?: Duration;
  /** Rejects with NO_WORKER instead of waiting for a worker that offers the function. */
  failFast?: boolean;
  /**
   * The task may run twice, so the client submits it again if the connection breaks. Otherwise the call then rejects
   * with `TaskFateUnknown`.
   */
  idempotent?: boolean;
}

/** As for `submit`. `timeout` covers the whole answer, and `idempotent` counts only until the first piece. */
export type StreamOptions = Omit<SubmitOptions, "id">;

export interface EnqueueOptions extends TaskOptions {
  /** The task does not run before this much time has passed, at most the balancer's `--max-ttl` (366 days). */
  delay?: Duration;
  /** Instead of `delay`: the task does not run before this time. */
  runAt?: Time;
  /** The task expires this long after it may first run. Default: the balancer's (7 days). At most its `--max-ttl`. */
  timeToLive?: Duration;
  /** Instead of `timeToLive`: the task expires at this time. */
  expiresAt?: Time;
  /** How long the balancer keeps the outcome. Default, also for 0: 24 hours, or 7 days after a failure. */
  retention?: Duration;
  /** Replaces `retention` if the task fails or expires. Default: that, or the balancer's longer setting. */
  failedRetention?: Duration;
  /** The waits between attempts. Default: 100 ms, times 2 each time, up to 10 s. `jitter` is 0 to 1. */
  backoff?: { initial?: Duration; multiplier?: number; maximum?: Duration; jitter?: number };
  /**
   * A task that is stored together with each outcome, exactly once. Its payload is the result, and empty
   * if there is none. To its metadata (at most 32 entries and 4 KiB) the balancer adds finished-task-id,
   * finished-function and finished-state; unless that is SUCCEEDED, also finished-reason and
   * finished-message. Like any task, it may run more than once.
   */
  onFinish?: { function: string; metadata?: Record<string, string> };
  /** The IDs of the tasks that must succeed first. An empty array waits for nothing. */
  after?: string | readonly string[] | After;
  /**
   * Deduplicates: while your unfinished task of the same function and key has this value, the new one is dropped,
   * and you get the ID of the first. At most 128 bytes; not with `after`.
   */
  unique?: string;
  /** The value of `unique` is free again once the task starts, so the next one may run beside it. */
  uniqueUntilStart?: boolean;
  /** The task goes to no worker: `Client.answer` gives it its outcome, or it expires. */
  manual?: boolean;
}

/**
 * The enqueued tasks that must finish before another one runs. Its handler gets their outcomes as `task.inputs`.
 * If one does not succeed, the task is cancelled with DEPENDENCY_FAILED. Its time to live includes the wait.
 */
export interface After {
  /** Up to 10,000 tasks of the same owner that are stored, or that this client is storing. */
  ids?: readonly string[];
  /** Run when all have ended, also if some did not succeed. */
  always?: boolean;
  /** The result of the only dependency is the payload, so any worker can run the task. */
  pipe?: boolean;
  /** The inputs have no results. */
  omitResults?: boolean;
}

export interface GraphOptions extends CallOptions {
  /**
   * That of the last task; the others are ID.1, ID.2 and so on. With it, repeating the call after an error or a
   * crash completes the graph and runs nothing twice. Default: a UUIDv7.
   */
  id?: string;
}

export interface WaitOptions extends CallOptions {
  /**
   * How long one request waits for the outcome, before the call goes on with a stream that all waits share.
   * To limit the whole call, pass `signal: AbortSignal.timeout(ms)`. Default, and at most: 1 s.
   */
  wait?: Duration;
}

export interface RunOptions extends EnqueueOptions, WaitOptions {}

export interface GetOptions extends CallOptions {
  /** Also fetch the payload. Default: false. */
  payload?: boolean;
  /** Also fetch what its handler has saved; with `payload`, the values too. Default: false. */
  steps?: boolean;
}

/**
 * Selects the enqueued tasks that meet all its conditions.
 *
 * The calls that change tasks refuse a condition that is `undefined`, `null` or empty, so a missing value never selects
 * more than you meant. A listing refuses that for `key` and `owner`, and takes the others for no condition.
 */
export interface Filter {
  /** The state that the task is in now. */
  state?: TaskState;
  /** The name of the task's function. */
  function?: string;
  /** The tenant, user or account that the task is for. */
  key?: string;
  /** The principal that enqueued the task. */
  owner?: string;
  /** The worker of the last attempt. */
  workerId?: string;
  /** Why the task has no result. */
  reason?: Reason;
  /** The class of the handler's error, or "-" for failures without one. */
  errorType?: string;
  /** Text that the message of the failure contains, in the same case. */
  errorMessage?: string;
  /** The beginning of the task's ID. */
  idPrefix?: string;
  /** Enqueued at this time or later. */
  enqueuedFrom?: Time;
  /** Enqueued before this time. */
  enqueuedBefore?: Time;
  /** Only tasks that have been in their present state since before this time. */
  changedBefore?: Time;
  /** `countedAt` of a dry run. It leaves out the tasks that have come to match since, for example by a retry. */
  countedAt?: Time;
  /** Pairs that the task has, among others. This is the slowest condition. */
  metadata?: Record<string, string>;
  /** Only tasks that wait for dependencies, children or an answer. */
  waiting?: true;
  /** Only the dependents of the task with this ID. */
  after?: string;
  /** Only the children of the task with this ID. */
  parentId?: string;
  /** Only tasks that are no children. */
  noParent?: true;
  /** Only manual tasks. It can't be false. */
  manual?: boolean;
}

export interface ListOptions extends CallOptions, Filter {
  /** The highest or latest comes first. "finished" lists only finished tasks. Default: "id". */
  order?: "id" | "enqueued" | "finished";
  /** How many tasks a request fetches, 1 to 1,000. Default: 100. */
  pageSize?: number;
  /** Also fetch `payloadPreview`. Default: false. */
  previews?: boolean;
}

export interface BulkOptions extends CallOptions {
  /** Only count the tasks. Default: false. */
  dryRun?: boolean;
}

export interface RetryTaskOptions extends CallOptions {
  /** Also retry the tasks that are cancelled because of the retried ones. Default: false. */
  includeDependents?: boolean;
}

export interface RetryFromOptions {
  /**
   * The name of a step, sleep, receive or child. The task forgets it and all that it has saved after it, and so does
   * that again. A task whose clean-ups have run needs it. Default: the task continues where it has ended.
   */
  fromName?: string;
  /** Deletes the signal that the receive `fromName` has taken, so that it takes the next one. Default: false. */
  dropSignal?: boolean;
  /** Changes nothing, and returns the task as it is with its `plan`. Default: false. */
  dryRun?: boolean;
  /** Calls all failed steps again, also those after which the handler has gone on. Saved steps stay. Default: false. */
  repeatFailed?: boolean;
  /** Like `repeatFailed`, for at most 100 steps with these names. A name may also be that of a failed child. Default: none. */
  repeat?: readonly string[];
}

export interface WatchAllOptions extends CallOptions {
  /**
   * The `position` of the last change that you have processed. Then the tasks that have finished since come
   * first, and those that have not finished. Default: only changes from now on.
   */
  after?: string;
}

export interface OutputOptions extends CallOptions {
  /** The `position` of an item: begin behind it. Default: with the oldest item that is kept. */
  after?: string;
  /** The kinds of item to read. Default: all that you may see. End users of an app don't see "log". */
  kinds?: readonly OutputKind[];
  /** Wait for further items until the task has finished. Default: true. */
  follow?: boolean;
}

export interface ArrivalOptions extends CallOptions {
  /** How long the task may take to arrive. Default: 30 s, and 2 s for a `FakeClient`, which needs a call of `relay`. */
  timeout?: Duration;
}
