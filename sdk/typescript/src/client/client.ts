import { durationFromMs } from "@bufbuild/protobuf/wkt";
import type { Blobs } from "../blobs.js";
import { string } from "../check.js";
import type { Data, Source, TypedFunction } from "../content.js";
import { fromCall, NoVerdict, TaskFailed } from "../errors.js";
import type { EnqueueTask, StreamTask, SubmitRequest, Task } from "../gen/reparto/v1/task_pb.js";
import { Patience } from "../liveness.js";
import { milliseconds } from "../time.js";
import { Batcher, split } from "./batcher.js";
import { ANSWER_MS, isStoreFailure, isTemporary, type Caller, type Policy } from "./caller.js";
import { enqueueTask, parserOf, payloadOf, streamTask, submitRequest } from "./convert.js";
import { chain, mapJoin, type Graph, type Step } from "./graphs.js";
import { infoOf, requireResult, Result, type TaskInfo } from "./info.js";
import { listRequest, requireListFeatures } from "./list.js";
import { checkNames } from "./names.js";
import type {
  CallOptions,
  EnqueueOptions,
  GraphOptions,
  ListOptions,
  RunOptions,
  SubmitOptions,
  WaitOptions,
} from "./options.js";
import { Storing } from "./storing.js";
import { Waiter } from "./waiter.js";
import { watchOnce } from "./watches.js";

const MIN_UPLOAD_BYTES = 256 << 10;
/** No balancer accepts more in a message. */
const MAX_MESSAGE_BYTES = 64 << 20;
/** Connect writes milliseconds into gRPC's header, which allows eight digits. */
const LONGEST_CALL_MS = 99_999_999;

type Parser<T> = (value: unknown) => T;

/** What differs between the clients for the HTTP port and the gRPC port. */
export interface Backend {
  caller: Caller;
  blobs: Blobs;
  stream?: { submit<T>(task: StreamTask, options: SubmitOptions, parse?: Parser<T>): Promise<Result<T>> };
}

/**
 * Runs tasks. Make one with `createClient` and share it: any number of calls may run at once.
 *
 * Calls reject with `TaskFailed` if the task failed, with `signal.reason` if their signal aborts,
 * with `TypeError` or `RangeError` for an invalid argument, and otherwise with `NoVerdict`.
 */
export class Client {
  readonly #tasks: Caller["tasks"];
  readonly #caller: Caller;
  readonly #blobs: Blobs;
  readonly #stream: Backend["stream"];
  readonly #batcher: Batcher;
  readonly #waiter: Waiter;
  readonly #storing = new Storing();

  constructor({ caller, blobs, stream }: Backend) {
    this.#tasks = caller.tasks;
    this.#caller = caller;
    this.#blobs = blobs;
    this.#stream = stream;
    this.#batcher = new Batcher(caller);
    this.#waiter = new Waiter(caller);
  }

  /**
   * Runs a task without storing it, and returns its result. This is the fastest way. An aborted
   * signal cancels the task. If the connection breaks after the task was sent, the call rejects with
   * `TaskFateUnknown` unless the task is `idempotent`.
   *
   * Payload and result have at most 3 MiB by default. If the payload is a Blob, both may use the blob store.
   */
  submit<In = Data, Out = unknown>(
    fn: string | TypedFunction<In, Out>,
    input: NoInfer<In>,
    options: SubmitOptions = {},
  ): Promise<Result<Out>> {
    try {
      checkNames.submit(options);
      const payload = payloadOf(fn, input);
      return this.#stream && payload instanceof Uint8Array
        ? this.#stream.submit(streamTask(fn, payload, options), options, parserOf(fn))
        : this.#submitAlone(submitRequest(fn, options), payload, options, parserOf(fn));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Stores a task, and returns its ID once it is on disk. Concurrent calls share requests. After a
   * broken connection the client repeats the request, which never makes a second task. If no repeat
   * succeeds within `connectTimeout`, it rejects with `TaskFateUnknown`: call again with its `taskId`.
   */
  async enqueue<In = Data>(
    fn: string | TypedFunction<In, unknown>,
    input: NoInfer<In>,
    options: EnqueueOptions = {},
  ): Promise<string> {
    checkNames.enqueue(options);
    const task = enqueueTask(fn, options);
    const { signal } = options;
    const payload = payloadOf(fn, input);
    const store = async () => {
      await this.#attach(task, payload, signal);
      const policy: Policy = { taskId: task.taskId, signal, creates: "repeatable", durable: true };
      await this.#caller.repeat(policy, () => this.#batcher.add(task, policy));
    };
    await (task.freshId && !task.after ? store() : this.#storing.inOrder(task, signal, store));
    return task.taskId;
  }

  /**
   * Stores tasks that run one after another, and returns the ID of the last, to `wait` for. A step without an
   * input gets the result of the one before as its payload, so any worker can run it. A step with an input gets
   * that result in `task.inputs`. If a step does not succeed, the later ones are cancelled with DEPENDENCY_FAILED.
   *
   * It rejects like `enqueue`, for the first task that is refused. Those before it run.
   */
  async chain<In = Data>(
    steps: readonly [Step<In>, ...Step<unknown>[]] | readonly Step[],
    options: GraphOptions = {},
  ): Promise<string> {
    checkNames.graph(options);
    return this.#enqueueGraph(chain(steps, options.id), options.signal);
  }

  /**
   * Stores a task for each of up to 10,000 items, and one that waits for them. Returns the ID of that one, whose
   * handler gets the outcomes in the order of the items, as `task.inputs`. Without items, it runs at once. Its
   * `after` may have options, and further IDs, whose outcomes come last. It rejects like `chain`.
   */
  async mapJoin<In = Data, JoinIn = Data>(
    each: Step<In>,
    items: Iterable<NoInfer<In>>,
    join: Step<JoinIn>,
    options: GraphOptions = {},
  ): Promise<string> {
    checkNames.graph(options);
    return this.#enqueueGraph(mapJoin(each, items, join, options.id), options.signal);
  }

  /**
   * Returns the result of an enqueued task once it has one. It goes on over lost networks and restarts
   * of the balancer until the signal aborts, which does not affect the task. `function` types the result.
   */
  async wait<Out = unknown>(
    id: string,
    options: WaitOptions & { function?: TypedFunction<unknown, Out> } = {},
  ): Promise<Result<Out>> {
    checkNames.wait(options);
    const task = await this.#waiter.wait(
      { taskId: string("id", id), waitMs: waitOf(options) },
      options.signal,
    );
    return this.#resultOf(task, options, parserOf(options.function));
  }

  /**
   * `enqueue` and `wait` in one call. It goes on over lost networks until the signal aborts, and never
   * makes a second task. Store the `id` first, and the same call continues after a reload of the page.
   */
  async run<In = Data, Out = unknown>(
    fn: string | TypedFunction<In, Out>,
    input: NoInfer<In>,
    options: RunOptions = {},
  ): Promise<Result<Out>> {
    checkNames.run(options);
    const waitMs = waitOf(options);
    const task = enqueueTask(fn, options);
    await this.#storing.before(task, options.signal);
    await this.#attach(task, payloadOf(fn, input), options.signal);
    const finished = await this.#waiter.wait({ taskId: task.taskId, task, waitMs }, options.signal);
    return this.#resultOf(finished, options, parserOf(fn));
  }

  /** Returns the state of an enqueued task, or rejects with TASK_NOT_FOUND. */
  get(id: string, options: CallOptions = {}): Promise<TaskInfo> {
    return this.#info("getTask", id, options);
  }

  /** Cancels an enqueued task. A finished task is returned unchanged. */
  cancel(id: string, options: CallOptions = {}): Promise<TaskInfo> {
    return this.#info("cancelTask", id, options);
  }

  /** Queues a failed, cancelled or expired task again. For any other it rejects with TASK_NOT_FINISHED. */
  retry(id: string, options: CallOptions = {}): Promise<TaskInfo> {
    return this.#info("retryTask", id, options);
  }

  /**
   * Deletes a finished task before its retention has passed. For any other it rejects with TASK_NOT_FINISHED.
   * TASK_NOT_FOUND may also mean that the call succeeded, but its first answer was lost.
   */
  async delete(id: string, options: CallOptions = {}): Promise<void> {
    checkNames.call(options);
    const request = { taskId: string("id", id) };
    await this.#caller.call({ taskId: id, signal: options.signal, single: true }, (call) =>
      this.#tasks.deleteTask(request, call),
    );
  }

  /** Yields enqueued tasks, by default by descending ID. It fetches pages as needed. */
  async *list(options: ListOptions = {}): AsyncIterable<TaskInfo> {
    checkNames.list(options);
    const { signal } = options;
    const request = listRequest(options);
    do {
      const page = await this.#caller.call({ signal }, async (call) => {
        await requireListFeatures(request, this.#caller);
        return this.#tasks.listTasks(request, call);
      });
      yield* page.tasks.map(infoOf);
      request.pageToken = page.nextPageToken;
    } while (request.pageToken);
  }

  /**
   * Yields the states of 1 to 1,000 enqueued tasks, then their changes, until all have finished. It goes
   * on over lost networks. It may repeat or skip a state, but never misses a final one.
   */
  async *watch(ids: readonly string[], options: CallOptions = {}): AsyncIterable<TaskInfo> {
    checkNames.read(options);
    const { signal } = options;
    const taskIds = ids.map((id) => string("id", id));
    const patience = new Patience(this.#caller.check);
    for (let failures = 0; ; failures++) {
      let opened = false;
      try {
        for await (const task of watchOnce(this.#caller, patience, taskIds, signal)) {
          [opened, failures] = [true, 0];
          if (task) yield infoOf(task);
        }
        return;
      } catch (thrown) {
        this.#caller.throwIfEnded(signal);
        const error = fromCall(thrown);
        if (error.reason === "TASK_NOT_FOUND") throw thrown instanceof NoVerdict ? thrown : error;
        if (!opened && !isTemporary(error) && !isStoreFailure(error)) throw error;
        await this.#caller.pauseAfter(error, failures, signal);
      }
    }
  }

  /**
   * Rejects all open and later calls with CLIENT_CLOSED, and cancels submitted tasks. Enqueued tasks
   * continue. An idle client does not keep Node alive, so a script need not call it.
   */
  close(): void {
    this.#caller.close();
  }

  async #enqueueGraph(graph: Graph, signal?: AbortSignal): Promise<string> {
    const caller = this.#caller;
    const last = graph.at(-1)!.task;
    const { taskId } = last;
    // A balancer that is too old stores no part of it.
    if (last.after) await caller.repeat({ taskId, signal }, () => caller.requireFeatures(last));
    for (const { task, payload } of graph) await this.#attach(task, payload, signal);
    for (const part of split(graph.map(({ task }) => task))) {
      const policy: Policy = { taskId, signal, creates: "repeatable", durable: true };
      await caller.repeat(policy, () => this.#batcher.addTogether(part, policy));
    }
    return taskId;
  }

  async #submitAlone<T>(
    request: SubmitRequest,
    payload: Uint8Array | Blob,
    options: SubmitOptions,
    parse?: Parser<T>,
  ) {
    const { taskId } = request;
    const { signal } = options;
    request.downloadResult = payload instanceof Blob;
    await this.#attach(request, payload, signal);
    const timeout = milliseconds("timeout", options.timeout);
    const deadline = performance.now() + timeout;
    const creates = options.idempotent ? "repeatable" : "once";
    const policy: Policy = {
      taskId,
      task: request,
      signal,
      creates,
      capMs: timeout || Infinity,
      single: true,
    };
    const response = await this.#caller.call(policy, ({ signal }) => {
      if (!timeout) return this.#tasks.submit(request, { signal });
      const left = Math.max(Math.ceil(deadline - performance.now()), 1);
      return this.#tasks.submit(
        { ...request, timeout: durationFromMs(left) },
        { signal, timeoutMs: left + ANSWER_MS > LONGEST_CALL_MS ? undefined : left + ANSWER_MS },
      );
    });
    if (response.failure) throw new TaskFailed(response.failure, taskId);
    const download =
      response.resultDownload &&
      (await this.#blobs.open(response.resultDownload, signal, this.#caller.closed));
    return new Result(response, download ?? response.result, parse);
  }

  /** Puts the payload into the task: as bytes, or as the reference to an upload. */
  async #attach(task: SubmitRequest | EnqueueTask, payload: Uint8Array | Blob, signal?: AbortSignal) {
    if (payload instanceof Blob && payload.size >= MIN_UPLOAD_BYTES) {
      const target = { function: task.function, taskId: task.taskId };
      try {
        task.payloadRef = await this.#caller.scoped(signal, (signal) =>
          this.#blobs.upload(payload, target, signal),
        );
        return;
      } catch (error) {
        const noStore = error instanceof NoVerdict && ["NO_BLOBS", "FEATURE_MISSING"].includes(error.reason);
        if (!noStore || payload.size > MAX_MESSAGE_BYTES) throw error;
      }
    }
    task.payload = payload instanceof Blob ? new Uint8Array(await payload.arrayBuffer()) : payload;
  }

  async #resultOf<T>(task: Task, { signal }: CallOptions, parse?: Parser<T>): Promise<Result<T>> {
    requireResult(task);
    const { taskId } = task;
    let source: Source = task.result;
    if (task.resultBlob && task.resultBlob.sizeBytes > task.result.length) {
      const { download } = await this.#caller.call({ taskId, signal, limitMs: Infinity }, (call) =>
        this.#blobs.service.prepareDownload({ taskId }, call),
      );
      source = await this.#blobs.open(download!, signal, this.#caller.closed);
    }
    const { attempt = 0, workerId = "" } = task.attempts.at(-1) ?? {};
    return new Result({ taskId, attempt, workerId }, source, parse);
  }

  async #info(method: "getTask" | "cancelTask" | "retryTask", id: string, options: CallOptions) {
    checkNames[method === "getTask" ? "read" : "call"](options);
    const { signal } = options;
    const request = { taskId: string("id", id), blobs: true };
    const { task } = await this.#caller.call<{ task?: Task }>(
      { taskId: id, signal, single: method === "retryTask" },
      (call) => this.#tasks[method](request, call),
    );
    return infoOf(task!);
  }
}

function waitOf(options: WaitOptions): number {
  return milliseconds("wait", options.wait) || Infinity;
}
