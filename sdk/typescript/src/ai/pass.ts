import { create } from "@bufbuild/protobuf";
import { SuspendSchema } from "../gen/reparto/v1/worker_pb.js";
import { JobContext } from "../worker/job.js";
import type { RunContext } from "../worker/steps/api.js";
import { misfitIn } from "../worker/steps/misfits.js";
import { afterTurn } from "../worker/steps/turns.js";

/** What the adapter needs of a pass through the handler, beyond the calls of its context. */
export class Pass {
  /** Rejects with an error that must reach the handler, and not the model or the agent's callbacks. */
  readonly halted: Promise<never>;
  readonly step: RunContext["step"];
  readonly #reject: (error: unknown) => void;

  constructor(readonly context: RunContext) {
    const { promise, reject } = Promise.withResolvers<never>();
    this.halted = promise;
    this.#reject = reject;
    this.step = context.step; // the first use of it makes the run
  }

  /** The AI SDK would catch the error and go on, so it gets a promise that never settles. */
  readonly halt = (error: unknown): Promise<never> => {
    this.#reject(error);
    return new Promise(() => {});
  };

  /** Reports whether the task has a step, a checkpoint or a child with that name. */
  has(name: string): boolean {
    return !!JobContext.runOf(this.context)?.names.stored.has(name);
  }

  hasChild(name: string): boolean {
    return this.has(name) && JobContext.runOf(this.context)?.names.kindOf(name) === "child";
  }

  /** Reports whether an error is a misfit for which the task is retried, unless the handler catches it. */
  awaitsRollback(error: unknown): boolean {
    return !!JobContext.runOf(this.context)?.host.hasRetries && !!misfitIn(error);
  }

  /** Reports whether the inbox has a signal with that name, and takes nothing. */
  async hasUnread(signal: string): Promise<boolean> {
    const run = JobContext.runOf(this.context);
    return !!(await run?.during(() => run.waits.polls.endOf(create(SuspendSchema, { signal }))));
  }

  /** Lets all code run that is ready to, and keeps the task from suspending meanwhile. */
  async settle(): Promise<void> {
    await JobContext.runOf(this.context)?.during(() => new Promise<void>((resolve) => afterTurn(resolve)));
  }

  /** Writes to the logs of the task and of the worker. */
  log(message: string): void {
    const host = JobContext.runOf(this.context)?.host;
    this.context.log(message);
    host?.logger.warn(`${host.assigned.function}: ${message}`);
  }

  /** Logs a warning once for each kind and function. */
  warn(kind: string, message: string): void {
    JobContext.runOf(this.context)?.warn(kind, message);
  }
}
