import { format } from "node:util";
import type { Client } from "../client/client.js";
import { EMPTY } from "../content.js";
import type { Failure } from "../gen/reparto/v1/task_pb.js";
import type { AssignTask, Saved, TaskResult } from "../gen/reparto/v1/worker_pb.js";
import { after } from "../time.js";
import type { TaskSpan } from "../tracing.js";
import { cut } from "./cut.js";
import { isSnooze } from "./failure.js";
import { Cancelled, type WorkerContext } from "./handler.js";
import { dataOf, linesOf, percentOf, type JobOutput, type Sink } from "./output.js";
import type { RunSteps, TaskContext } from "./steps/api.js";
import { callsOf, type Calls } from "./steps/calls.js";
import type { CurrentStep, RunHost, SaveRequest } from "./steps/host.js";
import type { LastRecord } from "./steps/journal.js";
import type { Run } from "./steps/run.js";
import type { Stragglers } from "./stragglers.js";
import { guarded, type Owner } from "./strays.js";

/** One assignment, from its arrival until the balancer has acknowledged its answer. */
export class Job {
  /** While it is "flushing", its answer waits until its output is sent. */
  state: "waiting" | "running" | "finished" | "flushing" | "sent" = "waiting";
  /** Its handler was called, or it was sent to a child process. */
  begun = false;
  /** It has saved a new name after earlier attempts had failed, which renews the task's attempts. */
  advanced = false;
  /** A session has ended, and the balancer has not confirmed since that this is its task's current attempt. */
  doubted = false;
  /** What its steps await while the pool makes sure of that. */
  proof?: Promise<void>;
  answer?: TaskResult;
  cancelled?: Cancelled;
  /** Is called if the job is cancelled before it has an outcome. */
  onCancelled?: () => void;
  /** An error has escaped from the handler. The failure replaces whatever that returns or throws. */
  crash?: { failure: Failure; cancelWait: () => void };
  /** The user's code has taken the signal, or `emit` or a stream has rejected because of it. */
  mayNoticeStop = false;
  /** Made when the handler first sends something. */
  output?: JobOutput;
  /** Made when the handler first uses steps or children. */
  run?: Run;
  span?: TaskSpan;
  /** Receives what escapes from the handler, and from the listeners of its signal. */
  owner?: Owner;
  /** On the clock of `performance.now`. */
  deadline: number;
  readonly #timeoutReason: "DEADLINE" | "ATTEMPT_TIMEOUT";
  #controller?: AbortController;
  #cancelTimeout?: () => void;

  constructor(
    readonly assigned: AssignTask,
    now: number,
    private readonly stragglers: Stragglers,
  ) {
    const task = Number(assigned.timeRemainingMs);
    const attempt = Number(assigned.attemptRemainingMs) || Infinity;
    this.#timeoutReason = attempt < task ? "ATTEMPT_TIMEOUT" : "DEADLINE";
    // The balancer rounds down, and Node's timers may fire a millisecond early.
    this.deadline = now + Math.min(task, attempt) + 2;
  }

  /** Made on demand: a signal and a timer cost more than all the rest of a short task. */
  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController();
      if (this.cancelled) this.#controller.abort(this.cancelled);
      else if (!this.answer)
        this.#cancelTimeout = after(this.deadline - performance.now(), () => this.expire());
    }
    return this.#controller.signal;
  }

  /** Reports whether what its handler returns may be only a part of the work. */
  get cutShort(): boolean {
    if (this.crash) return true;
    return !!this.cancelled && (this.mayNoticeStop || !!this.run?.interrupted || !!this.run?.suspended);
  }

  expire(): void {
    this.cancel(new Cancelled(this.#timeoutReason));
  }

  cancel(cause: Cancelled): void {
    if (this.cancelled) return;
    this.cancelled = cause;
    this.#cancelTimeout?.();
    if (this.state === "running") this.stragglers.cancelled(this);
    if (!this.answer && !this.crash) this.onCancelled?.();
    guarded(this.owner, () => this.#controller?.abort(cause));
  }

  finish(given: Outcome): void {
    const outcome: Outcome = this.crash ? { failure: this.crash.failure } : given;
    this.crash?.cancelWait();
    const { result = EMPTY, resultRef = "", failure, suspend = [] } = outcome;
    const { taskId, attempt, token } = this.assigned;
    this.assigned.payload = EMPTY;
    this.state = "finished";
    // A literal is much faster than `create`.
    this.answer = {
      $typeName: "reparto.v1.TaskResult",
      taskId,
      attempt,
      token,
      result,
      resultRef,
      resultJsonString: outcome.resultJsonString ?? false,
      resultMetadata: {},
      outputItems: 0n,
      failure,
      suspend,
      journal: outcome.journal ?? EMPTY,
      replacesJournal: !!outcome.replacesJournal,
      failedSteps: outcome.failedSteps ?? [],
      repeatedSteps: outcome.repeatedSteps ?? [],
      stepsOverlapped: !!outcome.stepsOverlapped,
    };
    if (this.cancelled) this.stragglers.finished(this);
    this.#cancelTimeout?.();
    this.output?.end();
    this.span?.end({ reason: isSnooze(failure) || outcome.suspend ? undefined : failure?.reason });
  }
}

export type Outcome = Partial<
  Pick<TaskResult, "result" | "resultRef" | "resultJsonString" | "failure" | "suspend">
> &
  LastRecord;

/** What receives the outcome and the output of a job: the pool, or in a child process its parent. */
export interface Host {
  readonly limits: { payload: number; minBlob: number };
  /** After a PANIC the process ends, and with it the handler. */
  readonly endsProcess?: boolean;
  /** Only the first outcome of a job counts. */
  finish(job: Job, outcome: Outcome): void;
  sinkOf(job: Job): Sink;
  /** Resolves with the balancer's answer. It never rejects, and need not resolve once the job is cancelled. */
  save(job: Job, request: SaveRequest): Promise<Saved>;
  /** Aborts when the worker begins to stop. */
  readonly stopping?: AbortSignal;
  /** Returns true if no handler may begin now. Then it calls `resume` once one may, or answers the job. */
  hold?(job: Job, resume: () => void): boolean;
  /** Returns nothing if a step may begin now, and else a promise that resolves once one may. It never rejects. */
  contact?(job: Job): Promise<void> | undefined;
  /** The handler has emitted data, but its task takes no output. */
  onDroppedData?(job: Job): void;
  /** The handler has begun (1) or ended (-1) a wait for a function of its own worker. */
  onOwnCall?(job: Job, called: string, change: 1 | -1): void;
  /** As `RunHost.onStep`. */
  onStep?(job: Job, step: CurrentStep | undefined): void;
  /** Returns what a fake changes about the run of a job. */
  runOptions?(job: Job): Pick<RunHost, "lingerAloneMs" | "observer">;
}

/** The part of a job that its handler sees. What it sends after the job's outcome is dropped. */
export class JobContext implements TaskContext {
  readonly #job: Job;
  readonly #host: Host;
  readonly #client: () => Client;
  readonly #newRun: (job: Job) => Run;
  #calls?: Calls;

  constructor(job: Job, host: Host, client: () => Client, newRun: (job: Job) => Run) {
    this.#job = job;
    this.#host = host;
    this.#client = client;
    this.#newRun = newRun;
  }

  /** Returns the run of a handler that has used steps or children. */
  static runOf(context: WorkerContext): Run | undefined {
    return #job in context ? context.#job.run : undefined;
  }

  get client(): Client {
    return this.#client();
  }

  get signal(): AbortSignal {
    this.#job.mayNoticeStop = true;
    return this.#job.signal;
  }

  get deadline(): Date {
    return new Date(Date.now() + this.#job.deadline - performance.now());
  }

  get progress(): WorkerContext["progress"] {
    return (percent, message = "") => {
      const report = [percentOf(percent), cut(String(message), 1024)] as const;
      const send = () => this.#sink?.progress(...report);
      const { steps, inputs, journal } = this.#job.assigned;
      if (steps.length + inputs.length + journal.length === 0) send();
      else this.#run.checkpoints.progress(send);
    };
  }

  get log(): WorkerContext["log"] {
    return (...values) => {
      if (!this.#job.assigned.takesOutput) return;
      for (const line of linesOf(format(...values))) this.#sink?.log(line);
    };
  }

  get emit(): WorkerContext["emit"] {
    return async (value) => {
      const data = dataOf(value);
      const { run } = this.#job;
      const origin = run?.originOfData();
      try {
        if (this.#job.cancelled) throw this.#job.cancelled;
        if (!this.#job.assigned.takesOutput) return this.#host.onDroppedData?.(this.#job);
        const sent = this.#sink?.emit(data, origin);
        await (run && sent ? run.during(() => sent) : sent);
      } catch (error) {
        this.#job.mayNoticeStop = true;
        throw error;
      }
    };
  }

  get suspended(): boolean {
    return !!this.#job.run?.suspended;
  }

  get stepKey(): Calls["stepKey"] {
    return this.#steps.stepKey;
  }

  get step(): Calls["step"] {
    return this.#steps.step;
  }

  get checkpoint(): RunSteps["checkpoint"] {
    return this.#steps.checkpoint;
  }

  get saved(): RunSteps["saved"] {
    return this.#steps.saved;
  }

  get sleep(): RunSteps["sleep"] {
    return this.#steps.sleep;
  }

  get start(): RunSteps["start"] {
    return this.#steps.start;
  }

  get startAll(): RunSteps["startAll"] {
    return this.#steps.startAll;
  }

  get call(): RunSteps["call"] {
    return this.#steps.call;
  }

  get waitAll(): RunSteps["waitAll"] {
    return this.#steps.waitAll;
  }

  get waitAny(): RunSteps["waitAny"] {
    return this.#steps.waitAny;
  }

  get onAbort(): RunSteps["onAbort"] {
    return this.#steps.onAbort;
  }

  get receive(): Calls["receive"] {
    return this.#steps.receive;
  }

  get closeInbox(): RunSteps["closeInbox"] {
    return this.#steps.closeInbox;
  }

  get beginAgain(): Calls["beginAgain"] {
    return this.#steps.beginAgain;
  }

  get #steps(): Calls {
    return (this.#calls ??= callsOf(this.#run));
  }

  get #run(): Run {
    return (this.#job.run ??= this.#newRun(this.#job));
  }

  get #sink(): Sink | undefined {
    return this.#job.answer ? undefined : this.#host.sinkOf(this.#job);
  }
}
