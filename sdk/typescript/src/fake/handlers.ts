// Runs the fake's tasks with the executor of a real worker.

import { create } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { FailureSchema, StepTrySchema, TaskState, type OutputItem } from "../gen/reparto/v1/task_pb.js";
import { AssignTaskSchema, type AssignTask, type Saved } from "../gen/reparto/v1/worker_pb.js";
import { after } from "../time.js";
import { captureConsole } from "../worker/console.js";
import { Executor, type Equipment } from "../worker/executor.js";
import { Cancelled } from "../worker/handler.js";
import { Job, type Host, type Outcome } from "../worker/job.js";
import { warnOfDroppedData, type Origin, type Sink } from "../worker/output.js";
import { tooLarge } from "../worker/failure.js";
import type { CurrentStep, RunHost, SaveRequest } from "../worker/steps/host.js";
import { mustRewind } from "../worker/steps/rewind.js";
import { Stragglers } from "../worker/stragglers.js";
import { Watchdog } from "../worker/watchdog.js";
import type { Worker } from "../worker/worker.js";
import { DryRun } from "./dry-run.js";
import { msOf, type Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { ReplayCheck } from "./replay-check.js";
import { Runs, type SavedPart } from "./runs.js";

/** A test should not pay a second for each wait for an answer. */
export const LINGER_ALONE_MS = 50;

export class Handlers implements Host {
  readonly limits: Host["limits"];
  readonly runs: Runs;
  readonly #workers = new Set<Worker>();
  readonly #queued = new Set<Entry>();
  /** The jobs whose attempts have not ended. */
  readonly #running = new Map<Job, Entry>();
  /** With `checkReplay`: the check of each task's running attempt, or of the one that has suspended it. */
  readonly #checks?: WeakMap<Entry, ReplayCheck>;
  /** What these have found, and `idle` has not reported. */
  readonly #problems: string[] = [];
  #onIdle: (() => void)[] = [];
  #starting = false;

  constructor(
    private readonly ledger: Ledger,
    private readonly equipment: Omit<Equipment, "offers">,
    { maxPayload, checkReplay }: { maxPayload: number; checkReplay: boolean },
  ) {
    if (checkReplay) this.#checks = new WeakMap();
    this.limits = { payload: maxPayload, minBlob: Infinity };
    this.runs = new Runs(ledger, maxPayload);
    ledger.listeners.add((entry) => this.#consider(entry));
  }

  /** Also call it after the worker has got another function. */
  add(worker: Worker): void {
    this.#workers.add(worker);
    worker.destination.addFake(this);
    this.#startSoon();
  }

  workerFor(name: string): Worker | undefined {
    return [...this.#workers].findLast((worker) => worker.offers().has(name));
  }

  /** Resolves when no handler runs, and none is about to. Rejects with what `checkReplay` has found. */
  async idle(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onIdle.push(resolve);
      this.#startSoon();
    });
    if (this.#problems.length > 0) throw new Error(this.#problems.splice(0).join("\n"));
  }

  /** Cancels the running tasks, and starts no others. */
  close(): void {
    for (const worker of this.#workers) worker.destination.removeFake(this);
    this.#workers.clear();
    for (const entry of this.#running.values()) this.ledger.cancel(entry);
  }

  finish(job: Job, outcome: Outcome): void {
    if (job.answer) return;
    const size = outcome.result?.length ?? 0;
    if (size > this.limits.payload) {
      const { reason, message } = tooLarge(size, this.limits.payload);
      outcome = { failure: create(FailureSchema, { reason, message }) };
    }
    job.finish(outcome);
    const entry = this.#running.get(job);
    if (!entry) return;
    const check = job.run && !job.cancelled && this.#checks?.get(entry);
    if (!outcome.suspend?.length) this.#checks?.delete(entry);
    if (!check) return this.#end(job, entry, outcome);
    void check.judge(outcome).then((problem) => {
      if (!this.#running.has(job)) return;
      if (!problem) return this.#end(job, entry, outcome);
      const message = `checkReplay of ${entry.task.function}: ${problem}`;
      this.#problems.push(message);
      this.#checks!.delete(entry);
      this.ledger.endAttempt(entry, {
        failure: create(FailureSchema, { reason: "REPLAY_DIFFERS", message }),
      });
    });
  }

  runOptions(job: Job): Pick<RunHost, "lingerAloneMs" | "observer"> {
    return { lingerAloneMs: LINGER_ALONE_MS, observer: this.#checks?.get(this.#running.get(job)!)?.trace };
  }

  save(job: Job, request: SaveRequest): Promise<Saved> {
    const entry = this.#running.get(job);
    if (!entry) return Promise.reject(job.cancelled); // a late step of a task that has ended
    const check = this.#checks?.get(entry);
    if (request.beginAgain) check?.noteEnd();
    const saved = this.runs.save(entry, request);
    if (!request.poll && !request.beginAgain) check?.notePoint();
    return Promise.resolve(saved);
  }

  onStep(job: Job, step: CurrentStep | undefined): void {
    const entry = this.#running.get(job);
    if (entry) entry.task.runningStep = step && create(StepTrySchema, step);
  }

  onDroppedData({ assigned }: Job): void {
    const worker = this.workerFor(assigned.function);
    if (worker) warnOfDroppedData(assigned.function, worker.settings.logger);
  }

  sinkOf(job: Job): Sink {
    const append = (content: OutputItem["content"], origin: Origin = { step: "", begins: false }) => {
      const entry = this.#running.get(job);
      if (!entry || entry.live) return;
      const { attempt } = job.assigned;
      const last = entry.items.at(-1);
      const number = last?.attempt === attempt ? last.number + 1n : 1n;
      const { begunAgain } = entry.task;
      const step = origin.step && begunAgain ? `${origin.step}~life/${begunAgain + 1n}` : origin.step;
      entry.items.push({ $typeName: "reparto.v1.OutputItem", attempt, number, content, ...origin, step });
      if (content.case === "progress") entry.task.progress = content.value;
      for (const listener of entry.listeners) listener();
    };
    return {
      emit: async (value, origin) => {
        const entry = this.#running.get(job);
        if (!entry?.pipe) return append({ case: "data", value }, origin);
        const taken = entry.pipe.add(value);
        for (const listener of entry.listeners) listener();
        await taken;
        if (job.cancelled) throw job.cancelled;
      },
      log: (value) => append({ case: "log", value }),
      progress: (percent, message) =>
        append({ case: "progress", value: { $typeName: "reparto.v1.TaskProgress", percent, message } }),
    };
  }

  #end(job: Job, entry: Entry, outcome: Outcome): void {
    const { failure, suspend } = outcome;
    const isUnwound = job.run?.suspended && !job.run.misfitVerdict;
    this.runs.report(entry, outcome);
    if (failure) this.runs.record(entry, outcome);
    if (job.cancelled?.reason === "DEADLINE") this.ledger.expire(entry);
    else if (suspend) this.runs.suspend(entry, suspend);
    else if (failure?.retry && (isUnwound || mustRewind(job.assigned))) this.ledger.giveBack(entry, failure);
    else this.ledger.endAttempt(entry, outcome);
  }

  #consider(entry: Entry): void {
    this.#queued.delete(entry);
    if (entry.task.state === TaskState.QUEUED) this.#queued.add(entry);
    this.#startSoon();
  }

  #startSoon(): void {
    if (this.#starting) return;
    this.#starting = true;
    // Jest's fake timers hold back queueMicrotask.
    void Promise.resolve().then(() => {
      this.#starting = false;
      for (const entry of [...this.#queued].sort((a, b) => a.task.priority - b.task.priority)) {
        const worker = this.#queued.has(entry) && this.workerFor(entry.task.function);
        if (worker) this.#start(entry, worker);
      }
      if (!this.#starting && this.#running.size === 0)
        for (const resolve of this.#onIdle.splice(0)) resolve();
    });
  }

  #start(entry: Entry, worker: Worker): void {
    const { ledger } = this;
    if (timestampMs(entry.task.expireTime!) <= ledger.now) return ledger.expire(entry);
    ledger.beginAttempt(entry);
    const { settings } = worker;
    const assign = () => assignmentOf(entry, this.runs.savedBy(entry), ledger.now);
    const job = new Job(assign(), performance.now(), new Stragglers(settings));
    const offers = worker.offers();
    // A real worker would kill the process of a handler that goes on.
    const awaitsHandler = offers.get(entry.task.function)!.exclusive && !entry.live && !settings.processes;
    const expiresAt = performance.now() + Number(job.assigned.timeRemainingMs);
    let cancelTimeout = after(job.deadline - performance.now(), () => {
      if (job.answer) return; // `checkReplay` takes none of the attempt's time
      job.expire();
      if (job.cancelled?.reason !== "ATTEMPT_TIMEOUT") return ledger.expire(entry);
      if (awaitsHandler) {
        cancelTimeout = after(expiresAt - performance.now(), () => ledger.expire(entry));
        return;
      }
      const failure = create(FailureSchema, {
        reason: "ATTEMPT_TIMEOUT",
        message: "the attempt timed out",
        retry: true,
      });
      ledger.endAttempt(entry, { failure });
    });
    const releaseConsole = settings.captureConsole ? captureConsole() : undefined;
    entry.interrupt = (reason) => {
      if (!this.#running.delete(job)) return;
      cancelTimeout();
      releaseConsole?.();
      if (reason && !job.answer) job.cancel(new Cancelled(reason));
    };
    this.#running.set(job, entry);
    job.state = "running";
    job.span = settings.tracing?.process(job.assigned, settings.id);
    const equipment = { ...this.equipment, offers };
    const newDryRun = () => new DryRun(this.limits, settings, { ...equipment, beforeSend: undefined });
    this.#checks?.set(entry, new ReplayCheck(entry, assign, newDryRun, this.#checks.get(entry)));
    new Executor(settings, equipment, this, new Watchdog([...offers.keys()])).run(job);
  }
}

function assignmentOf(
  { task, spec, dependencies, live, pipe, laterPayload }: Entry,
  saved: SavedPart,
  now: number,
): AssignTask {
  const { taskId, key, priority } = task;
  const piped = spec.after?.pipe ? dependencies[0] : undefined;
  // Copies, as from a network: a handler may change them.
  const inputs = dependencies.map(({ task: { taskId, state, failure, result } }) => ({
    ...{ taskId, state, failure },
    result: spec.after?.omitResults ? undefined : Uint8Array.from(result),
  }));
  return create(AssignTaskSchema, {
    ...{ taskId, function: task.function, key, priority, metadata: { ...task.metadata } },
    attempt: task.attempts.length,
    countedAttempt: task.failedAttempts + 1,
    enqueueTimeUs: live ? 0n : BigInt(1000 * timestampMs(task.enqueueTime!)),
    lastAttempt: task.failedAttempts + 1 >= task.maxAttempts,
    payload: Uint8Array.from(laterPayload ?? piped?.task.result ?? spec.payload),
    ...saved,
    inputs: [...(piped ? [] : inputs), ...saved.inputs],
    timeRemainingMs: BigInt(timestampMs(task.expireTime!) - now),
    attemptRemainingMs: BigInt(msOf(spec.attemptTimeout)),
    takesOutput: !live || !!pipe,
    takesSaves: !live,
  });
}
