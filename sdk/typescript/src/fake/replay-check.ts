import { setTimeout } from "node:timers/promises";
import type { AssignTask } from "../gen/reparto/v1/worker_pb.js";
import type { Outcome } from "../worker/job.js";
import type { Call } from "../worker/steps/call.js";
import type { DryRun } from "./dry-run.js";
import type { Entry } from "./entry.js";
import { Trace } from "./trace.js";

/** Each replay costs as much as the pass so far. So beyond these saves, it checks one in each further tenth. */
const CHECKED_SAVES = 200;

/** What the next attempt would find if this one were interrupted now. */
interface Point {
  assigned: AssignTask;
  begun: Call[];
  afterMs: number;
}

/** Checks one attempt for the option `checkReplay`. */
export class ReplayCheck {
  readonly trace = new Trace();
  readonly #points: Point[] = [];
  readonly #beganAt = performance.now();
  #saves = 0;
  #nextPoint = 1;

  /** `assign` returns an assignment with all that is stored. `earlier` is of the attempt before, if that waited. */
  constructor(
    private readonly entry: Entry,
    private readonly assign: () => AssignTask,
    private readonly newDryRun: () => DryRun,
    private earlier?: ReplayCheck,
  ) {}

  /** Call it after each save. */
  notePoint(): void {
    if (++this.#saves < this.#nextPoint) return;
    this.#nextPoint = this.#saves < CHECKED_SAVES ? 0 : 1.1 * this.#saves;
    this.#addPoint();
  }

  /** Call it before the task forgets what it has saved. */
  noteEnd(): void {
    if (this.#nextPoint > 0 && this.#saves > 0) this.#addPoint();
    this.#nextPoint = 0;
  }

  /** Call it when the handler has ended. Resolves with the first problem, if there is one. */
  async judge({ suspend, failure }: Outcome): Promise<string | undefined> {
    this.noteEnd();
    const { earlier, trace } = this;
    const points = this.#points.splice(0, Infinity, ...this.#points.slice(-1));
    this.earlier = undefined;
    const begun = earlier ? (earlier.#points[0]?.begun ?? []) : [];
    const problem =
      trace.problem ?? (earlier && trace.differenceFrom(earlier.trace, begun, !suspend && !failure));
    if (problem) return problem;
    await setTimeout(2); // so that `Date.now()` has changed
    for (const { assigned, begun, afterMs } of points) {
      const replay = this.newDryRun();
      await replay.run(assigned, begun, afterMs);
      const difference = replay.trace.problem ?? replay.trace.differenceFrom(trace, begun, replay.ended);
      if (difference) return difference;
    }
    return undefined;
  }

  #addPoint(): void {
    const { steps, children } = this.entry;
    const isStored = ({ kind, name }: Call) => {
      if (kind === "startAll") return children.has(`${name}/0`);
      if (kind === "start" || kind === "call" || kind === "onAbort") return children.has(name);
      return kind !== "result" && kind !== "waitAll" && steps.has(name);
    };
    const assigned = this.assign();
    this.#points.push({
      assigned,
      begun: this.trace.begun(isStored),
      afterMs: performance.now() - this.#beganAt,
    });
  }
}
