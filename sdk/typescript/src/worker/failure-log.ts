// Logs the failures of durable tasks that come from the SDK rather than from a handler's own code. Often no
// client waits for a durable task, so the failure would go unnoticed. A failure's message may quote user data,
// so the log has the reason code and a remedy instead.

import { unwrap } from "../causes.js";
import type { AssignTask } from "../gen/reparto/v1/worker_pb.js";
import { warnSparingly } from "../log-limit.js";
import type { Logger } from "../log.js";

export const REMEDIES: ReadonlyMap<string, string> = new Map([
  ["ATTEMPT_TIMEOUT", "raise attemptTimeout, or divide the work"],
  ["BLOB_MISSING", "check the blob store, and enqueue the task again"],
  ["CHILDREN_REORDERED", "compute the list of children inside a step, or sort it"],
  ["DEPENDENCY_FAILED", "repair the child or the input that has failed, or catch its error"],
  ["INVALID_PAYLOAD", "make the schema read the value, then retry the task if needed"],
  ["INVALID_STEP", "correct the name or the options of the call"],
  ["MEMORY_EXCEEDED", "use less memory, or raise the limit of the processes"],
  ["NOTES_TOO_LARGE", "store large values elsewhere, and save their keys"],
  ["PANIC", "return a value that JSON can encode, and throw errors"],
  ["PAYLOAD_TOO_LARGE", "store the data elsewhere, and pass its key"],
  ["PAYLOAD_TOO_LARGE_FOR_WORKER", "raise maxPayload"],
  ["PROCESS_DIED", "remove the cause of the crash"],
  ["RESULT_TOO_LARGE", "return less, or give the balancer --blobs or a higher --max-payload"],
  ["STEP_NAME_REUSED", "roll back if a deploy has changed the kind of the call, or else use each name once"],
  ["STEP_OUTCOME_CHANGED", "check what both branches have done, then retry the task"],
  ["STEP_TIMEOUT", "raise the step's timeout, or catch StepTimeout"],
  ["STEP_VALUE_INVALID", "correct the value or its schema"],
  ["TOO_MANY_STEPS", "call beginAgain earlier, or divide the work among children"],
  ["UNKNOWN_FUNCTION", "deploy a worker with this function, then retry the task if needed"],
  ["WAIT_TIMEOUT", "raise the wait's timeout, or catch WaitTimeout"],
]);

const marked = new WeakSet<object>();

/**
 * Marks an error as raised by the SDK, so that the worker logs it. `isOfSdk` recognizes most SDK errors by
 * their reason code. Only two kinds need the mark: INVALID_PAYLOAD, which a handler's own code may throw too,
 * and the errors for requests that the balancer has refused, such as saving a step.
 */
export function ofSdk<E extends Error>(error: E): E {
  marked.add(error);
  return error;
}

/** Reports whether a failure comes from the SDK, and not from the handler's own code. It never throws. */
export function isOfSdk(thrown: unknown, reason: string): boolean {
  // A reason code with a known remedy comes from the SDK, except INVALID_PAYLOAD, which handlers may use too.
  if (REMEDIES.has(reason) && reason !== "INVALID_PAYLOAD") return true;
  try {
    return [...unwrap(thrown)].some((error) => marked.has(error as object));
  } catch {
    return false; // inspecting the thrown value has thrown too, in a getter or a proxy
  }
}

/**
 * Logs the failure of a durable task, and ignores other tasks. `detail` is printed after the reason, and must
 * not quote user data.
 */
export function logEnd(logger: Logger, assigned: AssignTask, reason: string, detail = ""): void {
  if (!assigned.takesSaves) return;
  const { function: name, taskId } = assigned;
  const line = `${name} has failed for task ${taskId} with ${reason}${detail}: ${nextStep(reason, taskId)}`;
  warnSparingly(logger, `${reason} ${name}`, line);
}

export function nextStep(reason: string, taskId: string): string {
  return `${REMEDIES.get(reason) ?? "correct the call"}; see "reparto get ${taskId}"`;
}
