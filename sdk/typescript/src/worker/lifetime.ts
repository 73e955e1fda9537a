/**
 * The state of one call of `Worker.run`. The worker creates its first Lifetime in advance, so that `ready`
 * and `stop` can be used before `run`.
 */
export class Lifetime {
  readonly stop = new AbortController();
  phase: "new" | "running" | "ended" = "new";
  /** Resolves when `Worker.run` has ended, with or without an error. */
  ended: Promise<void> = Promise.resolve();
  readonly #readiness = Promise.withResolvers<void>();
  readonly ready = this.#readiness.promise;
  readonly onReady: () => void = this.#readiness.resolve;

  constructor() {
    this.ready.catch(() => {}); // avoids an unhandled rejection; Worker.run reports the error
  }

  /** Sets the phase to "running" until `work` settles, and then to "ended". Returns the outcome of `work`. */
  follow(work: Promise<void>): Promise<void> {
    this.phase = "running";
    const outcome = work.finally(() => (this.phase = "ended"));
    this.ended = outcome.then(
      () => this.#readiness.reject(new Error("the worker stopped before it was ready")),
      this.#readiness.reject,
    );
    return outcome;
  }
}
