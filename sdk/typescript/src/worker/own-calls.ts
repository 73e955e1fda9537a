import type { Logger } from "../log.js";
import type { Job } from "./job.js";

/** How long all slots wait for the worker's own functions before the worker warns. */
const DEADLOCK_MS = 10_000;
/** The least time between two such warnings. */
const PAUSE_MS = 600_000;

/** Notices when the handlers in all slots wait for calls to their own worker, which has no slot left for them. */
export class OwnCalls {
  /** The number of calls of each running job that has any. */
  readonly #open = new Map<Job, number>();
  /** Runs from the moment at which `#open` has a job for each slot, until a call or a job ends. */
  #timer?: NodeJS.Timeout;
  #warnedAt = -Infinity;

  constructor(private readonly settings: { slots: number; logger: Logger }) {}

  /** A call has begun or ended. It may outlive its job, which then holds no slot. */
  count(job: Job, called: string, change: 1 | -1): void {
    if (job.answer) return;
    const calls = (this.#open.get(job) ?? 0) + change;
    if (calls > 0) this.#open.set(job, calls);
    else this.#open.delete(job);
    if (change < 0) this.#stopTimer();
    if (this.#open.size >= this.settings.slots)
      this.#timer ??= setTimeout(() => this.#warn(called), DEADLOCK_MS).unref();
  }

  /** A job has given up its slot. */
  forget(job: Job): void {
    if (this.#open.size > 0 && this.#open.delete(job)) this.#stopTimer();
  }

  #stopTimer(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #warn(called: string): void {
    if (performance.now() - this.#warnedAt < PAUSE_MS) return;
    this.#warnedAt = performance.now();
    const { slots, logger } = this.settings;
    logger.warn(
      `all ${slots} slots have waited ${DEADLOCK_MS / 1000} s for calls to this worker's own functions, such as ` +
        `${called}, which can't start here until a slot is free: serve those in another worker, call them as ` +
        "children with the context's call, or raise slots above the number of tasks that wait at once",
    );
  }
}
