import { pause } from "../abort.js";
import { stopSignal } from "../chat/signals.js";
import type { Content } from "../content.js";
import type { Child, TimeoutOptions } from "../worker/steps/api.js";
import { derivedName } from "../worker/steps/names.js";
import type { Pass } from "./pass.js";
import { racing } from "./races.js";

const POLL_MS = 250;
const CANCEL_MS = 5000;

/**
 * The user's request to stop one reply. Steps only look into the inbox, and save what they have done about it, so a
 * replay decides the same. A receive is open only beside a child: otherwise the task would suspend during the agent's
 * callbacks, which are no steps.
 */
export class Stop {
  readonly #controller = new AbortController();
  readonly #signalName: string;
  readonly #receiveName: string;
  #receive?: Promise<unknown>;
  /** Present while children are awaited. `stopped` also resolves after `close`. */
  #waits?: { count: number; stopped: Promise<unknown>; close(): void };

  constructor(
    private readonly pass: Pass,
    agent: string,
    signalId: string,
  ) {
    this.#signalName = stopSignal(signalId);
    this.#receiveName = derivedName(agent, "/stop");
  }

  /** Aborts once this pass knows of the stop. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Asks the balancer whether the user has stopped the reply. The caller must save its decision in a step. */
  async isRequested(): Promise<boolean> {
    if (this.signal.aborted) return true;
    const isUnread = await this.pass.hasUnread(this.#signalName);
    if (isUnread || this.pass.has(this.#receiveName)) this.#controller.abort();
    return this.signal.aborted;
  }

  /** Keeps `signal` up to date while the work of a step runs. */
  async watch<T>(work: Promise<T>): Promise<T> {
    const ended = new AbortController();
    const poll = async () => {
      do await pause(POLL_MS, ended.signal);
      while (!ended.signal.aborted && !(await this.isRequested()));
    };
    const polling = poll();
    try {
      return await work;
    } finally {
      ended.abort();
      await polling;
    }
  }

  /** Returns the result of a child, or nothing if the stop comes first. */
  async resultOf<Out>(child: Child<Out>, options?: TimeoutOptions): Promise<Content<Out> | undefined> {
    const result = child.result(options);
    this.#waits ??= this.#openWaits();
    const waits = this.#waits;
    waits.count++;
    try {
      const first = await Promise.race([
        result,
        racing(
          child.name,
          waits.stopped.then(() => undefined),
        ),
      ]);
      if (!first) await this.pass.step(derivedName(child.name, "/cancel"), () => this.#cancel(child));
      return first;
    } finally {
      waits.count--;
      if (waits.count === 0) {
        waits.close();
        this.#waits = undefined;
      }
    }
  }

  /** Takes the signal out of the inbox, or waits for it. */
  take(): Promise<unknown> {
    this.#receive ??= this.pass.context.receive(this.#receiveName, this.#signalName);
    return this.#receive;
  }

  #openWaits() {
    const { promise: closed, resolve: close } = Promise.withResolvers<void>();
    return { count: 0, close, stopped: Promise.race([this.take(), racing(this.#receiveName, closed)]) };
  }

  async #cancel({ id }: Child): Promise<void> {
    try {
      await this.pass.context.client.cancel(id, { signal: AbortSignal.timeout(CANCEL_MS) });
    } catch {
      // A worker may not cancel a user's task. The child then ends when its parent begins again, as `runChat` does.
    }
  }
}
