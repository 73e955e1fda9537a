import type { RetryPlan as Message } from "../gen/reparto/v1/task_pb.js";

/**
 * What a retry does, if the handler comes to the same calls again. A name inside a child follows that of the child,
 * as in "item > charge".
 */
export interface RetryPlan {
  /** The steps and children that have succeeded, and run again. */
  repeated: string[];
  /** Those that have run, with or without success, and get new idempotency keys. */
  newKeys: string[];
  /** Those that run again, although the handler has gone on after their failures. */
  forgottenFailures: string[];
  /** Those that count as done, although a clean-up may have undone them. */
  maybeUndone: string[];
  /** The steps that stay failed. */
  keptFailures: string[];
  /** The children that stay failed. */
  keptChildren: string[];
  /** The children that can't continue, because they have clean-ups. Each needs a retry with `fromName`. */
  blockedChildren: string[];
  /** The children that were deleted without success. They start anew, and repeat all their steps. */
  deletedChildren: string[];
  /** A cancellation, a time limit or a crash may have cut off a step, which gets a new key too. */
  interrupted: boolean;
  /** The retry may do more than the lists say, as after parallel or nested steps. */
  incomplete: boolean;
  /** For people: the commands that get past the failures which a plain retry keeps. */
  advice: string[];
  /** The clean-ups that have run. Each may have undone any step of its task. Absent if there are none. */
  cleanUps?: string[];
}

export function planOf({ $typeName: _type, $unknown: _unknown, cleanUps, ...plan }: Message): RetryPlan {
  return cleanUps.length > 0 ? { ...plan, cleanUps } : plan;
}
