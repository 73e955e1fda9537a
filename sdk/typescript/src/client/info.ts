import { timestampDate } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { quote } from "../check.js";
import { Content, type Source } from "../content.js";
import { NoVerdict, TaskFailed, type Reason } from "../errors.js";
import { TaskState as State, type Task } from "../gen/reparto/v1/task_pb.js";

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

/** The state of an enqueued task. `Client.wait` returns its result. */
export interface TaskInfo {
  id: string;
  function: string;
  state: TaskState;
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
  /** Why a finished task has no result. */
  failure?: { reason: Reason; message: string };
  /** The ID of the task that `onFinish` asked for, once this one has finished. */
  callbackId?: string;
  /** The IDs of its dependencies, if it has any. `get` has all, other calls the first 16. */
  after?: string[];
  /** How many of them have no outcome yet, while the task is "scheduled" for that. */
  waiting?: number;
  /** If it was cancelled with DEPENDENCY_FAILED, the task at which that began. */
  causeId?: string;
}

export function infoOf(task: Task): TaskInfo {
  const { taskId } = task;
  if (!task.state)
    throw new NoVerdict(Code.NotFound, "TASK_NOT_FOUND", `there is no task "${taskId}"`, { taskId });
  return {
    id: taskId,
    function: task.function,
    state: String(State[task.state] ?? task.state).toLowerCase() as TaskState,
    key: task.key,
    priority: task.priority,
    failedAttempts: task.failedAttempts,
    metadata: task.metadata,
    enqueuedAt: task.enqueueTime && timestampDate(task.enqueueTime),
    runAt: task.runAt && timestampDate(task.runAt),
    finishedAt: task.finishTime && timestampDate(task.finishTime),
    failure: task.failure && { reason: task.failure.reason, message: task.failure.message },
    callbackId: task.callbackTaskId || undefined,
    after: task.after?.taskIds,
    waiting: task.waiting?.open,
    causeId: task.cause?.taskId,
  };
}

export function stateOf(name: TaskState): State {
  const state = State[name.toUpperCase() as Uppercase<TaskState>];
  if (state) return state;
  throw new RangeError(`invalid state ${quote(name)}: pass one such as "queued" or "failed"`);
}

/** Throws unless a finished task has a result that the caller may see. */
export function requireResult({ state, taskId, failure, contentWithheld }: Task): void {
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
  if (contentWithheld) throw error(Code.PermissionDenied, "CONTENT_WITHHELD", "you may not see the result");
}
