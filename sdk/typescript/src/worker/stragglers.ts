import type { Logger } from "../log.js";

const GRACE_MS = 5000;

/** What the log says about a job. */
interface Job {
  readonly assigned: { readonly function: string; readonly taskId: string };
  readonly cancelled?: { readonly reason: string };
}

/** Logs handlers that go on after their attempt has ended, since each of them holds a slot. */
export class Stragglers {
  readonly #pending = new Map<Job, NodeJS.Timeout>();
  /** The jobs that were logged, with the times of their cancellations. */
  readonly #logged = new Map<Job, number>();

  constructor(private readonly settings: { slots: number; logger: Logger }) {}

  /** A running job was cancelled for the first time. */
  cancelled(job: Job): void {
    const cancelledAt = performance.now();
    const warn = () => {
      const { slots, logger } = this.settings;
      this.#pending.delete(job);
      this.#logged.set(job, cancelledAt);
      logger.warn(
        `${subject(job)} still runs ${since(cancelledAt)} after its attempt ended (${job.cancelled?.reason}); ` +
          `such handlers hold ${this.#logged.size} of ${slots} slots: pass the handler's signal to what it awaits`,
      );
    };
    this.#pending.set(job, setTimeout(warn, GRACE_MS).unref());
  }

  /** A cancelled job has given up its slot. */
  finished(job: Job): void {
    clearTimeout(this.#pending.get(job));
    this.#pending.delete(job);
    const cancelledAt = this.#logged.get(job);
    if (cancelledAt === undefined) return;
    this.#logged.delete(job);
    this.settings.logger.info(`${subject(job)} has returned, ${since(cancelledAt)} after its attempt ended`);
  }
}

function subject({ assigned }: Job): string {
  return `the handler of ${assigned.function} for task ${assigned.taskId}`;
}

function since(time: number): string {
  return `${Math.round((performance.now() - time) / 1000)} s`;
}
