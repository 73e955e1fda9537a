// The states of the fake's tasks.

import { create } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { quote } from "../check.js";
import { EMPTY } from "../content.js";
import {
  AttemptSchema,
  CauseSchema,
  FailureSchema,
  NoRetry,
  TaskState,
  type EnqueueTask,
  type Failure,
} from "../gen/reparto/v1/task_pb.js";
import type { Suspend } from "../gen/reparto/v1/worker_pb.js";
import { withoutRetentionMark } from "../retention-mark.js";
import { isSnooze } from "../worker/failure.js";
import type { Outcome } from "../worker/job.js";
import { backoffStep, DEFAULT_LIFE_MS, Entry, msOf } from "./entry.js";
import { invalid, refusal } from "./refusals.js";
import { extendLife } from "./time-to-live.js";

const LONGEST_TIMER_MS = 2 ** 31 - 1;

function uniqueKeyOf({ function: name, key, unique }: EnqueueTask): string {
  return [name, key, unique].join("\n");
}

export class Ledger {
  /** The stored tasks. */
  readonly entries = new Map<string, Entry>();
  /** Are called after each change of any task. */
  readonly listeners = new Set<(entry: Entry) => void>();
  /** The position of the last change. */
  seq = 1n;
  /** How far the fake's clock is ahead of the real one. */
  ahead = 0;
  #moment = 0;
  /** The latest task of each unique value. */
  readonly #uniqueTasks = new Map<string, Entry>();

  /** `onAdded` gets each new task before it can run. */
  constructor(
    private readonly onAdded: (entry: Entry) => void,
    private readonly maxPayload: number,
  ) {}

  get now(): number {
    return Date.now() + this.ahead;
  }

  /** Returns an `endUs` for now, or for a later time. Events get rising ones also within a millisecond. */
  moment(atMs = 0): bigint {
    this.#moment = Math.max(this.#moment, 1000 * this.now) + 1;
    return BigInt(Math.max(this.#moment, 1000 * atMs));
  }

  get(id: string): Entry {
    const entry = this.entries.get(id);
    if (entry) return entry;
    throw refusal(Code.NotFound, "TASK_NOT_FOUND", `there is no task ${quote(id)}`);
  }

  /** Returns the ID of the task for which a new one would be dropped as a duplicate. */
  originalOf(spec: EnqueueTask): string | undefined {
    const entry = this.#uniqueTasks.get(uniqueKeyOf(spec));
    if (!entry?.task.unique || entry.finished) return undefined;
    const { taskId, uniqueUntilStart, attempts } = entry.task;
    return uniqueUntilStart && attempts.length > 0 ? undefined : taskId;
  }

  /** Stores a task, or returns the one that it joins. */
  enqueue(sent: EnqueueTask): Entry {
    const spec = withoutRetentionMark(sent);
    const existing = this.entries.get(spec.taskId);
    if (existing?.hasContent(spec)) return existing;
    if (existing)
      throw refusal(
        Code.AlreadyExists,
        "TASK_ID_CONFLICT",
        `the task ${quote(spec.taskId)} has other content`,
      );
    if (spec.unique && spec.after)
      throw invalid("UNIQUE", "a task with after, or a clean-up, can't be unique");
    const original = this.originalOf(spec);
    if (original) {
      const message = `task ${original} holds the same unique value`;
      throw refusal(Code.AlreadyExists, "KEY_IN_USE", message, { first_task_id: original });
    }
    const missing = spec.after?.taskIds.find((id) => !this.entries.has(id));
    if (missing !== undefined)
      throw refusal(
        Code.FailedPrecondition,
        "DEPENDENCY_NOT_FOUND",
        `there is no dependency ${quote(missing)}`,
      );
    const entry = new Entry(spec, spec.after?.taskIds.map((id) => this.get(id)) ?? [], false, this.now);
    this.entries.set(spec.taskId, entry);
    if (spec.unique) this.#uniqueTasks.set(uniqueKeyOf(spec), entry);
    for (const dependency of entry.dependencies) dependency.dependents.push(entry);
    return this.#add(entry);
  }

  /** Adds a task that is not stored. */
  submit(spec: EnqueueTask): Entry {
    return this.#add(new Entry(spec, [], true, this.now));
  }

  beginAttempt(entry: Entry): void {
    const { task } = entry;
    const attempt = task.attempts.length + 1;
    task.attempts.push(
      create(AttemptSchema, { attempt, workerId: "fake", startTime: timestampFromMs(this.now) }),
    );
    Object.assign(task, { attempt, startTime: timestampFromMs(this.now), progress: undefined });
    this.#set(entry, TaskState.RUNNING);
  }

  /** A further attempt follows at once: a test should not wait for a backoff. Only a snooze waits. */
  endAttempt(entry: Entry, { result = EMPTY, resultJsonString = false, failure }: Outcome): void {
    const { task } = entry;
    if (!failure) {
      task.result = Uint8Array.from(result);
      task.resultJsonString = resultJsonString;
      return this.#finish(entry, TaskState.SUCCEEDED);
    }
    const snoozed = isSnooze(failure);
    const dueAt = this.now + (Number(failure.retryAfterMs) || msOf(entry.spec.backoff?.initial));
    if (snoozed) failure = { ...failure, reason: "SNOOZED" };
    else task.failedAttempts++;
    Object.assign(task.attempts.at(-1)!, { endTime: timestampFromMs(this.now), failure });
    const wanted = failure.retry && task.failedAttempts < task.maxAttempts && !entry.pipe?.hasBegun;
    if (wanted && dueAt - this.now >= DEFAULT_LIFE_MS) extendLife(entry, dueAt);
    if (wanted && dueAt < timestampMs(task.expireTime!)) {
      if (snoozed) task.runAt = timestampFromMs(dueAt);
      return this.#set(entry, snoozed ? TaskState.SCHEDULED : TaskState.QUEUED);
    }
    if (wanted) task.noRetry = NoRetry.TIME_TO_LIVE;
    else task.noRetry = failure.retry ? NoRetry.ATTEMPTS_USED : NoRetry.NOT_REQUESTED;
    this.#finish(entry, TaskState.FAILED, { ...failure, stack: "" });
  }

  /** Ends an attempt whose handler must run again, which counts as no failure. */
  giveBack(entry: Entry, failure: Failure): void {
    Object.assign(entry.task.attempts.at(-1)!, { endTime: timestampFromMs(this.now), failure });
    this.#set(entry, TaskState.QUEUED);
  }

  /** Ends an attempt whose handler waits. The task continues at `resume`, or at the time `until`. */
  suspend(entry: Entry, waits: Suspend[], until: number): void {
    const failure = failureOf("SUSPENDED", "the handler waits");
    const backoff = waits.find(backoffStep);
    if (backoff) {
      const { errorType, errorMessage: message } = backoff;
      Object.assign(failure, { step: backoffStep(backoff), errorType, message });
    }
    Object.assign(entry.task.attempts.at(-1)!, { endTime: timestampFromMs(this.now), failure });
    entry.task.runAt = until < Infinity ? timestampFromMs(until) : undefined;
    entry.waits = waits;
    this.#set(entry, TaskState.SCHEDULED);
  }

  resume(entry: Entry): void {
    entry.task.runAt = undefined;
    this.#set(entry, TaskState.QUEUED);
  }

  answer(entry: Entry, { result = EMPTY, resultJsonString, failure }: Outcome): void {
    const { task } = entry;
    const refuse = (reason: string, why: string) =>
      refusal(Code.FailedPrecondition, reason, `can't answer the task ${quote(task.taskId)}: ${why}`);
    if (!task.manual) throw refuse("TASK_NOT_MANUAL", "it is not manual");
    if (entry.finished) {
      const sameFailure =
        failure?.reason === task.failure?.reason && failure?.message === task.failure?.message;
      if (sameFailure && Buffer.compare(result, task.result) === 0) return;
      throw refuse("TASK_FINISHED", "it has another outcome");
    }
    if (this.#isEarly(entry)) throw refuse("TASK_WAITING", "it waits for other tasks, or for its time");
    task.attempts.push(
      create(AttemptSchema, { attempt: ++task.attempt, startTime: timestampFromMs(this.now) }),
    );
    this.endAttempt(entry, { result, resultJsonString, failure });
  }

  cancel(entry: Entry, reason = "TASK_CANCELLED"): void {
    if (entry.finished) return;
    entry.interrupt(entry.live ? "CLIENT_GONE" : "CANCELLED");
    const parent = `its parent ${entry.parent?.task.taskId}`;
    const messages: Record<string, string> = {
      PARENT_FINISHED: `${parent} has ended`,
      PARENT_SUCCEEDED: `${parent} has succeeded or begun again: nothing is undone`,
    };
    this.#finish(entry, TaskState.CANCELLED, failureOf(reason, messages[reason] ?? "the task was cancelled"));
  }

  expire(entry: Entry): void {
    entry.interrupt("DEADLINE");
    this.#finish(entry, TaskState.EXPIRED, failureOf("TASK_EXPIRED", "the task's time to live has passed"));
  }

  /** Also retries the dependencies that caused its end, the children that failed after its last step, and theirs. */
  retry(entry: Entry): void {
    const again = new Set([entry]);
    for (const { task, dependencies, children, savedAt } of again) {
      if (task.cause) for (const dependency of dependencies) if (dependency.retryable) again.add(dependency);
      for (const child of children.values()) {
        const mayContinue = child.retryable && child.cleanUps.length === 0;
        if (mayContinue && child.seq > savedAt) again.add(child);
      }
    }
    for (const { task, spec } of again) {
      const expireTime = timestampFromMs(this.now + (msOf(spec.timeToLive) || DEFAULT_LIFE_MS));
      Object.assign(task, {
        state: TaskState.SCHEDULED,
        expireTime,
        failedAttempts: 0,
        noRetry: 0,
        callbackTaskId: "",
        unique: "",
        uniqueUntilStart: false,
      });
      task.runAt = task.failure = task.cause = task.finishTime = task.forgetTime = undefined;
    }
    for (const { children } of again) for (const child of children.values()) child.retried = true;
    for (const each of again) each.changedAt = each.retriedAt = this.now;
    for (const each of again) this.#admit(each);
  }

  /** Gives another time to a task that waits only for that. */
  reschedule(entry: Entry, runAt: number, timeToLive: number): void {
    for (const { sleepName } of entry.waits.filter(backoffStep)) {
      const sleep = entry.steps.get(sleepName)!;
      sleep.endTime = timestampFromMs(runAt);
      entry.moments.set(sleep, this.moment(runAt));
    }
    const ends = entry.waits.flatMap(({ sleepName }) => entry.steps.get(sleepName)?.endTime ?? []);
    entry.task.runAt = timestampFromMs(Math.min(runAt, ...ends.map(timestampMs)));
    if (timeToLive) entry.task.expireTime = timestampFromMs(runAt + timeToLive);
    else extendLife(entry, runAt);
    this.#place(entry);
  }

  delete(entry: Entry): void {
    entry.interrupt("");
    if (!entry.live) this.entries.delete(entry.task.taskId);
  }

  /** Does what the clock asks for, or else sets the task's timer again. */
  tick(entry: Entry): void {
    if (entry.dueAt > this.now) return this.#arm(entry);
    if (entry.finished) this.delete(entry);
    else if (timestampMs(entry.task.expireTime!) <= this.now) this.expire(entry);
    else this.#set(entry, TaskState.QUEUED);
  }

  #add(entry: Entry): Entry {
    this.onAdded(entry);
    this.#admit(entry);
    return entry;
  }

  #admit(entry: Entry): void {
    entry.open.clear();
    for (const dependency of entry.dependencies) if (!dependency.finished) entry.open.add(dependency);
    const failed = !entry.spec.after?.always && entry.dependencies.find(({ retryable }) => retryable);
    if (failed) this.#finish(entry, TaskState.CANCELLED, this.#blame(entry, failed));
    else if (this.#excess(entry)) this.#finish(entry, TaskState.FAILED, this.#excess(entry));
    else this.#place(entry);
  }

  /** Returns the failure of a task whose inputs are all there, and don't fit into one assignment. */
  #excess({ spec, dependencies, open }: Entry): Failure | undefined {
    if (open.size > 0 || spec.after?.omitResults) return undefined;
    const size = dependencies.reduce((sum, { task }) => sum + task.result.length, spec.payload.length);
    if (size <= this.maxPayload) return undefined;
    const message = `its payload and inputs have ${size} bytes; maxPayload is ${this.maxPayload}: set omitResults, or join in several steps`;
    return failureOf("NOTES_TOO_LARGE", message);
  }

  #isEarly({ open, task: { runAt } }: Entry): boolean {
    return open.size > 0 || (!!runAt && timestampMs(runAt) > this.now);
  }

  #place(entry: Entry): void {
    const waits = entry.spec.manual || this.#isEarly(entry);
    this.#set(entry, waits ? TaskState.SCHEDULED : TaskState.QUEUED);
  }

  /** A loop, since recursion would overflow the stack for a long chain. */
  #finish(first: Entry, state: TaskState, failure?: Failure): void {
    this.#end(first, state, failure);
    const ended = [first];
    for (const entry of ended) {
      for (const dependent of entry.dependents) {
        if (!dependent.open.delete(entry)) continue;
        if (entry.retryable && !dependent.spec.after?.always) {
          this.#end(dependent, TaskState.CANCELLED, this.#blame(dependent, entry));
          ended.push(dependent);
        } else if (this.#excess(dependent)) {
          this.#end(dependent, TaskState.FAILED, this.#excess(dependent));
          ended.push(dependent);
        } else if (dependent.open.size === 0) this.#place(dependent);
      }
    }
  }

  #end(entry: Entry, state: TaskState, failure?: Failure): void {
    const { task } = entry;
    const attempt = task.attempts.at(-1);
    const finishTime = timestampFromMs(this.now);
    if (attempt && !attempt.endTime) Object.assign(attempt, { endTime: finishTime, failure });
    Object.assign(task, { state, failure, finishTime });
    entry.endUs = this.moment();
    task.forgetTime = timestampFromMs(this.now + entry.retentionMs);
    entry.open.clear();
    if (task.onFinish) task.callbackTaskId = this.enqueue(entry.callback()).task.taskId;
    this.#set(entry, state);
  }

  /** Records the task at which a failure began, and returns the failure of its dependent. */
  #blame({ task }: Entry, { task: { taskId, state, failure, cause } }: Entry): Failure {
    task.cause = cause ?? create(CauseSchema, { taskId, state, failure });
    const origin = task.cause;
    const culprit = cause ? `${taskId} did not run, because task ${origin.taskId}` : taskId;
    const parts = [
      `its dependency ${culprit} is ${TaskState[origin.state]}`,
      origin.failure?.reason,
      origin.failure?.message,
    ];
    return failureOf("DEPENDENCY_FAILED", parts.filter(Boolean).join(": "));
  }

  #set(entry: Entry, state: TaskState): void {
    if (entry.task.state !== state || !entry.changedAt) entry.changedAt = this.now;
    entry.task.state = state;
    if (state !== TaskState.SCHEDULED) entry.waits = [];
    entry.task.stepBackoff = entry.waits.some(backoffStep);
    entry.task.runningStep = undefined;
    entry.seq = ++this.seq;
    this.#arm(entry);
    for (const listener of [...entry.listeners, ...this.listeners]) listener(entry);
  }

  #arm(entry: Entry): void {
    entry.interrupt("");
    const ms = entry.dueAt - this.now;
    if (ms === Infinity || (entry.live && entry.finished)) return;
    const timer = setTimeout(() => this.tick(entry), Math.min(Math.max(ms, 0), LONGEST_TIMER_MS)).unref();
    entry.interrupt = () => clearTimeout(timer);
  }
}

function failureOf(reason: string, message: string): Failure {
  return create(FailureSchema, { reason, message });
}
