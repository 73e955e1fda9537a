// What a bulk call of the fake leaves alone, so that clean-ups run.

import { TaskState, type TaskFilter } from "../gen/reparto/v1/task_pb.js";
import type { Entry } from "./entry.js";

/** Reports whether a task belongs to a clean-up that has yet to do its work, and whose function the filter lacks. */
export function isSpared(entry: Entry, filter: TaskFilter | undefined): boolean {
  let cleanUp: Entry | undefined = entry;
  while (cleanUp && !cleanUp.task.cleanUp) cleanUp = cleanUp.parent;
  if (!cleanUp || cleanUp.task.function === filter?.function) return false;
  const isSettled = [TaskState.SUCCEEDED, TaskState.CANCELLED].includes(cleanUp.task.state);
  return !entry.finished || !isSettled;
}

/** Reports whether a run has ended, and one of its clean-ups has not. */
export function isNeeded({ finished, cleanUps }: Entry): boolean {
  return finished && cleanUps.some((each) => !each.finished);
}
