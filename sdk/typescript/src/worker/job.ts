import type { Client } from "../client/client.js";
import type { AssignTask, TaskResult } from "../gen/reparto/v1/worker_pb.js";
import { after } from "../time.js";
import { Cancelled, type Context, type WorkerContext } from "./handler.js";
import type { Stragglers } from "./stragglers.js";
import { guarded, type Owner } from "./strays.js";

/** One assignment, from its arrival until the balancer has acknowledged its answer. */
export class Job {
  state: "waiting" | "running" | "finished" | "sent" = "waiting";
  answer?: TaskResult;
  cancelled?: Cancelled;
  /** Receives what escapes from the handler, and from the listeners of its signal. */
  owner?: Owner;
  /** On the clock of `performance.now`. */
  readonly deadline: number;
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

  expire(): void {
    this.cancel(new Cancelled(this.#timeoutReason));
  }

  cancel(cause: Cancelled): void {
    if (this.cancelled) return;
    this.cancelled = cause;
    this.#cancelTimeout?.();
    if (this.state === "running") this.stragglers.cancelled(this);
    guarded(this.owner, () => this.#controller?.abort(cause));
  }

  finish(answer: TaskResult): void {
    this.state = "finished";
    this.answer = answer;
    if (this.cancelled) this.stragglers.finished(this);
    this.#cancelTimeout?.();
  }
}

type Report = (job: Job, percent: number, message?: string) => void;

/** The part of a job that its handler sees. */
export class JobContext implements WorkerContext {
  readonly #job: Job;
  readonly #report: Report;
  readonly #client: () => Client;

  constructor(job: Job, report: Report, client: () => Client) {
    this.#job = job;
    this.#report = report;
    this.#client = client;
  }

  get client(): Client {
    return this.#client();
  }

  get signal(): AbortSignal {
    return this.#job.signal;
  }

  get deadline(): Date {
    return new Date(Date.now() + this.#job.deadline - performance.now());
  }

  get progress(): Context["progress"] {
    return (percent, message) => this.#report(this.#job, percent, message);
  }
}
