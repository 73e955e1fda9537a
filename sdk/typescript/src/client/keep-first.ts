import { NoVerdict } from "../errors.js";
import type { EnqueueTask } from "../gen/reparto/v1/task_pb.js";

/** Reports whether the error says that keep-first has dropped a task. That then gets the ID of the first. */
export function takesFirst(task: EnqueueTask, error: unknown): boolean {
  const id = error instanceof NoVerdict && error.reason === "KEY_IN_USE" && error.metadata["first_task_id"];
  if (id) task.taskId = id;
  return !!id;
}
