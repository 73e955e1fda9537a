// Waits for many tasks.

import { Scope } from "../abort.js";
import { NoVerdict, TaskFailed } from "../errors.js";
import type { Task } from "../gen/reparto/v1/task_pb.js";
import { Queue } from "../queue.js";
import type { Result } from "./info.js";

/** How one task of `waitEach` has ended: what `wait` would return or throw. */
export type Outcome<T = unknown> =
  | { id: string; result: Result<T>; error?: undefined }
  | { id: string; result?: undefined; error: TaskFailed | NoVerdict };

export interface Waits<T> {
  finished(id: string, signal: AbortSignal): Promise<Task>;
  resultOf(task: Task): Promise<Result<T>>;
  /** Throws if the call as a whole has ended. */
  check(): void;
}

/** Yields an outcome for each ID as it arrives. Leaving the loop ends the other waits. */
export async function* outcomesOf<T>(
  ids: readonly string[],
  waits: Waits<T>,
  signal?: AbortSignal,
): AsyncIterable<Outcome<T>> {
  const scope = new Scope(signal);
  const ended = new Queue<{ id: string; task: Promise<Task> }>();
  let wake = () => {};
  for (const id of ids) {
    const task = waits.finished(id, scope.signal);
    const onEnd = () => (ended.push({ id, task }), wake());
    task.then(onEnd, onEnd);
  }
  try {
    for (let left = ids.length; left > 0; left--) {
      if (!ended.peek()) await new Promise<void>((resolve) => (wake = resolve));
      const { id, task } = ended.shift()!;
      // Results in the blob store are fetched one at a time, as the loop asks for them.
      yield await task.then(waits.resultOf).then(
        (result) => ({ id, result }),
        (error: unknown) => {
          waits.check();
          if (error instanceof TaskFailed || error instanceof NoVerdict) return { id, error };
          throw error;
        },
      );
    }
  } finally {
    scope.abort();
    scope.release();
  }
}
