import { create } from "@bufbuild/protobuf";
import { pause } from "../real-time.js";
import { SavedSchema, type AssignTask, type Saved } from "../gen/reparto/v1/worker_pb.js";
import { Executor, type Equipment } from "../worker/executor.js";
import { Cancelled } from "../worker/handler.js";
import { Job, type Host, type Outcome } from "../worker/job.js";
import type { Settings } from "../worker/options.js";
import type { Sink } from "../worker/output.js";
import type { Call } from "../worker/steps/call.js";
import type { SaveRequest } from "../worker/steps/host.js";
import { afterTurn } from "../worker/steps/turns.js";
import { Stragglers } from "../worker/stragglers.js";
import { Watchdog } from "../worker/watchdog.js";
import { Trace } from "./trace.js";

/** How much longer than the real pass a dry run may take to make its calls, and how long to clean up. */
const GRACE_MS = 1500;

const never = <T>(): Promise<T> => new Promise(() => {});

/**
 * Replays a handler as a worker that has just started would, up to where it would begin something new. It calls no
 * function of a step, and stores nothing.
 */
export class DryRun implements Host {
  readonly trace = new Trace();
  /** The handler has returned or thrown. */
  ended = false;
  readonly #answered = new AbortController();

  constructor(
    readonly limits: Host["limits"],
    private readonly settings: Settings,
    private readonly equipment: Equipment,
  ) {}

  /** Resolves when the handler has made the `expected` calls, which the real one had made after `tookMs`, or can't. */
  async run(assigned: AssignTask, expected: readonly Call[], tookMs: number): Promise<void> {
    const logger = { info() {}, warn() {} };
    const settings = {
      ...this.settings,
      logger,
      onError: undefined,
      errors: this.settings.errors.restarted(),
    };
    const job = new Job(assigned, performance.now(), new Stragglers(settings));
    const complete = new AbortController();
    const { trace } = this;
    const last = expected.at(-1);
    trace.onCall = () => {
      const mayBeComplete = !last || trace.calls.has(last.id) || trace.resumedFrom.size > 0;
      if (mayBeComplete && trace.missing(expected).length === 0) complete.abort();
    };
    new Executor(settings, this.equipment, this, new Watchdog([...this.equipment.offers.keys()])).run(job);
    await pause(tookMs + GRACE_MS, complete.signal, this.#answered.signal);
    await new Promise<void>(afterTurn);
    job.cancel(new Cancelled("WORKER_STOPPING"));
    await pause(GRACE_MS, this.#answered.signal);
  }

  finish(job: Job, outcome: Outcome): void {
    if (job.answer) return;
    this.ended = !job.cancelled && !outcome.suspend;
    job.finish(outcome);
    this.#answered.abort();
  }

  save(_: Job, { steps = [], children, wait, receive }: SaveRequest): Promise<Saved> {
    const isNew = children || wait || receive || steps.some(({ replace }) => !replace);
    return isNew ? never() : Promise.resolve(create(SavedSchema));
  }

  contact(): Promise<void> {
    return never();
  }

  sinkOf(): Sink {
    return { emit: async () => {}, log() {}, progress() {} };
  }

  runOptions(): { observer: Trace } {
    return { observer: this.trace };
  }
}
