// One enqueued task on the real executor, with a small balancer that can interrupt it at each point.

import { create } from "@bufbuild/protobuf";
import { TaskState } from "../src/gen/reparto/v1/task_pb.js";
import {
  AssignTaskSchema,
  SavedSchema,
  StepSchema,
  type BeginAgain,
  type Child,
  type Receive,
  type Saved,
  type Step,
  type Suspend,
} from "../src/gen/reparto/v1/worker_pb.js";
import { Executor, type Equipment } from "../src/worker/executor.js";
import { Cancelled, type Task } from "../src/worker/handler.js";
import { Job, type Host, type Outcome } from "../src/worker/job.js";
import type { HandlerOptions } from "../src/worker/retries.js";
import type { WorkerOptions } from "../src/worker/options.js";
import type { TaskContext, TaskHandler } from "../src/worker/steps/api.js";
import type { SaveRequest } from "../src/worker/steps/host.js";
import { Stragglers } from "../src/worker/stragglers.js";
import { Watchdog } from "../src/worker/watchdog.js";
import { Worker } from "../src/worker/worker.js";
import { inVirtualTime, pause } from "./virtual-time.js";

export type Point = "before a save" | "after a save" | "before a result";

export interface Scenario extends HandlerOptions, Pick<WorkerOptions, "errors"> {
  /** Returns true to kill the attempt. `what` tells this save from the others of the run. */
  kills?(point: Point, what: string): boolean;
  /** Returns the reason with which a save is refused. A refused record is stored all the same. */
  refuses?(request: SaveRequest): string | undefined;
  /** Is called when a child is stored. By default it succeeds after 50 ms. */
  onChild?(name: string, payload: string): { ms: number; fails?: boolean };
  /** Signal N, from 0, has the name "m", and arrives after N times so many milliseconds. Default: none does. */
  signalMs?: number;
  /** For how long no worker looks after a wait has ended. Default: 0. */
  outage?(): number;
  /** Is called before the task forgets its names. */
  onBeginAgain?(request: BeginAgain): void;
  latency?(): number;
  /** Each attempt reaches a worker that has just started. Default: true. */
  restarts?: boolean;
  journal?: Uint8Array[];
  maxAttempts?: number;
  attemptTimeout?: number;
}

const JOURNAL_BYTES = 768 << 10;
const MAX_PASSES = 1000;

/** Returns a run of a handler that takes its context first. */
export function simulate(
  handler: (context: TaskContext, task: Task) => unknown,
  scenario?: Scenario,
): SimulatedRun {
  return new SimulatedRun((task, context) => handler(context, task), scenario);
}

/** Makes functions for steps, and lists their calls. */
export class Effects {
  readonly done: string[] = [];
  readonly #counts = new Map<string, number>();

  /** The first `failures` calls with that name throw. */
  of(name: string, error?: () => unknown, failures = 1): () => void {
    return () => {
      const count = (this.#counts.get(name) ?? 0) + 1;
      this.#counts.set(name, count);
      this.done.push(name);
      if (error && count <= failures) throw error();
    };
  }
}

export class SimulatedRun {
  readonly steps = new Map<string, Step>();
  readonly children = new Map<string, { endsAt: number; fails?: boolean }>();
  /** The name under which each signal was taken, by its number. */
  readonly takenBy: string[] = [];
  readonly saves: SaveRequest[] = [];
  readonly outcomes: Outcome[] = [];
  readonly warnings: string[] = [];
  readonly progress: number[] = [];
  journal: Uint8Array[];
  /** What an operator's retry asks of the next attempt. */
  repeat?: { repeatFailed?: boolean; repeatSteps?: string[] };
  passes = 0;
  /** The virtual time for which the handler has had a slot. */
  slotMs = 0;
  readonly #sleeps = new Map<string, number>();
  #failures = 0;
  #closed = false;
  #retried = false;
  #payload?: Uint8Array;
  #worker?: Worker;

  constructor(
    private readonly handler: TaskHandler<unknown, unknown>,
    private readonly scenario: Scenario = {},
  ) {
    this.journal = scenario.journal ?? [];
  }

  /** Returns the result, "failed: REASON", or "stuck". Another call is like a retry by hand. */
  run(): Promise<string> {
    this.#failures = 0;
    this.#retried = this.passes > 0;
    return inVirtualTime(async () => {
      while (this.passes < MAX_PASSES) {
        const began = performance.now();
        const outcome = await this.#attempt();
        this.slotMs += performance.now() - began;
        const end = outcome && (await this.#after(outcome));
        if (end === undefined) continue;
        // The clock of the next call begins at 0 again.
        for (const [name, at] of this.#sleeps) this.#sleeps.set(name, at - performance.now());
        return end;
      }
      return "stuck";
    });
  }

  /** Returns when a sleep or a child ends, if it has begun. */
  endOfName(name: string): number {
    return this.#sleeps.get(name) ?? this.children.get(name)?.endsAt ?? Infinity;
  }

  async #after(outcome: Outcome): Promise<string | undefined> {
    const { result, failure, suspend, journal, replacesJournal } = outcome;
    this.outcomes.push(outcome);
    if (!failure) return Buffer.from(result!).toString();
    if (replacesJournal) [this.journal, this.repeat] = [[], undefined];
    this.#append(journal);
    if (suspend?.length === 0) return undefined;
    if (suspend) {
      const ms = Math.min(...suspend.map((wait) => this.#endOf(wait))) - performance.now();
      return ms === Infinity
        ? "stuck"
        : void (await pause(Math.max(ms, 0) + (this.scenario.outage?.() ?? 0)));
    }
    if (failure.reason !== "CANCELLED") this.#failures++;
    if (!failure.retry || this.#failures >= (this.scenario.maxAttempts ?? 3))
      return `failed: ${failure.reason}`;
    await pause(Number(failure.retryAfterMs));
    return undefined;
  }

  /** Resolves with nothing if the attempt was killed. */
  #attempt(): Promise<Outcome | undefined> {
    const { kills, latency = () => 1 } = this.scenario;
    const worker = (this.#worker = (this.scenario.restarts === false && this.#worker) || this.#newWorker());
    const job = new Job(this.#assignment(), performance.now(), new Stragglers(worker.settings));
    return new Promise((resolve) => {
      const killed = (point: Point, what: string) => {
        if (!job.cancelled && kills?.(point, what)) {
          job.cancel(new Cancelled("WORKER_STOPPING"));
          resolve(undefined);
        }
        return !!job.cancelled;
      };
      let applied: Promise<unknown> = Promise.resolve();
      const host: Host = {
        limits: { payload: 1 << 20, minBlob: Infinity },
        sinkOf: () => ({
          emit: async () => {},
          log() {},
          progress: (percent) => void this.progress.push(percent),
        }),
        finish: (_, outcome) => {
          if (job.answer) return;
          job.finish(outcome);
          // The balancer has ended an attempt that timed out before its result arrives.
          if (killed("before a result", describe(outcome))) resolve({ failure: outcome.failure });
          else resolve(outcome);
        },
        save: async (_, request) => {
          const what = describe(request);
          const stored = Promise.all([applied, pause(latency())]).then(() =>
            killed("before a save", what) ? undefined : this.#save(request),
          );
          applied = stored;
          const saved = await stored;
          await pause(latency());
          return killed("after a save", what) ? new Promise(() => {}) : saved!;
        },
      };
      const equipment = { offers: worker.offers() } as Equipment;
      new Executor(worker.settings, equipment, host, new Watchdog(["main"])).run(job);
    });
  }

  #newWorker(): Worker {
    const { errors, retryOn } = this.scenario;
    const logger = { info() {}, warn: (line: string) => this.warnings.push(line) };
    return new Worker({ balancer: "127.0.0.1:2", logger, catchRejections: false, errors })
      .use((_task, _context, next) => next())
      .task("main", this.handler as TaskHandler, { retryOn });
  }

  #assignment() {
    const slept = [...this.#sleeps].filter(([, end]) => end <= performance.now());
    return create(AssignTaskSchema, {
      taskId: "t",
      function: "main",
      attempt: ++this.passes,
      payload: this.#payload,
      takesSaves: true,
      timeRemainingMs: 86_400_000n,
      attemptRemainingMs: BigInt(this.scenario.attemptTimeout ?? 0),
      steps: [
        ...this.steps.values(),
        ...slept.map(([name, end]) => ({ name, slept: true, endUs: momentOf(end) })),
      ],
      inputs: [...this.children.keys()].map((name) => this.#inputOf(name)),
      signals: this.#signals(),
      journal: [...this.journal],
      keySeed: Buffer.from("seed"),
      ...this.repeat,
    });
  }

  #save(request: SaveRequest): Saved {
    const { steps = [], children = [], wait, journal, receive, poll, beginAgain } = request;
    this.saves.push(request);
    const reason = this.#append(journal) ? this.scenario.refuses?.(request) : "JOURNAL_FULL";
    if (reason) return create(SavedSchema, { error: { reason, retryAfterMs: 1n } });
    if (poll) return create(SavedSchema, { endUs: poll.map((each) => momentOf(this.#endOf(each))) });
    if (beginAgain) this.#beginAgain(beginAgain);
    if (receive) return this.#receive(receive);
    for (const step of steps) {
      if (!this.steps.has(step.name)) this.#failures = 0;
      if (step.replace || !this.steps.has(step.name)) this.steps.set(step.name, step);
    }
    for (const child of children) this.#start(child);
    if (wait?.sleepName && !this.#sleeps.has(wait.sleepName))
      this.#sleeps.set(wait.sleepName, performance.now() + Number(wait.sleepMs));
    const ready = !!wait && this.#endOf(wait) <= performance.now();
    return create(SavedSchema, {
      children: children.map(({ name }) => ({ taskId: name })),
      ready,
      inputs: ready ? wait.children.map((name) => this.#inputOf(name)) : [],
    });
  }

  /** The next life gets the same signals. */
  #beginAgain(request: BeginAgain): void {
    this.scenario.onBeginAgain?.(request);
    for (const names of [this.steps, this.children, this.#sleeps]) names.clear();
    this.takenBy.length = this.#failures = 0;
    this.journal = [];
    this.#payload = request.payload;
  }

  #receive({ name, orNone, closeInbox, timeout }: Receive): Saved {
    if (!this.steps.has(name)) {
      const limit = this.endOfName(timeout);
      const has = () => this.#nextSignalAt() <= Math.min(performance.now(), limit);
      const endUs = momentOf(Math.min(this.#nextSignalAt(), limit));
      if (!endUs && !orNone && !closeInbox) return create(SavedSchema);
      for (let more = true; more && has(); more = closeInbox) this.takenBy.push(name);
      this.steps.set(name, create(StepSchema, { name, received: true, endUs }));
      this.#closed ||= closeInbox;
      this.#failures = 0;
    }
    const signals = this.#signals().filter(({ takenBy }) => takenBy === name);
    return create(SavedSchema, { steps: [this.steps.get(name)!], signals });
  }

  #nextSignalAt(): number {
    const { signalMs } = this.scenario;
    return signalMs === undefined || this.#closed ? Infinity : this.takenBy.length * signalMs;
  }

  #signals() {
    return this.takenBy.map((takenBy, i) => ({
      name: "m",
      signalId: `${i}`,
      value: Buffer.from(`${i}`),
      takenBy,
    }));
  }

  #append(record: Uint8Array | undefined): boolean {
    if (!record?.length) return true;
    const fits = [...this.journal, record].reduce((sum, { length }) => sum + length + 8, 0) <= JOURNAL_BYTES;
    if (fits) this.journal.push(record);
    return fits;
  }

  #start({ name, task }: Child): void {
    if (this.children.has(name)) return;
    const { ms, fails } = this.scenario.onChild?.(name, Buffer.from(task!.payload).toString()) ?? { ms: 50 };
    this.children.set(name, { endsAt: performance.now() + ms, fails });
    this.#failures = 0;
  }

  #endOf({ sleepName, children, any, signal, signals }: Suspend): number {
    if (signal || signals.length > 0) return this.#nextSignalAt();
    if (sleepName) return this.endOfName(sleepName);
    return (any ? Math.min : Math.max)(...children.map((name) => this.endOfName(name)));
  }

  #inputOf(name: string) {
    const { endsAt, fails } = this.children.get(name)!;
    const outcome = fails ? TaskState.FAILED : TaskState.SUCCEEDED;
    return {
      name,
      taskId: name,
      state: endsAt <= performance.now() ? outcome : TaskState.UNSPECIFIED,
      endUs: momentOf(endsAt),
      unseen: !this.#retried,
    };
  }
}

/** Returns 0 for a time that has not come. One of an earlier `run` is negative. */
function momentOf(ms: number): bigint {
  return ms <= performance.now() ? BigInt(Math.round(1e15 + 1000 * ms)) : 0n;
}

function describe({
  steps = [],
  children = [],
  wait,
  suspend,
  journal,
  receive,
  poll,
  beginAgain,
}: SaveRequest & Outcome): string {
  if (poll || beginAgain) return poll ? "poll" : "begin again";
  const waits = (wait ? [wait] : (suspend ?? [])).map(
    ({ sleepName, children, signal }) => `wait ${sleepName}${children}${signal}`,
  );
  const record = journal?.length ? [`record ${journal.length}`] : [];
  return [
    ...[...steps, ...children, ...(receive ? [receive] : [])].map(({ name }) => name),
    ...waits,
    ...record,
  ].join(" ");
}
