import { endpointOf, type Endpoint } from "../grpc/connection.js";
import { addressOfVariables } from "../grpc/variables.js";
import type { Settings, WorkerOptions } from "./options.js";

/** Decides which balancer each run of a worker serves, if any. */
export class Destination {
  /** Is called when a fake makes `isFaked` true. */
  onFake?: () => void;
  /** Absent if they have an address. */
  readonly #options?: WorkerOptions;
  /** The address in the environment when the worker was made. */
  readonly #original?: string;
  /** The open fakes that serve the worker. */
  readonly #fakes = new Set<object>();
  #hasRun = false;

  constructor(
    options: WorkerOptions,
    private readonly settings: Pick<Settings, "endpoint" | "logger">,
  ) {
    if (options.balancer !== undefined) return;
    this.#options = { ...options };
    this.#original = addressOfVariables();
  }

  /** The worker must not connect: its handlers belong to a test, and the jobs at the default address don't. */
  get isFaked(): boolean {
    return !!this.#options && this.#fakes.size > 0;
  }

  addFake(fake: object): void {
    this.#fakes.add(fake);
    if (this.isFaked) this.onFake?.();
  }

  removeFake(fake: object): void {
    this.#fakes.delete(fake);
  }

  /** Returns the endpoint for a run that begins. Throws if a variable has become invalid. */
  next(): Endpoint {
    const { endpoint, logger } = this.settings;
    const isFirst = !this.#hasRun;
    this.#hasRun = true;
    if (!this.#options) return endpoint;
    const address = addressOfVariables();
    if (!address || address === this.#original) return endpoint;
    if (!isFirst || !this.#original) return endpointOf(this.#options);
    // A program may set the variable for each worker that it makes, and then run them all.
    logger.warn(
      `REPARTO_BALANCER has changed since new Worker(), and the worker keeps ${endpoint.url}: ` +
        "set the variable before you make the worker, or pass the option balancer",
    );
    return endpoint;
  }
}
