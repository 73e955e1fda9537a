// How the fake limits a change of many tasks to those that its dry run has counted.

import { toBinary } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs, type Timestamp } from "@bufbuild/protobuf/wkt";
import { TaskFilterSchema, type TaskFilter } from "../gen/reparto/v1/task_pb.js";
import type { Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { invalid } from "./refusals.js";

/** Throws unless the filter of a change selects by something. */
export function checkFilter(filter: TaskFilter | undefined): asserts filter is TaskFilter {
  if (!filter || toBinary(TaskFilterSchema, { ...filter, countedAt: undefined }).length === 0)
    throw invalid("FILTER", "the filter is empty: pass at least one condition");
}

/** Returns `countedAt` for a dry run. It moves the clock by 1 ms, so that all earlier changes are before that time. */
export function timeOfCount(ledger: Ledger, filter: TaskFilter): Timestamp {
  if (filter.countedAt) return filter.countedAt;
  ledger.ahead++;
  return timestampFromMs(ledger.now);
}

/** Reports whether a task has entered its state since `countedAt`, if the filter has that. */
export function changedAfterCount(filter: TaskFilter | undefined, entry: Entry): boolean {
  return filter?.countedAt !== undefined && entry.changedAt >= timestampMs(filter.countedAt);
}

/** Reports whether a task that meets the other conditions met them at `countedAt` too. */
export function wasCounted(filter: TaskFilter, entry: Entry): boolean {
  if (!filter.countedAt) return true;
  const dependsOnState = entry.finished || filter.state || filter.waiting || filter.workerId;
  if (dependsOnState) return !changedAfterCount(filter, entry);
  return Math.max(timestampMs(entry.task.enqueueTime!), entry.retriedAt) < timestampMs(filter.countedAt);
}
