// Marks a failedRetention that is the SDK's default, so that a longer one of the balancer wins. See
// EnqueueTask.failed_retention in task.proto.

import type { EnqueueTask } from "./gen/reparto/v1/task_pb.js";

const MARK = "reparto-default-failed-retention";

// An outbox counts the mark towards its limits of 64 entries and 16 KiB. Up to these sizes, metadata has room for the
// mark, and for the trace context and the mark of a JSON string.
const MAX_ENTRIES = 60;
const MAX_BYTES = 15 << 10;

/** Marks the `failedRetention` of a task, if its metadata has room. */
export function markRetention(task: EnqueueTask): void {
  const entries = Object.entries(task.metadata);
  const bytes = entries.length && new TextEncoder().encode(entries.flat().join("")).length;
  if (entries.length > MAX_ENTRIES || bytes > MAX_BYTES) return;
  task.metadata = { ...task.metadata, [MARK]: String(task.failedRetention?.seconds) };
}

/** Returns the task without the mark, as a balancer stores it. It does not modify its argument. */
export function withoutRetentionMark(task: EnqueueTask): EnqueueTask {
  const { [MARK]: mark, ...metadata } = task.metadata;
  return mark === undefined ? task : { ...task, metadata };
}
