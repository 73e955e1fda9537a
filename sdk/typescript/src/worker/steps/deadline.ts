import { abortable, Scope } from "../../abort.js";
import { after } from "../../time.js";
import { StepTimeout } from "./errors.js";

/** The timeout of one try of a step. It also passes with that of a step around it. */
export class Deadline {
  readonly #scope: Scope;
  readonly #cancel: () => void;
  /** The calls that the step's function has made. None of these promises rejects. */
  readonly #calls: Promise<unknown>[] = [];

  constructor(step: string, ms: number, outer?: Deadline) {
    this.#scope = new Scope(outer?.signal);
    this.#cancel = after(ms, () => this.#scope.abort(new StepTimeout(step, ms)));
  }

  /** Aborts with a `StepTimeout`. */
  get signal(): AbortSignal {
    return this.#scope.signal;
  }

  /** Notes a call inside the step, which ends soon after the deadline. */
  track(call: Promise<unknown>): void {
    this.#calls.push(call.catch(() => {}));
  }

  /** Settles like the step's function, or rejects after the deadline, once the calls inside have freed their names. */
  async limit<T>(work: Promise<T>): Promise<T> {
    try {
      return await abortable(work, this.signal);
    } finally {
      this.#cancel();
      this.#scope.release();
      if (this.signal.aborted) await Promise.all(this.#calls);
    }
  }
}
