// How the fake selects and shows its tasks.

import { create } from "@bufbuild/protobuf";
import { timestampMs, type Timestamp } from "@bufbuild/protobuf/wkt";
import { EMPTY } from "../content.js";
import {
  FailureReasonSchema,
  StateCountSchema,
  TaskOrder,
  TaskState,
  TaskView,
  WaitingSchema,
  type FailureReason,
  type GetTaskRequest,
  type Task,
  type TaskFilter,
} from "../gen/reparto/v1/task_pb.js";
import { wasCounted } from "./counts.js";
import type { Entry } from "./entry.js";
import { unread } from "./inboxes.js";
import type { Ledger } from "./ledger.js";

/** Returns the task as `GetTask` does. */
export function requested(entry: Entry, { view, steps }: GetTaskRequest): Task {
  const full = view === TaskView.FULL;
  const counts = new Map<TaskState, number>();
  for (const { task } of entry.children.values()) counts.set(task.state, (counts.get(task.state) ?? 0) + 1);
  return {
    ...detailed(entry),
    payload: full ? entry.payload : EMPTY,
    children: Array.from(counts, ([state, tasks]) => create(StateCountSchema, { state, tasks })),
    steps: steps ? Array.from(entry.steps.values(), (step) => (full ? step : { ...step, value: EMPTY })) : [],
    failedSteps: steps ? [...entry.failedSteps.values()] : [],
    signals: steps ? entry.signals.map((signal) => (full ? signal : { ...signal, value: EMPTY })) : [],
  };
}

/** Returns the task as the other calls about one task do. */
export function detailed(entry: Entry): Task {
  const { task, awaited, waits } = entry;
  const taskIds = awaited.slice(0, 100).map(({ task }) => task.taskId);
  return {
    ...task,
    unreadSignals: unread(entry).length,
    awaitedSignals: [...new Set(waits.flatMap(({ signal }) => signal || []))],
    waiting: awaited.length > 0 ? create(WaitingSchema, { open: awaited.length, taskIds }) : undefined,
  };
}

/** Returns the task as a watch does. */
export function watched(entry: Entry): Task {
  const { after } = entry.task;
  return {
    ...detailed(entry),
    metadata: {},
    after: after && { ...after, taskIds: after.taskIds.slice(0, 16) },
  };
}

export function listed(entry: Entry, preview: boolean): Task {
  return {
    ...watched(entry),
    attempts: [],
    result: EMPTY,
    payloadPreview: entry.payload.subarray(0, preview ? 128 : 0),
  };
}

export function select(ledger: Ledger, filter: TaskFilter | undefined, order = TaskOrder.ID): Entry[] {
  const timeOf = ({ task }: Entry) =>
    timeMs(
      order === TaskOrder.ENQUEUED
        ? task.enqueueTime
        : order === TaskOrder.FINISHED
          ? task.finishTime
          : undefined,
    );
  return [...ledger.entries.values()]
    .filter(
      (entry) => (!filter || matches(filter, entry)) && (order !== TaskOrder.FINISHED || entry.finished),
    )
    .sort((a, b) => timeOf(b) - timeOf(a) || (a.task.taskId < b.task.taskId ? 1 : -1));
}

function matches(filter: TaskFilter, entry: Entry): boolean {
  const { task, awaited, finished, changedAt } = entry;
  const equal = [
    [filter.state, task.state],
    [filter.function, task.function],
    [filter.key, task.key],
    [filter.owner, task.owner],
    [filter.workerId, task.attempts.at(-1)?.workerId],
    [filter.reason, task.failure?.reason],
    [filter.errorType, task.failure && (task.failure.errorType || "-")],
    [filter.waiting, awaited.length > 0 || (task.manual && !finished)],
    [filter.parentId, task.parentId],
    [filter.noParent, !task.parentId],
    [filter.manual, task.manual],
  ];
  const enqueued = timeMs(task.enqueueTime);
  return (
    equal.every(([wanted, actual]) => !wanted || wanted === actual) &&
    (task.failure?.message ?? "").includes(filter.errorMessage) &&
    task.taskId.startsWith(filter.idPrefix) &&
    enqueued >= timeMs(filter.enqueuedFrom) &&
    (!filter.enqueuedBefore || enqueued < timeMs(filter.enqueuedBefore)) &&
    (!filter.changedBefore || changedAt < timeMs(filter.changedBefore)) &&
    wasCounted(filter, entry) &&
    Object.entries(filter.metadata).every(([name, value]) => task.metadata[name] === value)
  );
}

export function failureReasonsOf(ledger: Ledger, filter: TaskFilter | undefined): FailureReason[] {
  const groups = new Map<string, FailureReason>();
  for (const { task } of select(ledger, filter, TaskOrder.FINISHED)) {
    if (task.state !== TaskState.FAILED) continue;
    const { reason, message } = task.failure!;
    const errorType = task.failure!.errorType || "-";
    const name = `${task.function} ${reason} ${errorType}`;
    const last = { lastTime: task.finishTime, lastTaskId: task.taskId, lastMessage: message };
    if (!groups.has(name))
      groups.set(name, create(FailureReasonSchema, { function: task.function, reason, errorType, ...last }));
    groups.get(name)!.tasks++;
  }
  return [...groups.values()];
}

function timeMs(time: Timestamp | undefined): number {
  return time ? timestampMs(time) : 0;
}
