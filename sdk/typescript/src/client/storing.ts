import { abortable } from "../abort.js";
import type { EnqueueTask } from "../gen/reparto/v1/task_pb.js";

/** Keeps a task behind the dependencies that the same client is still storing. */
export class Storing {
  readonly #calls = new Map<string, Promise<unknown>>();

  /** Calls `store` once the earlier calls for the task's dependencies have ended. */
  async inOrder(
    task: EnqueueTask,
    signal: AbortSignal | undefined,
    store: () => Promise<void>,
  ): Promise<void> {
    const earlier = this.before(task, signal);
    const call = earlier ? earlier.then(store) : store();
    const { taskId } = task; // keep-first may change it
    if (this.#calls.has(taskId)) return call;
    this.#calls.set(taskId, call);
    try {
      await call;
    } finally {
      this.#calls.delete(taskId);
    }
  }

  /** Resolves when those calls have ended. Returns nothing if there are none. */
  before({ after }: EnqueueTask, signal: AbortSignal | undefined): Promise<unknown> | undefined {
    const calls = after?.taskIds.flatMap((id) => this.#calls.get(id) ?? []);
    return calls?.length ? abortable(Promise.allSettled(calls), signal) : undefined;
  }
}
