/// <reference lib="esnext.disposable" preserve="true" />

import { pause } from "../abort.js";
import type { Blobs } from "../blobs.js";
import { waitingFor } from "../call-waits.js";
import { quote, string } from "../check.js";
import { Content, type Data, type Returning, type TypedFunction } from "../content.js";
import { NoVerdict } from "../errors.js";
import { flag } from "../flag.js";
import {
  TaskView,
  type EnqueueTask,
  type RetriedDependents,
  type RetryPlan,
  type StreamTask,
  type Task,
} from "../gen/reparto/v1/task_pb.js";
import { marked } from "../json-string.js";
import type { Logger } from "../log.js";
import { schemaOf } from "../schema.js";
import { milliseconds, unlessPassed } from "../time.js";
import { answer, type AnswerOptions } from "./answer.js";
import { changeAll, failureReasons, type BulkResult, type FailureReasons } from "./bulk.js";
import type { CallStream } from "./call-stream.js";
import type { Caller } from "./caller.js";
import { changesOf, seqOf } from "./changes.js";
import { Contents, type Parser } from "./contents.js";
import { enqueueTask, parserOf, payloadOf, streamTask, submitRequest } from "./convert.js";
import { Enqueuer } from "./enqueuer.js";
import { explanationOf, type Explanation } from "./explanation.js";
import { chain, independent, mapJoin, type Step } from "./graphs.js";
import {
  detailsOf,
  infoOf,
  signalInfoOf,
  stepInfoOf,
  type Result,
  type TaskChange,
  type TaskDetails,
  type TaskInfo,
} from "./info.js";
import { listOf } from "./list.js";
import { checkNames } from "./names.js";
import type {
  ArrivalOptions,
  BulkOptions,
  RetryFromOptions,
  RetryTaskOptions,
  CallOptions,
  EnqueueOptions,
  Filter,
  GetOptions,
  GraphOptions,
  ListOptions,
  OutputOptions,
  RunOptions,
  StreamOptions,
  SubmitOptions,
  WaitOptions,
  WatchAllOptions,
} from "./options.js";
import { outcomesOf, type Outcome } from "./outcomes.js";
import type { OutputItem } from "./output-item.js";
import { outputOf } from "./output.js";
import {
  reschedule,
  rescheduleTasks,
  type RescheduleOptions,
  type RescheduleResult,
  type RescheduleTasksOptions,
} from "./reschedule.js";
import { planOf } from "./retry-plan.js";
import { send, type SendOptions, type SentSignal } from "./send.js";
import { tracedEnqueue, tracedSubmit } from "./spans.js";
import { streamOf } from "./stream-call.js";
import { SubmitCall } from "./submit-call.js";
import { Waiter } from "./waiter.js";

/** The options of `wait`, `waitAll` and `waitEach`. */
type TypedWait<Out> = WaitOptions & {
  /** The task's definition, which gives the result its type and checks it. */
  function?: Returning<Out>;
};

/** What differs between the clients for the HTTP port and the gRPC port. */
export interface Backend {
  caller: Caller;
  blobs: Blobs;
  /** The default timeout of `waitForArrival`. */
  arrivalMs?: number;
  stream?: { submit<T>(task: StreamTask, options: SubmitOptions, parse?: Parser<T>): Promise<Result<T>> };
}

/**
 * Runs tasks. Make one with `createClient` and share it: any number of calls may run at once.
 *
 * Calls reject with `TaskFailed` if the task failed, with `signal.reason` if their signal aborts,
 * with `TypeError` or `RangeError` for an invalid argument, and otherwise with `NoVerdict`.
 *
 * An unknown option is a `TypeError`, but one object may serve all calls about a task. A call ignores the options
 * of the others, and warns once if one may have been meant for it. Only `submit` refuses `delay`, `runAt`, `after`,
 * `manual` and `unique`, and `run` and `wait` refuse `timeout`.
 *
 * If a call other than `retry` or `submit` has no answer for 3 s, the client sends a copy, and takes the first
 * answer. By gRPC it first makes a health check of up to 3 s, and opens a new connection if that fails, to another
 * address if there is one. If the stream of `submit` is silent for a second, new tasks wait for a ping, or move to
 * a new stream after 3 to 6 s. So do `idempotent` ones in flight; the others end with `TaskFateUnknown` after
 * three heartbeats.
 */
export class Client {
  readonly #caller: Caller;
  readonly #contents: Contents;
  readonly #stream: Backend["stream"];
  readonly #submitCall: SubmitCall;
  readonly #enqueuer: Enqueuer;
  readonly #waiter: Waiter;
  readonly #arrivalMs: number;

  constructor({ caller, blobs, stream, arrivalMs = 30_000 }: Backend) {
    this.#arrivalMs = arrivalMs;
    this.#caller = caller;
    this.#contents = new Contents(caller, blobs);
    this.#stream = stream;
    this.#submitCall = new SubmitCall(caller, this.#contents);
    this.#enqueuer = new Enqueuer(caller, this.#contents);
    this.#waiter = new Waiter(caller);
  }

  /** @internal For the calls that are not methods, so that a page without them does not load them. */
  static callerOf(client: Client): Caller {
    if (client instanceof Client) return client.#caller;
    const isOfOtherCopy = typeof (client as Partial<Client> | undefined)?.enqueue === "function";
    const hint = isOfOtherCopy
      ? " of the same copy of the SDK; if bundles share it, mark the SDK as external"
      : "";
    throw new TypeError(`invalid client: pass the result of createClient${hint}`);
  }

  /**
   * Runs a task without storing it, and returns its result. This is the fastest way. An aborted
   * signal cancels the task. If the connection breaks after the task was sent, the call rejects with
   * `TaskFateUnknown` unless the task is `idempotent`.
   *
   * Payload and result have at most 3 MiB by default. If the payload is a Blob, both may use the blob store.
   */
  submit<Read = Data, Out = unknown, In = Read>(
    fn: string | TypedFunction<Read, Out, In, unknown>,
    input: NoInfer<In>,
    options: SubmitOptions = {},
  ): Promise<Result<Out>> {
    const result = waitingFor(typeof fn === "string" ? fn : fn?.name, () => this.#submit(fn, input, options));
    return typeof fn === "object" && schemaOf(fn?.output) ? result.then(Content.validate) : result;
  }

  #submit<Out>(fn: string | Returning<Out>, input: unknown, options: SubmitOptions): Promise<Result<Out>> {
    try {
      checkNames.submit(options, this.#logger);
      const payload = payloadOf(fn, input);
      const { tracing, beforeSend } = this.#caller.settings;
      const stream = this.#stream;
      if (stream && payload instanceof Uint8Array) {
        const task = streamTask(fn, payload, options);
        beforeSend?.(task);
        if (!tracing) return stream.submit(task, options, parserOf(fn));
        return tracedSubmit(tracing, task, () => stream.submit(task, options, parserOf(fn)));
      }
      const request = marked(submitRequest(fn, options), fn, payload);
      beforeSend?.(request);
      const send = () => this.#submitCall.submit(request, payload, options, parserOf(fn));
      return tracing ? tracedSubmit(tracing, request, send) : send();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Runs a task without storing it, and yields what its handler emits. The task is submitted when the loop begins.
   *
   * ```ts
   * const answer = client.stream("chat", prompt);
   * for await (const piece of answer) text += piece.text();
   * const result = await answer.result();
   * ```
   *
   * Each piece comes once and in order. The answer is whole only if the loop ends without an error: one of `submit`,
   * STREAM_BROKEN if the connection breaks after a piece. Leaving the
   * loop cancels the task, and so does an aborted signal. A slow loop slows only its handler.
   *
   * After its first piece, the task never starts again, even if it is `idempotent`. It throws at once for an `id`, a
   * Blob, or an option of stored tasks.
   */
  stream<Read = Data, Out = unknown, In = Read>(
    fn: string | TypedFunction<Read, Out, In, unknown>,
    input: NoInfer<In>,
    options: StreamOptions = {},
  ): CallStream<Out> {
    return streamOf(this.#caller, fn, input, options);
  }

  /**
   * Stores a task, and returns its ID once it is on disk. Concurrent calls share requests. After a
   * broken connection the client repeats the request, which never makes a second task. If no repeat
   * succeeds within `connectTimeout`, it rejects with `TaskFateUnknown`: call again with its `taskId`.
   */
  async enqueue<Read = Data, In = Read>(
    fn: string | TypedFunction<Read, unknown, In>,
    input: NoInfer<In>,
    options: EnqueueOptions = {},
  ): Promise<string> {
    checkNames.enqueue(options, this.#logger);
    const task = enqueueTask(fn, options, this.#logger);
    const payload = payloadOf(fn, input);
    marked(task, fn, payload);
    await this.#sending([{ task }], () => this.#enqueuer.one(task, payload, options.signal));
    return task.taskId;
  }

  /**
   * Stores any number of tasks, in their order and with up to 1,000 in a request. Returns their IDs. A task that
   * is refused does not affect the others: the call then rejects with `NotAllEnqueued`, which has each error.
   */
  async enqueueAll<Read = Data, In = Read>(
    tasks: Iterable<Step<Read, In>>,
    options: CallOptions = {},
  ): Promise<string[]> {
    checkNames.all(options);
    const all = independent(tasks, this.#logger);
    return this.#sending(all, () => this.#enqueuer.all(all, options.signal));
  }

  /**
   * Stores tasks that run one after another, and returns the ID of the last, to `wait` for. A step without an
   * input gets the result of the one before as its payload, so any worker can run it. A step with an input gets
   * that result in `task.inputs`. If a step does not succeed, the later ones are cancelled with DEPENDENCY_FAILED.
   *
   * It rejects like `enqueue`, for the first task that is refused. Those before it run.
   */
  async chain<Read = Data, In = Read>(
    steps: readonly [Step<Read, In>, ...Step<unknown>[]] | readonly Step[],
    options: GraphOptions = {},
  ): Promise<string> {
    checkNames.graph(options);
    const graph = chain(steps, options.id, this.#logger);
    return this.#sending(graph, () => this.#enqueuer.graph(graph, options.signal));
  }

  /**
   * Stores a task for each of up to 10,000 items, and one that waits for them. Returns the ID of that one, whose
   * handler gets the outcomes in the order of the items, as `task.inputs`. Without items, it runs at once. Its
   * `after` may have options, and further IDs, whose outcomes come last. It rejects like `chain`.
   *
   * ## Chain and join tasks
   *
   * This handler enqueues a task for each page of an upload, and their join:
   *
   * ```ts
   * import { defineFunction } from "@reparto/sdk";
   *
   * const ocr = defineFunction<string, { text: string }>("ocr");
   *
   * worker.task("split", (task, { client }) =>
   *   client.mapJoin(ocr, task.text().split(" "), "merge", { id: task.childId("book") }),
   * );
   * worker.task(ocr, (task) => ({ text: task.json().toUpperCase() }));
   * worker.task("merge", (task) => task.results(ocr).reduce((book, page) => book + page.text, ""));
   *
   * const book = (await client.run("split", "one two")).text();
   * console.log((await client.wait(book)).text()); // ONETWO
   * ```
   */
  async mapJoin<Read = Data, JoinRead = Data, In = Read, JoinIn = JoinRead>(
    each: Step<Read, In>,
    items: Iterable<NoInfer<In>>,
    join: Step<JoinRead, JoinIn>,
    options: GraphOptions = {},
  ): Promise<string> {
    checkNames.graph(options);
    const graph = mapJoin(each, items, join, options.id);
    return this.#sending(graph, () => this.#enqueuer.graph(graph, options.signal));
  }

  /**
   * Returns the result of an enqueued task once it has one. It goes on over lost networks and restarts
   * of the balancer until the signal aborts, which does not affect the task. `function` types the result.
   */
  async wait<Out = unknown>(id: string, options: TypedWait<Out> = {}): Promise<Result<Out>> {
    checkNames.wait(options, this.#logger);
    const awaited = { taskId: string("id", id), waitMs: waitOf(options) };
    const task = await waitingFor(options.function?.name, () => this.#waiter.wait(awaited, options.signal));
    return this.#contents.resultOf(task, options.signal, parserOf(options.function));
  }

  /** Like `wait` for any number of tasks. Returns the results in the order of the IDs, or the first error. */
  async waitAll<Out = unknown>(ids: readonly string[], options: TypedWait<Out> = {}): Promise<Result<Out>[]> {
    const results = new Map<string, Result<Out>>();
    for await (const { id, result, error } of this.waitEach(ids, options)) {
      if (error) throw error;
      results.set(id, result);
    }
    return ids.map((id) => results.get(id)!);
  }

  /** Like `waitAll`, but yields each outcome as it arrives, with its `result` or its `error`. */
  async *waitEach<Out = unknown>(
    ids: readonly string[],
    options: TypedWait<Out> = {},
  ): AsyncIterable<Outcome<Out>> {
    checkNames.wait(options, this.#logger);
    const { signal } = options;
    const waitMs = waitOf(options);
    const waits = {
      finished: (taskId: string, signal: AbortSignal) =>
        waitingFor(options.function?.name, () => this.#waiter.wait({ taskId, waitMs }, signal)),
      resultOf: (task: Task) => this.#contents.resultOf(task, signal, parserOf(options.function)),
      check: () => this.#caller.throwIfEnded(signal),
    };
    yield* outcomesOf(idsOf(ids), waits, signal);
  }

  /**
   * `enqueue` and `wait` in one call. It goes on over lost networks until the signal aborts, and never
   * makes a second task. Store the `id` first, and the same call continues after a reload of the page.
   */
  async run<Read = Data, Out = unknown, In = Read>(
    fn: string | TypedFunction<Read, Out, In, unknown>,
    input: NoInfer<In>,
    options: RunOptions = {},
  ): Promise<Result<Out>> {
    checkNames.run(options, this.#logger);
    const waitMs = waitOf(options);
    const task = enqueueTask(fn, options, this.#logger);
    const payload = payloadOf(fn, input);
    marked(task, fn, payload);
    const finished = await this.#sending([{ task }], async () => {
      await this.#enqueuer.storing.before(task, options.signal);
      await this.#contents.attach(task, payload, options.signal);
      const awaited = { taskId: task.taskId, task, waitMs };
      return waitingFor(task.function, () => this.#waiter.wait(awaited, options.signal));
    });
    return this.#contents.resultOf(finished, options.signal, parserOf(fn));
  }

  /**
   * Yields what the handlers of an enqueued task send while they run: data, log lines and progress. It begins
   * with the items that are kept, and ends when the task has finished in any way: `wait` then returns or throws
   * the outcome. It goes on over lost networks, and no item comes twice. Leaving the loop does not affect the task.
   *
   * ```ts
   * for await (const item of client.output(id)) {
   *   if (item.restarted) text = "";
   *   if (item.kind === "data") text += item.text();
   * }
   * ```
   */
  output(id: string, options: OutputOptions = {}): AsyncIterable<OutputItem> {
    return outputOf(this.#caller, id, options);
  }

  /** Returns an enqueued task with its attempts and its progress, or rejects with TASK_NOT_FOUND. */
  async get(id: string, options: GetOptions = {}): Promise<TaskDetails> {
    checkNames.get(options, this.#logger);
    const { signal } = options;
    const [payload, steps] = [flag("payload", options.payload), flag("steps", options.steps)];
    const view = payload ? TaskView.FULL : undefined;
    const request = { taskId: string("id", id), blobs: true, view, steps };
    const { task } = await this.#caller.call({ taskId: id, signal }, (call) =>
      this.#caller.tasks.getTask(request, call),
    );
    const details = detailsOf(task!);
    if (steps) details.steps = task!.steps.map(stepInfoOf);
    if (steps && task!.signals.length > 0) details.signals = task!.signals.map(signalInfoOf);
    if (payload) details.payload = await this.#contents.payloadOf(task!, signal);
    return details;
  }

  /**
   * Like `get`, for a task that may still be on its way, as from the outbox. After it, all calls find the task.
   * It rejects with TASK_NOT_FOUND after the `timeout`; the task may still arrive later.
   */
  async waitForArrival(id: string, options: ArrivalOptions = {}): Promise<TaskDetails> {
    checkNames.arrival(options);
    const { signal, timeout = this.#arrivalMs } = options;
    const limit = milliseconds("timeout", unlessPassed(timeout));
    for (const began = performance.now(); ;) {
      try {
        return await this.get(id, { signal });
      } catch (error) {
        const waited = performance.now() - began;
        if (!(error instanceof NoVerdict && error.reason === "TASK_NOT_FOUND") || waited >= limit)
          throw error;
        await pause(Math.min(10 + waited / 4, 1000, limit - waited), signal, this.#caller.closed);
      }
    }
  }

  /** Says why an enqueued task is in its state: for example, why it waits. */
  async explain(id: string, options: CallOptions = {}): Promise<Explanation> {
    checkNames.call(options, this.#logger);
    const request = { taskId: string("id", id) };
    const policy = { taskId: id, signal: options.signal };
    return explanationOf(
      await this.#caller.call(policy, (call) => this.#caller.tasks.explainTask(request, call)),
    );
  }

  /**
   * Gives a `manual` task its outcome. The first answer wins: a repeat of it succeeds, and another rejects with
   * TASK_FINISHED. It rejects with TASK_WAITING while the task waits for other tasks or for its time.
   *
   * ```ts
   * await client.answer(id, "yes");
   * await client.answer(other, "too expensive", { fail: "REJECTED" });
   * ```
   */
  answer<Out = Data, Returned = Out>(
    id: string,
    value: NoInfer<Returned>,
    options: AnswerOptions<Out, Returned> = {},
  ): Promise<TaskInfo> {
    return answer(this.#caller, id, value, options);
  }

  /**
   * Puts a signal into the inbox of an enqueued task, and resolves once it is on disk. The handler takes it with
   * `receive`, and need not wait for it yet. After a broken connection the client repeats the request, which never
   * makes a second signal. It rejects with TASK_NOT_FOUND, TASK_FINISHED, INBOX_CLOSED or INBOX_FULL.
   *
   * ```ts
   * await client.send("chat-7", "message", "Where is my parcel?");
   * await client.send("order-9", "address", json(address), { id: requestId });
   * ```
   */
  send(id: string, name: string, value?: Data, options: SendOptions = {}): Promise<SentSignal> {
    return send(this.#caller, { taskId: id, name, value }, options);
  }

  /** Cancels an enqueued task. A finished task is returned unchanged. */
  cancel(id: string, options: CallOptions = {}): Promise<TaskInfo> {
    return this.#change("cancelTask", id, options);
  }

  /** Queues a failed, cancelled or expired task again. For any other it rejects with TASK_NOT_FINISHED. */
  async retry(id: string, options: RetryTaskOptions & RetryFromOptions = {}): Promise<TaskInfo> {
    const own = [
      options?.includeDependents,
      options?.fromName,
      options?.repeatFailed,
      options?.repeat,
      options?.dropSignal,
      options?.dryRun,
    ];
    if (own.every((option) => option === undefined)) return this.#change("retryTask", id, options);
    const { includeDependents, fromName, repeatFailed, repeat = [], dropSignal, dryRun, ...rest } = options;
    if (!Array.isArray(repeat) || repeat.length > 100 || repeat.includes(""))
      throw new TypeError("invalid repeat: pass an array with the names of at most 100 steps");
    if (fromName === "") throw new TypeError('invalid fromName "": pass the name of a step, or leave it out');
    if (dropSignal && !fromName)
      throw new TypeError("dropSignal needs fromName: pass the name of the receive");
    return this.#change("retryTask", id, rest, {
      dryRun: flag("dryRun", dryRun),
      dropSignal: flag("dropSignal", dropSignal),
      includeDependents: flag("includeDependents", includeDependents),
      fromName: string("fromName", fromName ?? ""),
      repeatFailed: flag("repeatFailed", repeatFailed),
      repeatSteps: repeat.map((name: string) => string("repeat", name)),
    });
  }

  /** Ends the delay or the backoff of a task; see `reschedule`. A queued task stays as it is. */
  async runNow(id: string, options: CallOptions = {}): Promise<TaskInfo> {
    checkNames.whole(options);
    return reschedule(this.#caller, id, { signal: options.signal, delay: 0 });
  }

  /**
   * Moves a task that waits only for its time: for the end of a delay, a debounce, a backoff or a snooze.
   *
   * It rejects with TASK_NOT_SCHEDULED for a task in another state, with TASK_WAITING for one that sleeps in its
   * handler or waits for other tasks or an answer, and with TASK_EXPIRES_FIRST if it needs a new `timeToLive`.
   */
  reschedule(id: string, options: RescheduleOptions): Promise<TaskInfo> {
    return reschedule(this.#caller, id, options);
  }

  /**
   * Deletes a finished task before its retention has passed. For any other it rejects with TASK_NOT_FINISHED.
   * TASK_NOT_FOUND may also mean that the call succeeded, but its first answer was lost.
   */
  async delete(id: string, options: CallOptions = {}): Promise<void> {
    checkNames.call(options, this.#logger);
    const request = { taskId: string("id", id) };
    await this.#caller.call({ taskId: id, signal: options.signal, single: true }, (call) =>
      this.#caller.tasks.deleteTask(request, call),
    );
  }

  /**
   * Cancels all unfinished tasks that the filter selects, which must not be empty. Like `retryTasks` and
   * `deleteTasks`, it handles 10,000 at a time: after an error, call it again for the rest.
   */
  cancelTasks(filter: Filter, options: BulkOptions = {}): Promise<BulkResult> {
    return changeAll(this.#caller, "cancelTasks", filter, options);
  }

  /** Queues all failed, cancelled and expired tasks again that the filter selects. */
  async retryTasks(filter: Filter, options: BulkOptions & RetryTaskOptions = {}): Promise<BulkResult> {
    if (options?.includeDependents === undefined)
      return changeAll(this.#caller, "retryTasks", filter, options);
    const { includeDependents, ...rest } = options;
    return changeAll(this.#caller, "retryTasks", filter, rest, flag("includeDependents", includeDependents));
  }

  /**
   * Gives a new time to all scheduled tasks that the filter selects.
   *
   * ```ts
   * await client.rescheduleTasks({ function: "mail.send" }, { delay: 0, retriesOnly: true });
   * ```
   */
  rescheduleTasks(filter: Filter, options: RescheduleTasksOptions): Promise<RescheduleResult> {
    return rescheduleTasks(this.#caller, filter, options);
  }

  /** Deletes all finished tasks that the filter selects. */
  deleteTasks(filter: Filter, options: BulkOptions = {}): Promise<BulkResult> {
    return changeAll(this.#caller, "deleteTasks", filter, options);
  }

  /** Counts the failed tasks that the filter selects, by function, reason and type of error. */
  failureReasons(filter: Filter = {}, options: CallOptions = {}): Promise<FailureReasons> {
    return failureReasons(this.#caller, filter, options);
  }

  /** Yields enqueued tasks, by default by descending ID. It fetches pages as needed. */
  async *list(options: ListOptions = {}): AsyncIterable<TaskInfo> {
    checkNames.list(options, this.#logger);
    yield* listOf(this.#caller, options);
  }

  /**
   * Yields the states of up to 1,000 enqueued tasks, then their changes, until all have finished. It goes
   * on over lost networks. It may repeat or skip a state, but never misses a final one.
   */
  async *watch(ids: readonly string[], options: CallOptions = {}): AsyncIterable<TaskInfo> {
    checkNames.call(options, this.#logger);
    const taskIds = idsOf(ids);
    if (taskIds.length === 0) return;
    for await (const { task } of changesOf(this.#caller, { taskIds }, options.signal)) yield infoOf(task);
  }

  /** Like `watch` for all tasks that `list` has, also later ones. It goes on until you leave the loop. */
  async *watchAll(options: WatchAllOptions = {}): AsyncIterable<TaskChange> {
    checkNames.watchAll(options);
    const watched = { all: true, afterSeq: seqOf(options.after) } as const;
    for await (const { task, seq } of changesOf(this.#caller, watched, options.signal))
      yield { ...infoOf(task), position: `${seq}` };
  }

  /**
   * Rejects all open and later calls with CLIENT_CLOSED, and cancels submitted tasks. Enqueued tasks
   * continue. An idle client does not keep Node alive, so a script need not call it.
   */
  close(): void {
    this.#caller.close();
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  get #logger(): Logger {
    return this.#caller.settings.logger;
  }

  #sending<T>(tasks: readonly { task: EnqueueTask }[], send: () => Promise<T>): Promise<T> {
    const { beforeSend, tracing } = this.#caller.settings;
    if (beforeSend) for (const { task } of tasks) beforeSend(task);
    return tracedEnqueue(tracing, tasks, send);
  }

  async #change(
    method: "cancelTask" | "retryTask",
    id: string,
    options: CallOptions,
    {
      includeDependents = false,
      fromName = "",
      repeatFailed = false,
      repeatSteps = [] as string[],
      dropSignal = false,
      dryRun = false,
    } = {},
  ) {
    checkNames[method === "retryTask" ? "retry" : "call"](options, this.#logger);
    const request = {
      taskId: string("id", id),
      includeDependents,
      fromName,
      repeatFailed,
      repeatSteps,
      dropSignal,
    };
    const { task, dependents, plan, ...lists } = await this.#caller.call<Changed>(
      { taskId: id, signal: options.signal, single: method === "retryTask" },
      async (call) => {
        if (!dryRun) return this.#caller.tasks[method](request, call);
        return (await this.#caller.tasks.repairTask({ retry: request, dryRun }, call)).retry!;
      },
    );
    const info = infoOf(task!);
    for (const name of RETRY_LISTS) if (lists[name]?.length) info[name] = lists[name];
    if (plan) info.plan = planOf(plan);
    if (!dependents) return info;
    const { retried, left, incomplete, continueTaskIds: continueIds } = dependents;
    return {
      ...info,
      dependents: { retried: Number(retried), left: Number(left), incomplete, continueIds },
    };
  }
}

const RETRY_LISTS = ["maybeUndone", "newKeys", "keptChildren", "retriedAncestors"] as const;

/** The answer to a cancellation or a retry. */
interface Changed extends Pick<TaskInfo, (typeof RETRY_LISTS)[number]> {
  task?: Task;
  dependents?: RetriedDependents;
  plan?: RetryPlan;
}

function idsOf(ids: readonly string[]): string[] {
  if (Array.isArray(ids)) return ids.map((id: string) => string("id", id));
  throw new TypeError(`invalid ids ${quote(ids)}: pass an array`);
}

function waitOf(options: WaitOptions): number {
  return milliseconds("wait", options.wait) || Infinity;
}
