// A clean-up is a task that undoes the work of a failed workflow, for example by refunding a payment. This file
// keeps the fake balancer's bulk operations, such as a cancel by filter, from disrupting clean-ups.

import { TaskState, type TaskFilter } from "../gen/reparto/v1/task_pb.js";
import type { Entry } from "./entry.js";

/**
 * Reports whether a bulk operation, such as a cancel or delete by filter, must skip a task. The operation
 * skips each clean-up task that has yet to undo a failed workflow's work, and that task's descendants. To
 * include them, the user must name the clean-up's function in the filter.
 */
export function isSpared(entry: Entry, filter: TaskFilter | undefined): boolean {
  let cleanUp: Entry | undefined = entry;
  while (cleanUp && !cleanUp.task.cleanUp) cleanUp = cleanUp.parent;
  if (!cleanUp || cleanUp.task.function === filter?.function) return false;
  const isSettled = [TaskState.SUCCEEDED, TaskState.CANCELLED].includes(cleanUp.task.state);
  return !entry.finished || !isSettled;
}

/** Reports whether a bulk delete must skip a finished workflow, because one of its clean-ups is unfinished. */
export function isNeeded({ finished, cleanUps }: Entry): boolean {
  return finished && cleanUps.some((each) => !each.finished);
}
