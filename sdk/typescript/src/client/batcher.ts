import { Code } from "@connectrpc/connect";
import { abortable } from "../abort.js";
import { fromCall, fromFrame, noConnection } from "../errors.js";
import type { EnqueueResponse, EnqueueTask } from "../gen/reparto/v1/task_pb.js";
import { Queue } from "../queue.js";
import { isTemporary } from "./caller.js";
import { sizeOf } from "./convert.js";

const MAX_TASKS = 1000;
const MAX_BYTES = 1 << 20;
const MAX_REQUESTS = 4;

interface Entry {
  task: EnqueueTask;
  signal?: AbortSignal;
  resolve(): void;
  reject(error: unknown): void;
}

/** Puts tasks that are enqueued at the same time into one request. It never waits for more. */
export class Batcher {
  readonly #queue = new Queue<Entry>();
  #senders = 0;

  constructor(private readonly request: (tasks: EnqueueTask[]) => Promise<EnqueueResponse>) {}

  /** Makes one attempt to enqueue the task. */
  add(task: EnqueueTask, signal: AbortSignal | undefined): Promise<void> {
    const stored = new Promise<void>((resolve, reject) =>
      this.#queue.push({ task, signal, resolve, reject }),
    );
    if (this.#senders < MAX_REQUESTS) {
      this.#senders++;
      queueMicrotask(async () => {
        for (let batch; (batch = this.#take()).length > 0;) await this.#send(batch);
        this.#senders--;
      });
    }
    return abortable(stored, signal);
  }

  #take(): Entry[] {
    const batch: Entry[] = [];
    let room = MAX_BYTES;
    for (let entry; batch.length < MAX_TASKS && (entry = this.#queue.peek()); this.#queue.shift()) {
      if (entry.signal?.aborted) continue;
      // Checking an upload may take long, so such a task travels alone.
      room -= entry.task.payloadRef ? MAX_BYTES : sizeOf(entry.task);
      if (entry.task.onFinish) room -= 3 * JSON.stringify(entry.task.onFinish).length;
      if (room < 0 && batch.length > 0) break;
      batch.push(entry);
    }
    return batch;
  }

  async #send(batch: Entry[]): Promise<void> {
    try {
      const { results } = await this.request(batch.map(({ task }) => task));
      if (results.length !== batch.length)
        throw new Error(`${results.length} answers for ${batch.length} tasks`);
      results.forEach(({ error, taskId }, i) =>
        error ? batch[i]!.reject(fromFrame(error, taskId)) : batch[i]!.resolve(),
      );
    } catch (thrown) {
      const error = fromCall(thrown);
      if (error.code === Code.ResourceExhausted && !error.reason && batch.length > 1) {
        // The balancer's limit for messages is lower than usual.
        await this.#send(batch.splice(0, batch.length >> 1));
        return this.#send(batch);
      }
      for (const { task, reject } of batch) {
        task.freshId = false;
        reject(error);
      }
      // Start the connect timeout of the waiting tasks now, and not batch after batch.
      if (isTemporary(error))
        for (const { reject } of this.#queue.clear()) reject(noConnection(error.message));
    }
  }
}
