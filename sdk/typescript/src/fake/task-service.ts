// The balancer's calls about tasks, as the fake answers them.

import { create } from "@bufbuild/protobuf";
import { durationFromMs, type Duration } from "@bufbuild/protobuf/wkt";
import { Code, type ServiceImpl } from "@connectrpc/connect";
import { onAbort } from "../abort.js";
import { quote } from "../check.js";
import { nameOfState } from "../client/info.js";
import {
  EnqueueTaskSchema,
  TaskState,
  type CancelTasksRequest,
  type RetryTaskRequest,
  type EnqueueTask,
  type SubmitRequest,
  type TaskService,
} from "../gen/reparto/v1/task_pb.js";
import { newId } from "../ids.js";
import type { Logger } from "../log.js";
import { isNeeded, isSpared } from "./clean-ups.js";
import { changedAfterCount, checkFilter, timeOfCount } from "./counts.js";
import { defaultLimit, msOf, type Entry } from "./entry.js";
import type { Handlers } from "./handlers.js";
import type { Ledger } from "./ledger.js";
import { checkRetry, endedAncestors, rewind } from "./notes.js";
import { Pipe } from "./pipe.js";
import { detailed, failureReasonsOf, listed, requested, select } from "./queries.js";
import { checkTask, checkTimes, frameErrorOf, invalid, refusal } from "./refusals.js";
import { rescheduleTask, rescheduleTasks } from "./reschedule.js";
import { Plan } from "./retry-plan.js";
import { changed, HEARTBEAT_MS, readOutput, watchTasks } from "./streams.js";

const SUBMIT_MS = 300_000;
const LONGEST_SUBMIT_MS = 86_400_000;

export class TaskCalls {
  /** The functions whose missing handler was logged. */
  readonly #warned = new Set<string>();

  constructor(
    private readonly ledger: Ledger,
    private readonly handlers: Handlers,
    private readonly logger: Logger,
  ) {}

  service(): Partial<ServiceImpl<typeof TaskService>> {
    const { ledger } = this;
    return {
      submit: (request, { signal }) => this.#submit(request, signal),
      streamCall: (request, { signal }) => this.#streamCall(request, signal),
      enqueue: ({ tasks }) => ({ results: tasks.map((task) => this.#enqueued(task)) }),
      runTask: ({ task, wait }, { signal }) => this.#wait(this.#enqueue(task!), wait, signal),
      waitTask: ({ taskId, timeout }, { signal }) => this.#wait(ledger.get(taskId), timeout, signal),
      watchTasks: (request, { signal }) => watchTasks(ledger, request, signal),
      readOutput: (request, { signal }) => readOutput(ledger.get(request.taskId), request, signal),
      getTask: (request) => ({ task: requested(ledger.get(request.taskId), request) }),
      answerTask: ({ taskId, result, resultJsonString, failure }) => {
        if (result.length > this.handlers.limits.payload)
          throw invalid("RESULT_TOO_LARGE", `the answer of ${result.length} bytes exceeds maxPayload`);
        const entry = ledger.get(taskId);
        ledger.answer(entry, { result, resultJsonString, failure });
        return { task: detailed(entry) };
      },
      sendSignal: (request) => this.handlers.runs.send(request),
      explainTask: ({ taskId }) => this.#explain(ledger.get(taskId)),
      listTasks: ({ filter, order, previews }) => ({
        tasks: select(ledger, filter, order).map((entry) => listed(entry, previews)),
      }),
      listFailureReasons: ({ filter }) => ({ reasons: failureReasonsOf(ledger, filter) }),
      cancelTask: ({ taskId }) => this.#change(taskId, "cancel"),
      retryTask: (request) => this.#retry(request),
      repairTask: (request) => ({ retry: this.#retry(request.retry!, request) }),
      deleteTask: ({ taskId }) => (this.#change(taskId, "delete", ({ finished }) => finished), {}),
      cancelTasks: (request) => this.#removeAll(request, "cancel", ({ finished }) => !finished),
      retryTasks: (request) => this.#retryAll(request),
      rescheduleTask: (request) => rescheduleTask(ledger, request),
      rescheduleTasks: (request) => rescheduleTasks(ledger, request),
      deleteTasks: (request) => this.#deleteAll(request),
    };
  }

  #enqueue(task: EnqueueTask): Entry {
    checkTask(task, this.handlers.limits.payload);
    checkTimes(task, this.ledger.now);
    return this.ledger.enqueue(task);
  }

  #enqueued(task: EnqueueTask) {
    const { taskId } = task;
    try {
      const existed = this.ledger.entries.has(taskId);
      return { taskId, existed, state: this.#enqueue(task).task.state };
    } catch (error) {
      return { taskId, error: frameErrorOf(error) };
    }
  }

  async #submit(request: SubmitRequest, signal: AbortSignal) {
    return this.#outcome(this.#admit(request), signal);
  }

  async *#streamCall(request: SubmitRequest, signal: AbortSignal) {
    const entry = this.#admit({ ...request, taskId: newId() });
    const pipe = (entry.pipe = new Pipe());
    const outcome = this.#outcome(entry, signal);
    outcome.catch(() => {}); // it is awaited after the last piece
    onAbort(signal, () => {
      this.ledger.cancel(entry);
      pipe.take();
    });
    for (let pieces; (pieces = pipe.take()).length > 0 || !entry.finished;) {
      if (pieces.length === 0) await changed(entry.listeners, HEARTBEAT_MS, signal);
      yield { pieces: pieces.map((value) => ({ content: { case: "data" as const, value } })) };
    }
    yield { outcome: await outcome };
  }

  #admit(request: SubmitRequest): Entry {
    const { taskId, function: name, payload, metadata, key, priority, maxAttempts, attemptTimeout } = request;
    const usual = Math.min(defaultLimit(SUBMIT_MS, request.attemptTimeout), LONGEST_SUBMIT_MS);
    const timeToLive = durationFromMs(msOf(request.timeout) || usual);
    const fields = { taskId, function: name, payload, metadata, key, priority, maxAttempts, attemptTimeout };
    const spec = create(EnqueueTaskSchema, { ...fields, timeToLive });
    checkTask(spec, this.handlers.limits.payload);
    if (msOf(timeToLive) > LONGEST_SUBMIT_MS)
      throw invalid("TIMEOUT", "invalid timeout: pass at most 24 hours");
    if (request.failFast && !this.handlers.workerFor(name))
      throw refusal(Code.Unavailable, "NO_WORKER", `no handler offers ${quote(name)}`);
    return this.ledger.submit(spec);
  }

  /** Waits for a submitted task, and cancels it if its caller leaves. */
  async #outcome(entry: Entry, signal: AbortSignal) {
    while (!entry.finished && !signal.aborted) await this.#wait(entry, durationFromMs(1000), signal);
    this.ledger.cancel(entry);
    const { taskId, state, result, failure, attempts } = entry.task;
    if (state === TaskState.EXPIRED)
      throw refusal(Code.DeadlineExceeded, "TASK_EXPIRED", "the task has expired");
    if (state === TaskState.CANCELLED)
      throw refusal(Code.Canceled, "TASK_CANCELLED", "the task was cancelled");
    return { taskId, result, failure, attempt: attempts.length, workerId: attempts.at(-1)?.workerId };
  }

  async #wait(entry: Entry, timeout: Duration | undefined, signal: AbortSignal) {
    if (!entry.finished) await changed(entry.listeners, msOf(timeout), signal, () => entry.finished);
    const { function: name, manual } = entry.task;
    const served = manual || this.handlers.workerFor(name);
    if (!entry.finished && !signal.aborted && !served && !this.#warned.has(name)) {
      this.#warned.add(name);
      this.logger.warn(
        `a call waits for ${quote(name)}, which has no handler in the fake: add one with task()`,
      );
    }
    return { task: detailed(entry), done: entry.finished };
  }

  #explain(entry: Entry) {
    const {
      taskId,
      function: name,
      state,
      runAt,
      waiting,
      cause,
      attempts,
      runningStep,
      awaitedSignals,
    } = detailed(entry);
    const workers = !entry.finished && this.handlers.workerFor(name) ? 1 : 0;
    const why = waiting
      ? ": it waits for other tasks"
      : state === TaskState.QUEUED && !workers
        ? `: ${name} has no handler`
        : entry.spec.manual && !entry.finished
          ? ": it waits for an answer"
          : awaitedSignals.length > 0
            ? ": it waits for a signal"
            : "";
    const running = state === TaskState.RUNNING && {
      workerId: attempts.at(-1)!.workerId,
      attempt: attempts.length,
    };
    const explanation = `The task is ${nameOfState(state)}${why}.`;
    return {
      taskId,
      state,
      explanation,
      workers,
      waiting,
      cause,
      runningStep,
      ...running,
      ...(state === TaskState.SCHEDULED && { runAt }),
    };
  }

  #change(
    id: string,
    action: "cancel" | "retry" | "delete",
    applies: (entry: Entry) => boolean = () => true,
  ) {
    const entry = this.ledger.get(id);
    const problem = `can't ${action} the task ${quote(id)}: it is ${nameOfState(entry.task.state)}`;
    if (!applies(entry)) throw refusal(Code.FailedPrecondition, "TASK_NOT_FINISHED", problem);
    this.ledger[action](entry);
    return { task: detailed(entry) };
  }

  #retry(request: RetryTaskRequest, { dryRun = false } = {}) {
    const entry = this.ledger.get(request.taskId);
    const repairs = request.fromName || request.repeatFailed || request.repeatSteps.length > 0;
    const ancestors = repairs && entry.retryable ? endedAncestors(entry) : [];
    const plan = new Plan(entry, request);
    if (entry.retryable) checkRetry(entry, request);
    if (entry.retryable && !dryRun) rewind(entry, request, plan);
    const { maybeUndone, newKeys, keptChildren } = plan.effects;
    const top = ancestors.at(-1) ?? entry;
    const dependents = dependentsLeft(withDependencies([top]));
    if (!dryRun || !top.retryable) this.#change(top.task.taskId, "retry", ({ retryable }) => retryable);
    const task = { ...detailed(entry), failedSteps: [...entry.failedSteps.values()] };
    const retriedAncestors = ancestors.map((each) => each.task.taskId);
    const hasPlan = dryRun || task.hasSaves || repairs;
    return {
      task,
      dependents,
      plan: hasPlan ? plan.effects : undefined,
      maybeUndone,
      newKeys,
      keptChildren,
      retriedAncestors,
    };
  }

  #retryAll(request: Pick<CancelTasksRequest, "filter" | "dryRun">) {
    const selected = request.filter
      ? select(this.ledger, request.filter).filter(({ retryable }) => retryable)
      : [];
    const isLate = (entry: Entry) => changedAfterCount(request.filter, entry);
    const uncounted = new Set(selected.filter((entry) => [...withDependencies([entry])].some(isLate)));
    const mayRetry = ({ retryable, task, cleanUps }: Entry) =>
      retryable && cleanUps.length === 0 && (!task.parentId || task.detached);
    const applies = (entry: Entry) => mayRetry(entry) && !uncounted.has(entry);
    const again = withDependencies(selected.filter(applies));
    const dependents = dependentsLeft(again);
    const { matched, countedAt } = this.#changeAll(request, "retry", applies);
    return {
      matched,
      countedAt,
      changed: request.dryRun ? 0n : matched, // some of them as dependencies of others
      dependents,
      dependencies: BigInt(again.size) - matched,
      refused: BigInt(selected.length) - matched,
    };
  }

  #deleteAll(request: Pick<CancelTasksRequest, "filter" | "dryRun">) {
    const needed = new Set(select(this.ledger, request.filter).filter(isNeeded));
    const counts = this.#removeAll(request, "delete", (entry) => entry.finished && !needed.has(entry));
    return { ...counts, needed: BigInt(needed.size) };
  }

  #removeAll(
    request: Pick<CancelTasksRequest, "filter" | "dryRun">,
    action: "cancel" | "delete",
    applies: (entry: Entry) => boolean,
  ) {
    const selected = select(this.ledger, request.filter).filter(applies);
    const spared = new Set(selected.filter((entry) => isSpared(entry, request.filter)));
    const counts = this.#changeAll(request, action, (entry) => applies(entry) && !spared.has(entry));
    return { ...counts, cleanUps: BigInt(spared.size) };
  }

  #changeAll(
    { filter, dryRun }: Pick<CancelTasksRequest, "filter" | "dryRun">,
    action: "cancel" | "retry" | "delete",
    applies: (entry: Entry) => boolean,
  ) {
    checkFilter(filter);
    const selected = select(this.ledger, filter).filter(applies);
    let count = 0n;
    for (const entry of dryRun ? [] : selected) {
      if (!applies(entry)) continue;
      this.ledger[action](entry);
      count++;
    }
    const countedAt = dryRun ? timeOfCount(this.ledger, filter) : undefined;
    return { matched: BigInt(selected.length), changed: count, countedAt };
  }
}

/** Returns the tasks, and the dependencies that their retry includes. */
function withDependencies(entries: Entry[]): Set<Entry> {
  const again = new Set(entries);
  for (const { task, dependencies } of again)
    if (task.cause) for (const dependency of dependencies) if (dependency.retryable) again.add(dependency);
  return again;
}

/** Counts the other tasks that are cancelled because of the retried ones. */
function dependentsLeft(retried: Set<Entry>) {
  const reached = new Set(retried);
  const roots = new Set<string>();
  for (const entry of reached)
    for (const dependent of entry.dependents) {
      if (!dependent.task.cause || reached.has(dependent)) continue;
      reached.add(dependent);
      if (retried.has(entry)) roots.add(entry.task.taskId);
    }
  const left = BigInt(reached.size - retried.size);
  return left ? { left, continueTaskIds: [...roots] } : undefined;
}
