import type { RetryPlan as Message } from "../gen/reparto/v1/task_pb.js";

/**
 * What a retry of a workflow will do, provided that the handler reaches the same steps as before. The lists
 * have the names of steps and child tasks. A step inside a child task has the child's name in front, as in
 * "item > charge".
 */
export interface RetryPlan {
  /** The steps and child tasks that the retry will run again, although they have already succeeded. */
  repeated: string[];
  /**
   * The steps and child tasks that have already run, and will get new idempotency keys in the retry. An
   * external service will therefore not recognize their requests as duplicates.
   */
  newKeys: string[];
  /** The failed steps and children that run again, although the handler had caught their failures. */
  forgottenFailures: string[];
  /**
   * The steps and children that the retry skips as done, although a clean-up (a compensating task, such as a
   * refund) may have undone them.
   */
  maybeUndone: string[];
  /** The failed steps that the retry won't run again: the handler gets their saved errors. */
  keptFailures: string[];
  /** The failed child tasks that the retry won't run again: the handler gets their saved errors. */
  keptChildren: string[];
  /**
   * The failed child tasks that this retry can't resume, because compensating tasks, such as a refund, may
   * have undone their steps. Retry each child separately, with `fromName` set to the first step to repeat.
   */
  blockedChildren: string[];
  /**
   * The child tasks that were deleted earlier, without having succeeded. The retry starts them anew, so they
   * repeat all their steps.
   */
  deletedChildren: string[];
  /**
   * Whether a cancellation, a time limit or a crash may have stopped a step midway. The retry gives that step
   * a new idempotency key, but the step's name was never saved, and so is missing from `newKeys`.
   */
  interrupted: boolean;
  /** Whether the retry may do more than these lists say, for example after parallel or nested steps. */
  incomplete: boolean;
  /**
   * Advice for an operator: which commands to use if an ordinary retry would leave steps or child tasks
   * failed.
   */
  advice: string[];
  /**
   * The clean-ups (compensating tasks, such as a refund) that were started for the workflow or for its
   * unsuccessful child tasks. A clean-up may have undone any step of the task that registered that clean-up.
   * Absent if there are none.
   */
  cleanUps?: string[];
}

export function planOf({ $typeName: _type, $unknown: _unknown, cleanUps, ...plan }: Message): RetryPlan {
  return cleanUps.length > 0 ? { ...plan, cleanUps } : plan;
}
