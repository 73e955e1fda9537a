import { Code } from "@connectrpc/connect";
import { abortable, onAbort } from "../abort.js";
import { fromCall, fromFrame, noConnection, type NoVerdict } from "../errors.js";
import type { EnqueueResponse, EnqueueTask } from "../gen/reparto/v1/task_pb.js";
import { hedge, transferMs } from "../liveness.js";
import { Queue } from "../queue.js";
import { answerMs, isTemporary, type Caller, type Policy } from "./caller.js";
import { sizeOf } from "./convert.js";
import { checkExisting } from "./mistakes.js";

const MAX_TASKS = 1000;
const MAX_BYTES = 1 << 20;
const MAX_REQUESTS = 4;

interface Entry {
  task: EnqueueTask;
  policy: Policy;
  resolve(): void;
  reject(error: NoVerdict): void;
}

export function roomFor(task: EnqueueTask): number {
  // Checking an upload may take long, so such a task travels alone.
  let bytes = task.payloadRef ? MAX_BYTES : sizeOf(task) + 3 * task.unique.length;
  if (task.onFinish) bytes += 3 * JSON.stringify(task.onFinish).length;
  if (task.after) for (const id of task.after.taskIds) bytes += id.length + 3;
  return bytes;
}

/** Divides tasks into parts that each fit a request, and keeps their order. */
export function split(tasks: EnqueueTask[]): EnqueueTask[][] {
  const parts: EnqueueTask[][] = [];
  let room = 0;
  for (const task of tasks) {
    const bytes = roomFor(task);
    if (bytes > room || parts.at(-1)?.length === MAX_TASKS) {
      parts.push([]);
      room = MAX_BYTES;
    }
    parts.at(-1)!.push(task);
    room -= bytes;
  }
  return parts;
}

/** Puts tasks that are enqueued at the same time into one request. It never waits for more. */
export class Batcher {
  readonly #queue = new Queue<Entry>();
  #senders = 0;
  /** For the functions whose homes are other balancers, so that they delay no others; see `sendApart`. */
  readonly #apart = new Map<string, Batcher>();

  constructor(
    private readonly caller: Caller,
    private readonly shared = true,
  ) {}

  /** Makes one attempt to enqueue the task. */
  add(task: EnqueueTask, policy: Policy): Promise<void> {
    const stored = new Promise<void>((resolve, reject) =>
      (this.#apart.get(task.function) ?? this).#join({ task, policy, resolve, reject }),
    );
    return abortable(stored, policy.signal);
  }

  #sendApart(entry: Entry): void {
    const own = this.#apart.get(entry.task.function) ?? new Batcher(this.caller, false);
    this.#apart.set(entry.task.function, own);
    own.#join(entry);
  }

  #join(entry: Entry): void {
    this.#queue.push(entry);
    if (this.#senders < MAX_REQUESTS) {
      this.#senders++;
      // Jest's fake timers hold back queueMicrotask.
      void Promise.resolve().then(async () => {
        for (let batch; (batch = this.#take()).length > 0;) await this.#send(batch, this.shared);
        this.#senders--;
      });
    }
  }

  /** Makes one attempt to enqueue a part of `split`, in a request of its own. Returns the error of each task. */
  async addTogether(tasks: EnqueueTask[], policy: Policy): Promise<(NoVerdict | undefined)[]> {
    const errors: (NoVerdict | undefined)[] = [];
    const entries = tasks.map((task, i) => ({
      task,
      policy,
      resolve() {},
      reject: (error: NoVerdict) => void (errors[i] ??= error),
    }));
    await abortable(this.#send(entries, false), policy.signal);
    return errors;
  }

  #take(): Entry[] {
    const batch: Entry[] = [];
    let room = MAX_BYTES;
    for (let entry; batch.length < MAX_TASKS && (entry = this.#queue.peek()); this.#queue.shift()) {
      if (entry.policy.signal?.aborted) continue;
      room -= roomFor(entry.task);
      if (room < 0 && batch.length > 0) break;
      batch.push(entry);
    }
    return batch;
  }

  async #send(batch: Entry[], shared: boolean): Promise<void> {
    try {
      const { release } = this.caller;
      if (!release.passed) {
        await whileAwaited(batch, (signal) => release.require(signal));
        batch = batch.filter(({ policy }) => !policy.signal?.aborted);
      }
      const response = await this.#request(batch, shared);
      if (!response) return;
      const { results } = response;
      if (results.length !== batch.length)
        throw new Error(`${results.length} answers for ${batch.length} tasks`);
      results.forEach(({ error, taskId, sendApart, existed, state }, i) => {
        if (sendApart && shared) return this.#sendApart(batch[i]!);
        const { task, resolve, reject } = batch[i]!;
        task.freshId = false; // a repeat may find it stored
        if (existed && !error) checkExisting(task, state, this.caller.settings.logger);
        if (error) reject(fromFrame(error, taskId));
        else resolve();
      });
    } catch (thrown) {
      const error = fromCall(thrown);
      if (error.code === Code.ResourceExhausted && !error.reason && batch.length > 1) {
        // The balancer's limit for messages is lower than usual.
        await this.#send(batch.splice(0, batch.length >> 1), shared);
        return this.#send(batch, shared);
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

  /** Returns nothing if all callers have left. */
  async #request(batch: Entry[], shared: boolean): Promise<EnqueueResponse | undefined> {
    if (batch.length === 0) return undefined;
    const { caller } = this;
    const tasks = batch.map(({ task }) => task);
    const request = {
      send: (signal: AbortSignal) =>
        caller.tasks.enqueue({ tasks, shared }, { signal, timeoutMs: answerMs(tasks[0]!) }),
      extraMs: transferMs(tasks.reduce((bytes, { payload }) => bytes + payload.length, 0)),
      beforeCopy: (signal: AbortSignal) => this.#prepareCopy(batch, signal),
    };
    return await whileAwaited(batch, (signal) => hedge(caller.check, request, signal, caller.closed));
  }

  /** A copy may reach another balancer. Throws if that one is too old. */
  async #prepareCopy(batch: Entry[], signal: AbortSignal): Promise<void> {
    await this.caller.release.require(signal);
    for (const { task, policy } of batch) {
      task.freshId = false;
      policy.copied = true;
    }
  }
}

/** Runs `action` with a signal that aborts when all callers have left, and then returns nothing. */
async function whileAwaited<T>(
  batch: Entry[],
  action: (signal?: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  // A signal costs time, and this one aborts only if each caller can leave.
  if (!batch.every(({ policy }) => policy.signal)) return await action();
  const abandoned = new AbortController();
  let callers = batch.length;
  const cleanups = batch.map(({ policy }) => onAbort(policy.signal, () => --callers || abandoned.abort()));
  try {
    return await action(abandoned.signal);
  } catch (error) {
    if (!abandoned.signal.aborted) throw error;
    return undefined;
  } finally {
    for (const cleanup of cleanups) cleanup();
  }
}
