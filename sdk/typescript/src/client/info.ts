import { timestampDate, type Timestamp } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { quote } from "../check.js";
import { Content, type Source } from "../content.js";
import { NoVerdict, TaskFailed, type Reason } from "../errors.js";
import {
  NoRetry,
  StepKind,
  TaskState as State,
  type FailedStep,
  type StepTry,
  type Task,
  type TaskSignal,
  type TaskStep,
} from "../gen/reparto/v1/task_pb.js";
import type { RetryPlan } from "./retry-plan.js";

/** The result of a task that has succeeded. Read it with `text`, `json`, `bytes` or `stream`. */
export class Result<T = unknown> extends Content<T> {
  readonly taskId: string;
  /** The attempt that succeeded, from 1. */
  readonly attempt: number;
  readonly workerId: string;

  constructor(
    origin: Pick<Result, "taskId" | "attempt" | "workerId">,
    source: Source,
    parse?: (value: unknown) => T,
  ) {
    super(source, parse);
    this.taskId = origin.taskId;
    this.attempt = origin.attempt;
    this.workerId = origin.workerId;
  }
}

/** The last four are final. */
export type TaskState = "scheduled" | "queued" | "running" | "succeeded" | "failed" | "cancelled" | "expired";

/** The tasks that were cancelled with DEPENDENCY_FAILED because of a retried one. */
export interface RetriedDependents {
  retried: number;
  /** How many stay cancelled. If `incomplete` is set, there may be more. */
  left: number;
  incomplete: boolean;
  /** A `retry` of each with `includeDependents` continues with those that are left, or says why it can't. */
  continueIds: string[];
}

/** The state of an enqueued task. `Client.wait` returns its result. */
export interface TaskInfo {
  id: string;
  function: string;
  state: TaskState;
  /** Only from `Client.retry`, if tasks were cancelled because of this one. */
  dependents?: RetriedDependents;
  /** Empty if the task has none. */
  key: string;
  priority: number;
  /** Attempts that count against `maxAttempts`. */
  failedAttempts: number;
  /** Empty in `list` and `watch`. */
  metadata: Record<string, string>;
  enqueuedAt?: Date;
  /** Absent if the task may run at once. */
  runAt?: Date;
  finishedAt?: Date;
  /** Why a finished task has no result. `step` names the call of its handler whose error that is. */
  failure?: { reason: Reason; message: string; errorType?: string; step?: string };
  /** The ID of the task that `onFinish` asked for, once this one has finished. */
  callbackId?: string;
  /** The IDs of its dependencies, if it has any. `get` has all, other calls the first 16. */
  after?: string[];
  /** How many of them, or of the awaited children, have no outcome yet, while the task is "scheduled" for that. */
  waiting?: number;
  /** If it was cancelled with DEPENDENCY_FAILED, the task at which that began. */
  causeId?: string;
  /**
   * Why no attempt followed the last one that failed: the handler did not ask for one, `maxAttempts` are used up,
   * the time to live ended, or too many workers were lost.
   */
  noRetry?: "not-requested" | "attempts-used" | "time-to-live" | "workers-lost";
  /** The principal that enqueued it, if callers are identified. */
  owner?: string;
  expiresAt?: Date;
  /** When the balancer deletes the finished task. */
  keptUntil?: Date;
  /** The number of the last attempt, and when it began. */
  attempt?: number;
  startedAt?: Date;
  /** It takes an answer, and goes to no worker. */
  manual?: boolean;
  /** As in the options of `enqueue`, until `retry` removes them. */
  unique?: string;
  uniqueUntilStart?: boolean;
  /** The task whose handler has started it, and the name under which it did. */
  parent?: { id: string; childName: string; detached: boolean };
  /** Its parent has registered it with `onAbort`. */
  cleanUp?: boolean;
  /** How many signals its handler has not taken, if there are any. */
  unreadSignals?: number;
  /** How often its handler has called `beginAgain`, if it has. Its payload, steps and signals are those since then. */
  begunAgain?: number;
  /** When it last did. */
  begunAgainAt?: Date;
  /** The steps and children that still count as done, although a clean-up may have undone them. Only from `retry`. */
  maybeUndone?: string[];
  /** The steps and children that have run, and that `fromName` repeats with new idempotency keys. Only from `retry`. */
  newKeys?: string[];
  /** The names of the children that stay failed, since the handler has gone on. Only from `retry`. */
  keptChildren?: string[];
  /** The IDs of the tasks that were retried with this child, its parent first. Only from `retry`. */
  retriedAncestors?: string[];
  /** What `retry` has done to a run, or would do. A dry run always has it. */
  plan?: RetryPlan;
  /** A step waits for its next try. The last of `attempts` has that step and its error. */
  stepBackoff?: boolean;
  /** Its handler has saved a step, slept or started a child. */
  hasSaves?: boolean;
  /** Oldest first, if it has any. Only from `retry`, and from `get` with the option `steps`. */
  failedSteps?: FailedStepInfo[];
  /** The latest report of the last attempt. From `get` and `list`. */
  progress?: { percent: number; message: string };
  /** The first 128 bytes of the payload. Only from `list` with `previews`. */
  payloadPreview?: Uint8Array;
}

/** One assignment of a task to a worker. */
export interface Attempt {
  /** From 1. */
  attempt: number;
  workerId: string;
  startedAt?: Date;
  /** Absent while it runs. */
  endedAt?: Date;
  /** Why it has no result. `stack` says where the handler failed; end users of an app don't get it. */
  failure?: { reason: Reason; message: string; errorType?: string; step?: string; stack?: string };
  /** The principal that has answered a manual task, if callers are identified. */
  answeredBy?: string;
}

/** What a handler has saved under a name. */
export interface StepInfo {
  name: string;
  kind: "step" | "checkpoint" | "sleep" | "receive" | "close-inbox";
  /** The attempt that saved it. */
  attempt: number;
  startedAt?: Date;
  /** That of a sleep may be in the future. */
  endedAt?: Date;
  /** The bytes of its value. */
  size: number;
  /** Only with the option `payload`, and the right `payloads`. */
  value?: Content;
}

/** A signal in the inbox of a task. */
export interface SignalInfo {
  name: string;
  id: string;
  sentAt?: Date;
  /** The principal that has sent it, if callers are identified. */
  sentBy?: string;
  /** The name under which the handler has taken it. Absent while it is unread. */
  takenBy?: string;
  /** As in {@link StepInfo}. */
  size: number;
  value?: Content;
}

/** A step whose error its handler has caught. */
export interface FailedStepInfo {
  name: string;
  errorType?: string;
  message: string;
  tries: number;
  failedAt?: Date;
  attempt: number;
  /** Later attempts get the same error, and don't call the step. */
  kept: boolean;
}

/** The step that a handler is in. It is known once the step has run for 200 ms, or begins another try. */
export interface RunningStep {
  name: string;
  /** The number of its try, from 1. */
  attempt: number;
  /** The error of the try before. */
  lastError?: string;
}

/** What `Client.get` knows about a task. */
export interface TaskDetails extends TaskInfo {
  /** The last 100, oldest first. */
  attempts: Attempt[];
  maxAttempts: number;
  /** Attempts whose worker was lost. They don't count against `maxAttempts`. */
  lostAttempts: number;
  /** How many children it has in each state, if it has any. */
  children?: Partial<Record<TaskState, number>>;
  /** Oldest first. Only with the option `steps`. */
  steps?: StepInfo[];
  /** Oldest first. Only with the option `steps`, and if it has any. */
  signals?: SignalInfo[];
  /** The names of the signals for which it is suspended. */
  awaitedSignals?: string[];
  runningStep?: RunningStep;
  /** Only with the option `payload`. */
  payload?: Content;
}

/** A change of `Client.watchAll`. */
export interface TaskChange extends TaskInfo {
  /** Pass it as `after` to continue, also after a restart of the balancer. */
  position: string;
}

export function infoOf(task: Task): TaskInfo {
  const { taskId, parentId, childName, detached, progress } = task;
  if (!task.state)
    throw new NoVerdict(Code.NotFound, "TASK_NOT_FOUND", `there is no task "${taskId}"`, { taskId });
  return {
    id: taskId,
    function: task.function,
    state: nameOfState(task.state),
    key: task.key,
    priority: task.priority,
    failedAttempts: task.failedAttempts,
    metadata: task.metadata,
    enqueuedAt: dateOf(task.enqueueTime),
    runAt: dateOf(task.runAt),
    finishedAt: dateOf(task.finishTime),
    failure: task.failure && {
      reason: task.failure.reason,
      message: task.failure.message,
      errorType: task.failure.errorType || undefined,
      step: task.failure.step || undefined,
    },
    callbackId: task.callbackTaskId || undefined,
    after: task.after?.taskIds,
    waiting: task.waiting?.open,
    causeId: task.cause?.taskId,
    noRetry: task.noRetry ? (nameOf(NoRetry, task.noRetry) as TaskInfo["noRetry"]) : undefined,
    owner: task.owner || undefined,
    expiresAt: dateOf(task.expireTime),
    keptUntil: dateOf(task.forgetTime),
    attempt: task.attempt || undefined,
    startedAt: dateOf(task.startTime),
    manual: task.manual || undefined,
    unique: task.unique || undefined,
    uniqueUntilStart: task.uniqueUntilStart || undefined,
    parent: parentId ? { id: parentId, childName, detached } : undefined,
    cleanUp: task.cleanUp || undefined,
    unreadSignals: task.unreadSignals || undefined,
    begunAgain: Number(task.begunAgain) || undefined,
    begunAgainAt: task.beginAgainTime && timestampDate(task.beginAgainTime),
    hasSaves: task.hasSaves || undefined,
    failedSteps: task.failedSteps.length > 0 ? task.failedSteps.map(failedStepOf) : undefined,
    progress: progress && { percent: progress.percent, message: progress.message },
    payloadPreview: task.payloadPreview.length > 0 ? task.payloadPreview : undefined,
  };
}

export function detailsOf(task: Task): TaskDetails {
  const { maxAttempts, lostAttempts, children } = task;
  return {
    ...infoOf(task),
    attempts: task.attempts.map(({ attempt, workerId, startTime, endTime, failure, answeredBy }) => ({
      attempt,
      workerId,
      answeredBy: answeredBy || undefined,
      startedAt: dateOf(startTime),
      endedAt: dateOf(endTime),
      failure: failure && {
        reason: failure.reason,
        message: failure.message,
        errorType: failure.errorType || undefined,
        step: failure.step || undefined,
        stack: failure.stack || undefined,
      },
    })),
    maxAttempts,
    lostAttempts,
    awaitedSignals: task.awaitedSignals.length > 0 ? task.awaitedSignals : undefined,
    runningStep: runningStepOf(task.runningStep),
    ...(task.stepBackoff && { stepBackoff: true }),
    children:
      children.length > 0
        ? Object.fromEntries(children.map(({ state, tasks }) => [nameOfState(state), tasks]))
        : undefined,
  };
}

export function stepInfoOf({
  name,
  kind,
  attempt,
  startTime,
  endTime,
  value,
  valueBytes,
}: TaskStep): StepInfo {
  return {
    name,
    kind: nameOf(StepKind, kind) as StepInfo["kind"],
    attempt,
    startedAt: dateOf(startTime),
    endedAt: dateOf(endTime),
    size: Number(valueBytes),
    value: value.length > 0 ? new Content(value) : undefined,
  };
}

export function signalInfoOf(signal: TaskSignal): SignalInfo {
  return {
    name: signal.name,
    id: signal.signalId,
    sentAt: dateOf(signal.sendTime),
    sentBy: signal.sentBy || undefined,
    takenBy: signal.takenBy || undefined,
    size: Number(signal.valueBytes),
    value: signal.value.length > 0 ? new Content(signal.value) : undefined,
  };
}

function failedStepOf({
  name,
  errorType,
  message,
  tries,
  failTime,
  attempt,
  kept,
}: FailedStep): FailedStepInfo {
  return {
    name,
    errorType: errorType || undefined,
    message,
    tries,
    failedAt: dateOf(failTime),
    attempt,
    kept,
  };
}

export function runningStepOf(step: StepTry | undefined): RunningStep | undefined {
  return step && { name: step.name, attempt: step.tryNumber, lastError: step.lastError || undefined };
}

export function dateOf(time: Timestamp | undefined): Date | undefined {
  return time && timestampDate(time);
}

/** Returns the name of an enum's value as the SDK spells it, such as "not-requested". */
export function nameOf(names: Record<number, string>, value: number): string {
  return String(names[value] ?? value)
    .toLowerCase()
    .replaceAll("_", "-");
}

export function nameOfState(state: State): TaskState {
  return nameOf(State, state) as TaskState;
}

export function stateOf(name: TaskState): State {
  const state = State[String(name).toUpperCase() as Uppercase<TaskState>];
  if (state) return state;
  throw new RangeError(`invalid state ${quote(name)}: pass one such as "queued" or "failed"`);
}

/** Throws unless a finished task has a result that the caller may see. */
export function requireResult(task: Task): void {
  const { state, taskId, failure } = task;
  const error = (code: Code, reason: Reason, message: string) =>
    new NoVerdict(code, reason, message, { taskId });
  if (state === State.CANCELLED)
    throw error(
      Code.Canceled,
      failure?.reason || "TASK_CANCELLED",
      failure?.message || "the task was cancelled",
    );
  if (state === State.EXPIRED) throw error(Code.DeadlineExceeded, "TASK_EXPIRED", "the task has expired");
  if (state !== State.SUCCEEDED)
    throw new TaskFailed(failure ?? { reason: "", message: "the task has failed" }, taskId);
  requireContent(task, "result");
}

export function requireContent({ taskId, contentWithheld }: Task, what: "payload" | "result"): void {
  if (contentWithheld)
    throw new NoVerdict(Code.PermissionDenied, "CONTENT_WITHHELD", `you may not see the ${what}`, { taskId });
}
