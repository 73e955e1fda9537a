import { messageOf } from "../causes.js";
import type { Logger } from "../log.js";

/** Prepares a worker or a process. If it returns a function, that is called after the last task. */
export type StartHook = () => unknown;

/** The start and the stop of a worker, or of a process that runs its handlers. */
export class Hooks {
  readonly #starts: StartHook[] = [];
  readonly #stops: (() => unknown)[] = [];

  constructor(private readonly logger: Logger) {}

  get empty(): boolean {
    return this.#starts.length === 0;
  }

  add(hook: StartHook): void {
    if (typeof hook !== "function") throw new TypeError("invalid hook: pass a function");
    this.#starts.push(hook);
  }

  /** Rejects with the first error. Call `stop` also then. */
  async start(): Promise<void> {
    for (const hook of this.#starts) {
      const stop = await hook();
      if (typeof stop === "function") this.#stops.push(stop as () => unknown);
    }
  }

  /** Undoes what has started, in reverse order. Errors are logged. */
  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) {
      try {
        await stop();
      } catch (error) {
        this.logger.warn(`a stop hook has failed: ${messageOf(error)}`);
      }
    }
  }
}
