// Warns of calls that succeed, but will not do what the caller probably expects.

import { handlerScope } from "../doubts.js";
import { TaskState, type EnqueueTask, type Task, type TaskFilter } from "../gen/reparto/v1/task_pb.js";
import { warnSparingly } from "../log-limit.js";
import { defaultLogger, type Logger } from "../log.js";
import type { Caller } from "./caller.js";

const ENDINGS = new Map([
  [TaskState.FAILED, "has failed"],
  [TaskState.CANCELLED, "was cancelled"],
  [TaskState.EXPIRED, "has expired"],
]);
const UNFINISHED = [TaskState.SCHEDULED, TaskState.QUEUED, TaskState.RUNNING];
const SEARCH_MS = 5000;
const RECENT_TASKS = 1000;

/**
 * The tasks that this process has created recently. `checkPipe` uses them to warn if a new task expects its
 * payload from a job that returns no result. If an entry's task is a job without a result, `job` is that
 * job's name. Otherwise `job` is "".
 */
const recent: { id: string; job: string }[] = [];

/** Warns if `task` won't run, since an earlier task with its ID has ended without success. */
export function checkExisting(task: EnqueueTask, state: TaskState, logger: Logger): void {
  const ending = ENDINGS.get(state);
  if (!ending) return;
  warnSparingly(
    logger,
    `ended ${task.function}`,
    `task ${task.taskId} of ${task.function} will not run, since the task with this ID ${ending}: ` +
      "use a new ID, delete that task first, or retry it",
  );
}

/**
 * Warns if a new task takes its payload from the result of a job that returns no result. Also remembers the
 * new task, for the same check of later tasks.
 */
export function checkPipe(task: EnqueueTask, lacksResult: boolean, logger?: Logger): void {
  const source = task.after?.pipe && task.after.taskIds[0];
  const job = source && recent.findLast(({ id }) => id === source)?.job;
  if (job)
    warnSparingly(
      logger ?? handlerScope.logger() ?? defaultLogger,
      `pipe ${job} ${task.function}`,
      `task ${task.taskId} of ${task.function} will get an empty payload, since the job ${job} before it ` +
        "has no result: harmless if this task reads no input, and input: null then ends this warning; " +
        "otherwise define that job with output, or give this task an input of its own",
    );
  if (recent.length === 2 * RECENT_TASKS) recent.splice(0, RECENT_TASKS);
  recent.push({ id: task.taskId, job: lacksResult ? task.function : "" });
}

/**
 * Tells the user why a bulk delete has deleted nothing: only finished tasks can be deleted. It logs this
 * warning if the delete's filter matches unfinished tasks.
 */
export async function checkEmptyDelete(
  caller: Caller,
  filter: TaskFilter,
  signal?: AbortSignal,
): Promise<void> {
  const warn = (name: string, which: string): void =>
    warnSparingly(
      caller.settings.logger,
      `delete ${name}`,
      `deleteTasks has deleted nothing, since it selects only unfinished tasks${which}: stop them with cancelTasks`,
    );
  if (UNFINISHED.includes(filter.state) || filter.waiting)
    return warn(filter.function, filter.function && ` of ${filter.function}`);
  if (filter.state) return;
  // This search only serves a warning, so its failure must not fail the delete. For example, the caller may
  // lack the permission to list tasks.
  const task = await firstTask(caller, filter, signal).catch(() => undefined);
  if (task && UNFINISHED.includes(task.state))
    warn(task.function, `, such as ${task.taskId} of ${task.function}`);
}

async function firstTask(
  caller: Caller,
  filter: TaskFilter,
  signal?: AbortSignal,
): Promise<Task | undefined> {
  const request = { filter, pageSize: 1, pageToken: "" };
  const deadline = performance.now() + SEARCH_MS;
  for (let timeoutMs = SEARCH_MS; timeoutMs > 0; timeoutMs = Math.floor(deadline - performance.now())) {
    const { tasks, nextPageToken } = await caller.tasks.listTasks(request, { signal, timeoutMs });
    if (tasks.length > 0 || !nextPageToken) return tasks[0];
    request.pageToken = nextPageToken;
  }
  return undefined;
}
