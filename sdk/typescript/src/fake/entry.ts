import { createHash, randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { durationMs, timestampFromMs, timestampMs, type Duration } from "@bufbuild/protobuf/wkt";
import {
  EnqueueTaskSchema,
  TaskSchema,
  TaskState,
  type EnqueueTask,
  type FailedStep,
  type OutputItem,
  type Task,
  type TaskSignal,
  type TaskStep,
} from "../gen/reparto/v1/task_pb.js";
import type { Suspend } from "../gen/reparto/v1/worker_pb.js";
import { MARK, withMarkOfResult } from "../json-string.js";
import type { Pipe } from "./pipe.js";

const DAY_MS = 86_400_000;
export const DEFAULT_LIFE_MS = 7 * DAY_MS;
/** The keys of metadata in which a repeat of a task may differ. */
const IGNORED_KEYS = ["traceparent", "tracestate", MARK];

/** One task of the fake. The `Ledger` changes it. */
export class Entry {
  /** As `GetTask` returns it, but without the payload. */
  readonly task: Task;
  readonly items: OutputItem[] = [];
  /** Are called after each change, and each new item. */
  readonly listeners = new Set<() => void>();
  readonly dependents: Entry[] = [];
  /** The dependencies that have no outcome yet. */
  readonly open = new Set<Entry>();
  /** By name, as its children. */
  readonly steps = new Map<string, TaskStep>();
  readonly children = new Map<string, Entry>();
  /** The names of both in the order in which they were saved, each with the bytes that a balancer counts for it. */
  readonly names = new Map<string, number>();
  /** Oldest first. */
  signals: TaskSignal[] = [];
  /** The latest of those that were deleted, whose IDs still count. */
  deletedSignals: TaskSignal[] = [];
  /** When its signals have come, and when its sleeps and receives end, by `Ledger.moment`. */
  readonly moments = new WeakMap<TaskSignal | TaskStep, bigint>();
  /** The moment of its outcome. */
  endUs = 0n;
  /** Its parent was retried since its start, so its outcome beats a timeout that has passed. */
  retried = false;
  /** Replaces that of `spec` once it has begun again. */
  laterPayload?: Uint8Array;
  /** The sum of `names`, and the bytes of its signals. */
  savedBytes = 0;
  parent?: Entry;
  /** What its parent gets of its result. */
  delivery: "whole" | "omitted" | "too large" = "whole";
  /** The records that its handler has left, and their size as a balancer counts it. */
  journal: Uint8Array[] = [];
  journalBytes = 0;
  /** A retry has removed names since then. */
  journalOutdated = false;
  /** As in `Plan`. */
  anchors: string[] = [];
  /** As in `AssignTask`. */
  repeatFailed = false;
  repeatSteps: string[] = [];
  keySeed: Uint8Array = randomBytes(16);
  /** By name. */
  readonly failedSteps = new Map<string, FailedStep>();
  /** How many names have preceded each of them. */
  readonly failurePlaces = new Map<string, number>();
  /** As in a result of its handler, for this life. */
  stepsOverlapped = false;
  /** What its suspended handler waits for. */
  waits: readonly Suspend[] = [];
  /** The ledger's position when it last saved a step. */
  savedAt = 0n;
  /** The first attempt that saved something. Later ones continue its output. */
  firstSavedIn = Infinity;
  /** The position of its last change. */
  seq = 0n;
  /** When it entered its present state. */
  changedAt = 0;
  /** When it was last retried by hand. */
  retriedAt = 0;
  /** Set if its caller streams. */
  pipe?: Pipe;
  /** Ends its timer, or its running attempt. */
  interrupt: (reason: string) => void = () => {};

  /** A `live` task was submitted: it is not stored, and has no output. */
  constructor(
    readonly spec: EnqueueTask,
    readonly dependencies: readonly Entry[],
    readonly live: boolean,
    now: number,
  ) {
    const { taskId, function: name, key, metadata, onFinish, after } = spec;
    const runAt = spec.runAt ? timestampMs(spec.runAt) : now + msOf(spec.delay);
    this.task = create(TaskSchema, {
      ...{ taskId, function: name, key, metadata, onFinish, after },
      manual: spec.manual,
      unique: spec.unique,
      uniqueUntilStart: spec.uniqueUntilStart,
      afterCount: dependencies.length,
      priority: spec.priority || 3,
      maxAttempts: spec.maxAttempts || 3,
      enqueueTime: timestampFromMs(now),
      runAt: runAt > now ? timestampFromMs(runAt) : undefined,
      expireTime:
        spec.expireTime ??
        timestampFromMs(
          Math.max(runAt, now) +
            (msOf(spec.timeToLive) || defaultLimit(DEFAULT_LIFE_MS, spec.attemptTimeout)),
        ),
    });
  }

  get payload(): Uint8Array {
    return this.laterPayload ?? this.spec.payload;
  }

  get hasDefaultLife(): boolean {
    return !this.spec.expireTime && !this.spec.timeToLive;
  }

  get finished(): boolean {
    return this.task.state >= TaskState.SUCCEEDED;
  }

  get retryable(): boolean {
    return this.finished && this.task.state !== TaskState.SUCCEEDED;
  }

  /** The dependencies and children that it still waits for. */
  get awaited(): Entry[] {
    const children = this.waits.flatMap((wait) => wait.children.map((name) => this.children.get(name)!));
    return [...this.open, ...new Set(children.filter(({ finished }) => !finished))];
  }

  /** It is a child after whose failure its parent has gone on. */
  get staysFailed(): boolean {
    return this.retryable && this.seq <= (this.parent?.savedAt ?? 0n);
  }

  get cleanUps(): Entry[] {
    return [...this.children.values()].filter(({ task }) => task.cleanUp);
  }

  get retentionMs(): number {
    const failed = [TaskState.FAILED, TaskState.EXPIRED].includes(this.task.state);
    return (failed && msOf(this.spec.failedRetention)) || msOf(this.spec.retention) || DAY_MS;
  }

  /** When time alone changes it next. A running attempt has a timer of its own. */
  get dueAt(): number {
    const { state, runAt, expireTime, forgetTime } = this.task;
    if (this.finished) return timestampMs(forgetTime!);
    if (state === TaskState.RUNNING) return Infinity;
    const delayed = state === TaskState.SCHEDULED && this.open.size === 0 && !this.spec.manual && runAt;
    return Math.min(delayed ? timestampMs(runAt) : Infinity, timestampMs(expireTime!));
  }

  /** Reports whether a task with the same ID joins this one. */
  hasContent(spec: EnqueueTask): boolean {
    return contentOf(spec) === contentOf(this.spec) && Buffer.compare(spec.payload, this.spec.payload) === 0;
  }

  /** Returns the task that `onFinish` asks for, for the present outcome. */
  callback(): EnqueueTask {
    const { taskId, state, failure, cause, result, onFinish, key, priority } = this.task;
    const digest = createHash("sha256").update(`${taskId} ${this.seq}`).digest("hex");
    const finished = {
      "task-id": taskId,
      function: this.task.function,
      state: TaskState[state]!,
      ...(failure && { reason: failure.reason, message: failure.message }),
      ...(cause && {
        "cause-task-id": cause.taskId,
        "cause-state": TaskState[cause.state]!,
        "cause-reason": cause.failure?.reason ?? "",
      }),
    };
    const { traceparent } = this.spec.metadata;
    const added = Object.entries(finished).map(([name, value]) => [`finished-${name}`, value]);
    const metadata = {
      ...(traceparent && { traceparent }),
      ...onFinish!.metadata,
      ...Object.fromEntries(added),
    };
    return create(EnqueueTaskSchema, {
      taskId: `${taskId.slice(0, 104)}@finish-${digest.slice(0, 16)}`,
      function: onFinish!.function,
      metadata: withMarkOfResult(metadata, this.task),
      payload: result,
      backoff: this.spec.backoff,
      timeToLive: msOf(this.spec.timeToLive) > DEFAULT_LIFE_MS ? this.spec.timeToLive : undefined,
      maxAttempts: Math.max(this.task.maxAttempts, 3),
      ...{ key, priority, retention: this.spec.retention, failedRetention: this.spec.failedRetention },
    });
  }
}

/** Returns the step whose next try follows a wait, if that is a backoff. */
export function backoffStep({ sleepName }: Pick<Suspend, "sleepName">): string | undefined {
  return /^(.+)~retry\/\d+$/s.exec(sleepName)?.[1];
}

export function msOf(duration: Duration | undefined): number {
  return duration ? durationMs(duration) : 0;
}

function contentOf({ function: name, key, metadata, onFinish, after, manual }: EnqueueTask): string {
  const sorted = (pairs = {}) => Object.entries(pairs).sort(([a], [b]) => (a < b ? -1 : 1));
  const own = sorted(metadata).filter(([name]) => !IGNORED_KEYS.includes(name));
  return JSON.stringify([name, key, own, onFinish?.function, sorted(onFinish?.metadata), after, manual]);
}

/** Returns the time limit of a task that sets none, which leaves room for a longer attempt. */
export function defaultLimit(usualMs: number, attemptTimeout: Duration | undefined): number {
  return msOf(attemptTimeout) < usualMs ? usualMs : usualMs + msOf(attemptTimeout);
}
