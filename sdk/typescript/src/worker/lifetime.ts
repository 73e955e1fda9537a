/** The state of one call of `Worker.run`. That of the first exists before the call, for `ready` and `stop`. */
export class Lifetime {
  readonly stop = new AbortController();
  phase: "new" | "running" | "ended" = "new";
  /** Resolves when the run has ended, in any way. */
  ended: Promise<void> = Promise.resolve();
  onReady = (): void => {};
  #onEnded: (error: unknown) => void = () => {};
  readonly ready = new Promise<void>((resolve, reject) => {
    this.onReady = resolve;
    this.#onEnded = reject;
  });

  constructor() {
    this.ready.catch(() => {}); // run reports the error
  }

  /** Settles like the work, once the phase is "ended". */
  follow(work: Promise<void>): Promise<void> {
    this.phase = "running";
    const outcome = work.finally(() => (this.phase = "ended"));
    this.ended = outcome.then(
      () => this.#onEnded(new Error("the worker stopped before it was ready")),
      this.#onEnded,
    );
    return outcome;
  }
}
