import { create } from "@bufbuild/protobuf";
import { abortable } from "../abort.js";
import { EMPTY } from "../content.js";
import {
  RunningTaskSchema,
  type Ack,
  type AssignTask,
  type OutputAck,
  type RunningTask,
  type Saved,
  type TaskResult,
  type WorkRequest,
} from "../gen/reparto/v1/worker_pb.js";
import { protectBuffer } from "../grpc/shared-buffer.js";
import type { Logger } from "../log.js";
import { Queue } from "../queue.js";
import { Table } from "../table.js";
import { logEnd } from "./failure-log.js";
import { failureOf, tooLarge } from "./failure.js";
import { Cancelled } from "./handler.js";
import { Job, type Host, type Outcome } from "./job.js";
import { JobOutput, warnOfDroppedData } from "./output.js";
import { OwnCalls } from "./own-calls.js";
import { refused } from "./steps/errors.js";
import { sizeOfReports } from "./steps/failed-steps.js";
import { MAX_NAMES } from "./steps/names.js";
import type { CurrentStep, SaveRequest } from "./steps/host.js";
import { addPages } from "./steps/pages.js";
import { RunningSteps } from "./steps/running-steps.js";
import { hasContent, Saves, sizeOfWait } from "./steps/saves.js";
import type { Stragglers } from "./stragglers.js";

const FRAME_BYTES = 1 << 20;
/** The most that a report of progress takes in a frame. */
const REPORT_BYTES = 1056;
const MAX_CLAIMS = 131_072;
/** Room in a registration for everything but claims. */
const REGISTER_BYTES = 64 << 10;
/** How long the pool starts handlers before it lets the event loop serve the stream. */
const TURN_MS = 10;

/** Holds the jobs of a worker across its sessions, and starts them as slots become free. */
export class Pool implements Host {
  /** Those of the latest session. */
  limits = limitsOf(undefined);
  /** Called when there is something to send. */
  onChange = () => {};
  /** Reports whether the session is surely alive. */
  mayStart = () => false;
  stopping?: AbortSignal;
  readonly saves = new Saves();
  readonly #runningSteps = new RunningSteps(() => this.onChange());
  /** The jobs that have a slot, and wait for `mayStart`. */
  readonly #onHold = new Map<Job, () => void>();
  /** The calls of `cancelAndWait`. */
  readonly #watchers = new Map<Job, (() => void)[]>();
  readonly #ownCalls: OwnCalls;
  readonly #run: (job: Job) => void;
  readonly #jobs = new Table<bigint, Job>();
  /** The jobs that may have output or progress to send. */
  readonly #withOutput = new Set<Job>();
  // The queues may hold jobs whose state has changed since. Their readers skip those.
  readonly #waiting = new Queue<Job>();
  #finished = new Queue<Job>();
  #running = 0;
  #unfinished = 0;
  #savesFirst = false;
  #turnEndsAt?: number;
  #starting = false;
  #stopped?: Cancelled;

  /** `run` starts a job, and must lead to a call of `finish`. */
  constructor(
    readonly size: { slots: number; capacity: number; logger: Logger },
    private readonly stragglers: Stragglers,
    run: (job: Job) => void,
  ) {
    this.#run = run;
    this.#ownCalls = new OwnCalls(size);
  }

  /** The number of jobs, including those whose answers are not acknowledged. */
  get held(): number {
    return this.#jobs.size;
  }

  /** The number of jobs that wait or run. */
  get unfinished(): number {
    return this.#unfinished;
  }

  /** The functions of the jobs that wait or run, in ascending order. */
  get unfinishedFunctions(): string[] {
    const jobs = [...this.#jobs.values()].filter(({ answer }) => !answer);
    return [...new Set(jobs.map(({ assigned }) => assigned.function))].sort();
  }

  /** The number of unacknowledged answers, except those of jobs that were cancelled or given back. */
  get undelivered(): number {
    const results = [...this.#jobs.values()].filter(
      ({ answer }) => answer && answer.failure?.reason !== "CANCELLED",
    );
    return results.length;
  }

  /** Queues the tasks of a frame. Throws if the balancer violates the protocol. */
  add(tasks: AssignTask[]): void {
    const now = performance.now();
    protectBuffer(tasks.find(({ payload }) => payload.length > 0)?.payload);
    for (const task of tasks) {
      const other = this.#jobs.get(task.token);
      if (other && other.state !== "sent") throw new Error(`the balancer used token ${task.token} twice`);
      // After a break, the balancer may not know all jobs that are here.
      if (this.#unfinished >= 2 * this.size.capacity) throw new Error("the balancer assigned too many tasks");
      const job = new Job(task, now, this.stragglers);
      this.#jobs.set(task.token, job);
      this.#unfinished++;
      if (this.#stopped) this.#cancel(job, this.#stopped);
      else this.#waiting.push(job);
    }
  }

  /** Starts waiting jobs while slots are free. */
  start(): void {
    if (this.#starting) return; // a synchronous handler has finished inside the loop below
    this.#starting = true;
    for (const [job, resume] of this.#onHold) {
      if (!this.mayStart()) break;
      this.#onHold.delete(job);
      resume();
    }
    while (this.#running < this.size.slots && this.#waiting.peek() && this.mayStart()) {
      const now = performance.now();
      if (now > (this.#turnEndsAt ??= this.#beginTurn(now))) break;
      const job = this.#waiting.shift()!;
      if (job.state !== "waiting") continue;
      job.state = "running";
      this.#running++;
      if (now >= job.deadline) job.expire();
      if (job.cancelled) this.finish(job, { failure: failureOf(job.cancelled) });
      else if (job.assigned.nextPage.length > 0) void this.#load(job);
      else this.#run(job);
    }
    this.#starting = false;
  }

  /** Starts a job once it has all pages of its assignment. */
  async #load(job: Job): Promise<void> {
    const pages = addPages(job, job.assigned, (page) => this.#send(job, { page }));
    const error = await abortable(pages, job.signal).catch(() => undefined);
    const problem = job.cancelled ?? (error && refused("a page of its steps", error));
    if (problem) this.finish(job, { failure: failureOf(problem) });
    else this.#run(job);
  }

  hold(job: Job, resume: () => void): boolean {
    if (this.mayStart()) return false;
    this.#onHold.set(job, resume);
    return true;
  }

  contact(job: Job): Promise<void> | undefined {
    if (this.mayStart() && !job.doubted) return undefined;
    return (job.proof ??= this.#prove(job).finally(() => (job.proof = undefined)));
  }

  /** The balancer cancels a claim only after its `ack`, so a job of an earlier session asks with an empty save. */
  async #prove(job: Job): Promise<void> {
    if (job.doubted) await this.save(job, {});
    job.doubted = false;
    if (this.mayStart()) return;
    await new Promise<void>((resolve) => this.#onHold.set(job, resolve));
    await this.#prove(job);
  }

  /** Gives back the jobs whose handlers have not begun: the balancer may have assigned them to others. */
  endSession(): void {
    this.mayStart = () => false;
    const cause = new Cancelled("NO_CONNECTION");
    for (const job of this.#jobs.values()) {
      job.doubted = true;
      if (!job.begun && !job.answer) this.#cancel(job, cause);
    }
  }

  #beginTurn(now: number): number {
    setImmediate(() => {
      this.#turnEndsAt = undefined;
      this.start();
    });
    return now + TURN_MS;
  }

  /** Queues the answer of a job and frees its slot. Only the first outcome counts. */
  finish(job: Job, outcome: Outcome): void {
    if (job.answer) return;
    const ran = job.state === "running";
    this.#onHold.delete(job);
    job.finish(outcome);
    this.saves.forget(job);
    this.#runningSteps.forget(job);
    this.#ownCalls.forget(job);
    this.#watchers.get(job)?.forEach((resolve) => resolve());
    this.#watchers.delete(job);
    this.#unfinished--;
    this.#finished.push(job);
    this.onChange();
    if (!ran) return;
    this.#running--;
    this.start();
  }

  onOwnCall(job: Job, called: string, change: 1 | -1): void {
    this.#ownCalls.count(job, called, change);
  }

  onDroppedData(job: Job): void {
    warnOfDroppedData(job.assigned.function, this.size.logger);
  }

  sinkOf(job: Job): JobOutput {
    return (job.output ??= new JobOutput(job, () => {
      this.#withOutput.add(job);
      this.onChange();
    }));
  }

  save(job: Job, request: SaveRequest): Promise<Saved> {
    const answer = this.#send(job, request);
    return request.steps ? answer : this.#withPages(job, answer);
  }

  async #withPages(job: Job, answer: Promise<Saved>): Promise<Saved> {
    const saved = await answer;
    if (saved.nextPage.length > 0)
      saved.error = await addPages(job, saved, (page) => this.#send(job, { page }));
    return saved;
  }

  onStep(job: Job, step: CurrentStep | undefined): void {
    if (!job.answer) this.#runningSteps.set(job, step);
  }

  #send(job: Job, request: SaveRequest): Promise<Saved> {
    const saved = this.saves.add(job, request);
    this.onChange();
    return saved;
  }

  cancel(token: bigint, reason: string): void {
    const job = this.#jobs.get(token);
    if (job) this.#cancel(job, new Cancelled(reason));
  }

  /** Like `cancel`, and resolves when the job has its answer. */
  cancelAndWait(token: bigint, reason: string): Promise<void> {
    return new Promise((resolve) => {
      const job = this.#jobs.get(token);
      if (!job || job.answer) return resolve();
      this.#watchers.set(job, [...(this.#watchers.get(job) ?? []), resolve]);
      this.cancel(token, reason);
    });
  }

  /** Cancels all jobs, also those that arrive later, so that the balancer assigns them again. */
  stop(): void {
    this.#stopped = new Cancelled("WORKER_STOPPING");
    for (const job of this.#jobs.values()) this.#cancel(job, this.#stopped);
  }

  #cancel(job: Job, cause: Cancelled): void {
    if (job.state === "waiting") this.finish(job, { failure: failureOf(cause) });
    else if (job.crash && !job.answer && this.#stopped) this.finish(job, { failure: job.crash.failure });
    else if (job.state === "running") job.cancel(cause);
    else job.output?.abandon(cause);
    if (!job.begun && this.#onHold.has(job)) this.finish(job, { failure: failureOf(cause) });
  }

  /** Drops answers that the balancer has stored, even if they are queued to be sent again. */
  acknowledge(tokens: bigint[]): void {
    for (const token of tokens) {
      const job = this.#jobs.get(token);
      if (!job?.answer) continue;
      job.state = "sent";
      this.#jobs.delete(token);
    }
  }

  acknowledgeOutput(acks: OutputAck[]): void {
    for (const { token, number } of acks) this.#jobs.get(token)?.output?.acknowledge(number);
  }

  /** Lists the jobs for a registration, as many as fit. The balancer counts the others as lost. */
  claims(): RunningTask[] {
    const claims: RunningTask[] = [];
    let room = Math.max(this.limits.message - REGISTER_BYTES, this.limits.message / 2);
    let running = 0;
    for (const { assigned, answer } of this.#jobs.values()) {
      if (!answer && ++running > this.size.capacity) continue;
      const { taskId, attempt, token } = assigned;
      room -= taskId.length + 34;
      if (room < 0 || claims.length === MAX_CLAIMS) break;
      claims.push(create(RunningTaskSchema, { taskId, attempt, token, finished: !!answer }));
    }
    return claims;
  }

  /** Halves the next registration, for a balancer whose limit is lower than that of the last one. */
  shrinkClaims(): void {
    this.limits.message = Math.max(this.limits.message / 2, 2 * REGISTER_BYTES);
  }

  /** Queues all unacknowledged output, saves and answers again, in the order of their claims. */
  beginSession(ack: Ack): void {
    this.limits = limitsOf(ack);
    this.saves.rewind();
    this.#runningSteps.rewind();
    this.#finished = new Queue();
    for (const job of this.#jobs.values()) {
      job.output?.rewind();
      if (!job.answer) continue;
      job.state = "finished";
      this.#finished.push(job);
    }
  }

  /** Moves answers, output and saves into the frame, as much as fits. */
  fill(frame: WorkRequest): void {
    let room = Math.min(FRAME_BYTES, this.limits.message);
    // A large save or answer needs an empty frame, so the two take turns to be first.
    this.#savesFirst = !this.#savesFirst;
    if (this.saves.due && this.#savesFirst) room = this.saves.fill(frame, room, this.limits.message);
    // Answers come before output, so that it can't delay other tasks. Then those that waited for their output.
    room = this.#fillAnswers(frame, room);
    if (this.#withOutput.size > 0) room = this.#fillAnswers(frame, this.#fillOutput(frame, room));
    if (this.saves.due && frame.saves.length === 0) room = this.saves.fill(frame, room, this.limits.message);
    this.#runningSteps.fill(frame, room, this.limits.frameTasks);
  }

  /** Returns the room that is left. */
  #fillAnswers(frame: WorkRequest, room: number): number {
    const { taskResults } = frame;
    let names = 0;
    for (let job; (job = this.#finished.peek()); this.#finished.shift()) {
      if (job.state !== "finished") continue;
      if (job.output && !job.output.flushed) {
        job.state = "flushing";
        continue;
      }
      const answer = this.#withinLimits(job);
      const size = overhead(answer) + answer.result.length;
      if (taskResults.length === this.limits.frameTasks) break;
      for (const { children } of answer.suspend) names += children.length || 1;
      if ((size > room || names > MAX_NAMES) && hasContent(frame)) break;
      room -= size;
      if (job.output) answer.outputItems = BigInt(job.output.last);
      taskResults.push(answer);
      job.state = "sent";
    }
    return room;
  }

  /** Returns the room that is left. A job whose items don't all fit is served last in the next frame. */
  #fillOutput({ output, progress }: WorkRequest, room: number): number {
    for (const job of this.#withOutput) {
      const source = job.output!;
      const { token } = job.assigned;
      if (room < REPORT_BYTES || Math.max(output.length, progress.length) === this.limits.frameTasks) break;
      this.#withOutput.delete(job);
      if (job.state === "sent") continue;
      if (source.report && !job.answer) {
        const { percent, message } = source.report;
        progress.push({ $typeName: "reparto.v1.Progress", token, percent, message });
        room -= Buffer.byteLength(message) + 32;
      }
      source.report = undefined;
      const { items, bytes } = source.take(room);
      if (items.length > 0) output.push({ $typeName: "reparto.v1.Output", token, items });
      room -= bytes;
      if (source.due) {
        this.#withOutput.add(job);
        break;
      }
      if (job.state !== "flushing" || !source.flushed) continue;
      job.state = "finished";
      this.#finished.push(job);
    }
    return room;
  }

  /** Checked on sending, because the limit may change with the balancer. */
  #withinLimits(job: Job): TaskResult {
    const answer = job.answer!;
    const limit = Math.min(this.limits.payload, this.limits.message - overhead(answer));
    if (answer.failure || answer.result.length <= limit) return answer;
    logEnd(this.size.logger, job.assigned, "RESULT_TOO_LARGE");
    return Object.assign(answer, {
      result: EMPTY,
      failure: failureOf(tooLarge(answer.result.length, limit)),
    });
  }
}

function limitsOf(ack: Ack | undefined) {
  const limits = ack?.limits;
  return {
    payload: Number(limits?.maxPayloadBytes) || 3 << 20,
    message: Number(limits?.maxMessageBytes) || 4 << 20,
    minBlob: Number(limits?.minBlobBytes) || Infinity,
    frameTasks: limits?.maxFrameTasks || 256,
  };
}

/** Returns an upper bound of an answer's bytes in a frame, without those of its result. */
function overhead({
  taskId,
  resultRef,
  failure,
  suspend,
  journal,
  failedSteps,
  repeatedSteps,
}: TaskResult): number {
  return (
    70 +
    journal.length +
    sizeOfReports(failedSteps) +
    repeatedSteps.reduce((sum, name) => sum + 3 + Buffer.byteLength(name), 0) +
    taskId.length +
    resultRef.length +
    suspend.reduce((sum, wait) => sum + sizeOfWait(wait), 0) +
    (failure
      ? 48 +
        Buffer.byteLength(failure.reason + failure.message + failure.stack + failure.errorType + failure.step)
      : 0)
  );
}
