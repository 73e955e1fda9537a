import { abortable, onAbort, pause } from "../../abort.js";
import { messageOf } from "../../causes.js";
import { after, backoff } from "../../time.js";
import { giveBack } from "../failure.js";
import { Task, type Cancelled } from "../handler.js";
import type { Host, Job } from "../job.js";
import type { Offer } from "../offer.js";
import type { Settings } from "../options.js";
import { failureFor, logIfUsedUp, reportCancelled, reportFailure } from "../report.js";
import { Child, type ProcessDied } from "./child.js";
import { REPORT_MS, type Event, type Role } from "./messages.js";

/** The share of an attempt's time that a job may lose by waiting for a process. */
const WAITING_SHARE = 0.1;
const LONGEST_RESTART_MS = 10_000;

/** A job, from its start in the pool until its outcome. */
interface Turn {
  job: Job;
  host: Host;
  child?: Child;
  /** The child has begun the job. */
  started?: boolean;
  /** The child has aborted the signal of the job. */
  aborted?: boolean;
  /** Ends the timer that gives a waiting job back. */
  cancelWait?: () => void;
}

/** What the pool knows of a process. */
interface Use {
  tasks: number;
  turn?: Turn;
  retired?: boolean;
  /** Set while the process reports the error of its last task. */
  reporting?: { spent: boolean };
}

/** Keeps one child process for each slot of a worker, and runs jobs in them. */
export class Processes {
  readonly #role: Role;
  readonly #children = new Map<Child, Use>();
  readonly #idle = new Set<Child>();
  /** The jobs whose slot has no process at this moment, as while one is replaced. */
  readonly #waiting = new Set<Turn>();
  readonly #closed = new AbortController();
  readonly #supervisors: Promise<void>[] = [];

  constructor(
    private readonly settings: Settings,
    private readonly offers: ReadonlyMap<string, Offer>,
  ) {
    const { module, maxMemory } = settings.processes!;
    this.#role = { module, maxMemory, functions: [...offers.keys()] };
  }

  /** Resolves when all processes are ready, or `stopping` aborts. Rejects if one can't start. */
  async start(stopping: AbortSignal): Promise<void> {
    const starts = Array.from(
      { length: this.settings.slots },
      () => new Promise<void>((resolve, reject) => this.#supervisors.push(this.#keep(resolve, reject))),
    );
    await abortable(Promise.all(starts), stopping).catch((error) => {
      if (!stopping.aborted) throw error;
    });
  }

  /** Ends all processes, and resolves when they are gone. */
  async close(): Promise<void> {
    this.#closed.abort();
    for (const [child, { retired, reporting }] of this.#children) {
      if (this.#idle.has(child)) this.#retire(child);
      else if (!retired && !reporting) child.killAfter(0);
    }
    await Promise.all(this.#supervisors);
  }

  run(job: Job, host: Host): void {
    const turn: Turn = { job, host };
    this.#waiting.add(turn);
    onAbort(job.signal, (cause) => {
      turn.cancelWait?.();
      if (this.#waiting.delete(turn)) return host.finish(job, { failure: failureFor(job, cause) });
      if (job.answer) return;
      turn.child?.send({ kind: "cancel", reason: (cause as Cancelled).reason });
      turn.child?.killAfter(this.settings.processes!.cleanupTimeout);
    });
    this.#assign();
    const attemptMs = Number(job.assigned.attemptRemainingMs);
    if (!attemptMs || !this.#waiting.has(turn)) return;
    turn.cancelWait = after(attemptMs * WAITING_SHARE, () => {
      if (this.#waiting.delete(turn))
        host.finish(job, { failure: failureFor(job, giveBack("no process is ready")) });
    });
  }

  /** Starts one process after another for a slot. The callbacks get the fate of the first. */
  async #keep(onReady: () => void, onFailure: (error: Error) => void): Promise<void> {
    const closed = this.#closed.signal;
    for (let failures = 0, first = true; !closed.aborted; first = false) {
      try {
        await this.#live(onReady);
        failures = 0;
      } catch (cause) {
        const message = `start a process for ${this.#role.module}: ${messageOf(cause)}`;
        if (closed.aborted) return;
        if (first) return onFailure(new Error(message, { cause }));
        this.settings.logger.warn(`${message}; trying again`);
        await pause(backoff(failures++, LONGEST_RESTART_MS), closed);
      }
    }
  }

  /** Runs one process until it ends. Rejects if it was of no use. */
  async #live(onReady: () => void): Promise<void> {
    const child = new Child(this.#role, this.settings.processes!.startTimeout);
    const state: Use = { tasks: 0 };
    this.#children.set(child, state);
    const ready = await child.ready;
    if (ready && !this.#closed.signal.aborted) {
      child.onEvent = (event) => {
        if (event.kind === "reported") this.#release(child, state.reporting!.spent);
        else if (state.turn) this.#handle(state.turn, event);
      };
      this.#idle.add(child);
      this.#assign();
      onReady();
    }
    const death = await child.ended;
    this.#idle.delete(child);
    this.#children.delete(child);
    if (!ready) throw new Error(`${death.message}, before the module called run() of this worker`);
    if (state.turn) this.#died(state.turn, death, state.tasks === 0);
    else if (!state.retired && !this.#closed.signal.aborted)
      this.settings.logger.warn(`${death.message} between two tasks; starting another`);
    // A process that dies unused, again and again, must not take all the CPU.
    if (state.tasks === 0 && !state.turn?.started) await pause(1000, this.#closed.signal);
  }

  #assign(): void {
    for (const turn of this.#waiting) {
      const [child] = this.#idle;
      if (!child) return;
      if (turn.host.hold?.(turn.job, () => this.#assign())) continue;
      turn.cancelWait?.();
      turn.job.begun = true;
      this.#idle.delete(child);
      this.#waiting.delete(turn);
      this.#children.get(child)!.turn = turn;
      turn.child = child;
      const { assigned, deadline, span } = turn.job;
      const remainingMs = deadline - performance.now();
      child.send({ kind: "run", assigned, remainingMs, limits: turn.host.limits, trace: span?.inject({}) });
    }
  }

  #handle(turn: Turn, event: Exclude<Event, { kind: "reported" }>): void {
    const { job, host } = turn;
    const child = turn.child!;
    switch (event.kind) {
      case "ready":
      case "started":
        turn.started = true;
        return;
      case "aborted":
        turn.aborted = true;
        return;
      case "emit": {
        const confirm = () => job.answer || child.send({ kind: "emitted" });
        // If the job is cancelled, the child rejects the call itself.
        if (!job.cancelled)
          host
            .sinkOf(job)
            .emit(event.data, event.origin)
            .then(confirm, () => {});
        return;
      }
      case "dropped":
        return host.onDroppedData?.(job);
      case "step":
        return host.onStep?.(job, event.step);
      case "ownCall":
        return host.onOwnCall?.(job, event.called, event.change);
      case "log":
        return host.sinkOf(job).log(event.line);
      case "progress":
        return host.sinkOf(job).progress(event.percent, event.message);
      case "save":
        return void host
          .save(job, event.request)
          .then((saved) => child.send({ kind: "saved", id: event.id, saved }));
      case "ask":
        // If the job is cancelled, the child ends the step itself.
        return void Promise.resolve(host.contact?.(job)).then(() => {
          if (!job.answer && !job.cancelled) child.send({ kind: "begin" });
        });
      case "outcome": {
        const state = this.#children.get(child)!;
        state.turn = undefined;
        state.tasks++;
        state.reporting = event.reporting ? { spent: event.spent } : undefined;
        if (event.reporting)
          child.killAfter(REPORT_MS + this.settings.processes!.cleanupTimeout); // it may block
        else this.#release(child, event.spent);
        host.finish(job, event.outcome);
      }
    }
  }

  #release(child: Child, spent: boolean): void {
    const state = this.#children.get(child)!;
    state.reporting = undefined;
    child.spare();
    const isOver = spent || state.tasks >= this.settings.processes!.maxTasks || this.#closed.signal.aborted;
    if (isOver) this.#retire(child);
    else this.#idle.add(child);
    this.#assign();
  }

  #retire(child: Child): void {
    this.#children.get(child)!.retired = true;
    this.#idle.delete(child);
    child.retire(this.settings.processes!.cleanupTimeout);
  }

  #died({ job, host, started, aborted }: Turn, death: ProcessDied, wasFirst: boolean): void {
    // A process that died before it began the job did not die of it, unless the payload filled a fresh one.
    const innocent = !started && !(wasFirst && death.reason === "MEMORY_EXCEEDED");
    if (innocent) return host.finish(job, { failure: failureFor(job, giveBack(death.message)) });
    const { assigned } = job;
    const offer = this.offers.get(assigned.function);
    const failure = failureFor(job, death, offer);
    const task = new Task(assigned, assigned.payload, offer?.typed?.input);
    if (!job.cancelled) {
      Object.assign(failure, { reason: death.reason, stack: death.stderr });
      reportFailure(this.settings, death, { job, task }, failure);
    } else if (!aborted) {
      reportCancelled(this.settings, job, task); // the child was blocked, and could not
    }
    if (job.cancelled) logIfUsedUp(this.settings, job.cancelled, job, failure);
    host.finish(job, { failure });
  }
}
