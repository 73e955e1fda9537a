import { createHash } from "node:crypto";
import type { Deadline } from "./deadline.js";
import type { Policy } from "./policy.js";

/** The calls that may have an effect outside of their task, or take something from there. */
const ACTING = ["step", "start", "startAll", "call", "onAbort", "receive", "closeInbox"] as const;

/** The calls whose failures the journal keeps. */
type Journaled = (typeof ACTING)[number] | "sleep" | "result" | "waitAll" | "waitAny";

export type CallKind = Journaled | "checkpoint" | "saved";

/** What the members of one `Promise.race` or `Promise.any` share. */
export interface Race {
  decided: boolean;
  /** What takes the error of its first member. */
  onError?: unknown;
  /** Another member has the same, so it is a `Promise.race`, which an error decides too. */
  endsWithError?: boolean;
}

/** The functions of the SDK's own steps that only announce a failure. By these, the handler has not gone on after it. */
export const reports = new WeakSet<object>();

/** One call of a handler, from when it is made until the handler has its outcome. */
export class Call {
  /** The same for all tries of a name. */
  readonly key: string;
  /** The number of earlier calls with this key, by the same step or by the handler. */
  nth = 0;
  /** Of a step: its options, and the number of its latest try. */
  policy?: Policy;
  tries = 0;
  /** As in `TryOptions`. It is also set if the step is only replayed. */
  decision = false;
  /** Of a step: its function is in `reports`. */
  onlyReports = false;
  /** Of a step: its function has not ended. */
  open = true;
  /** The number of waits that are not over: its own, and those of the calls inside it. */
  waits = 0;
  /** A call inside this step has rejected with `Suspended`, so the step has no outcome. */
  unwound = false;
  /** The function of this step has taken its signal, so it may stop early. */
  tookSignal = false;
  /** The handler has passed its promise to `Promise.race` or the like. */
  combined = false;
  /** The latest race that it may be part of, and the promise that stands for it there. */
  race?: Race;
  member?: Promise<unknown>;
  /** Of a step: its function has received an outcome since its last call, and so may be working. */
  resumed = false;
  /** Of a step: its function has sent an item of data. */
  emitted = false;
  /** The balancer has stored what decides its outcome, so each pass gets the same error without the journal. */
  settled = false;
  /** Of a wait with a timeout: the name of the sleep that it races. */
  timer?: string;
  /** The nearest deadline of the steps around it, and of a step: the one for the calls inside it. */
  deadline?: Deadline;
  innerDeadline?: Deadline;
  /** Is called when the handler awaits it after it has lost a race. */
  onRevival?: () => void;
  /** Ends its present pause in a wait. */
  wake?: () => void;
  /** Set once its promise has its outcome, with the race that it had lost by then. */
  released?: { lost?: Race };
  #stem?: string;

  /**
   * `outer` is the step whose function has made the call. `madeAt` orders the calls and failures of a pass. The name is
   * as the handler has passed it, and may be invalid.
   */
  constructor(
    readonly kind: CallKind,
    readonly name: string,
    readonly outer: Call | undefined,
    readonly madeAt: number,
  ) {
    this.key = `${kind} ${String(name)}`;
  }

  /** Identifies the call in each pass. The IDs of the calls inside a step begin with its ID and a slash. */
  get id(): string {
    return this.idOf(this.nth);
  }

  /** Returns the ID of another try of this call. A hash, so that its size does not depend on the name. */
  idOf(nth: number): string {
    this.#stem ??= (this.outer ? `${this.outer.id}/` : "") + shortHash(this.key);
    return nth === 0 ? this.#stem : `${this.#stem}.${nth}`;
  }

  /** It is one try of the step around it. */
  get isTry(): boolean {
    return this.key === this.outer?.key;
  }

  get journaled(): boolean {
    return this.kind !== "checkpoint" && this.kind !== "saved";
  }

  /** Its outcome keeps its place among the others. Not so the later calls of a checkpoint, which have no limit. */
  get ordered(): boolean {
    return this.journaled || (this.kind === "checkpoint" && this.nth === 0);
  }

  get acts(): boolean {
    return (ACTING as readonly string[]).includes(this.kind);
  }

  /** A step around it has timed out, so nothing wants its outcome. */
  get expired(): boolean {
    return !!this.deadline?.signal.aborted;
  }

  /** Another call has won a race against it. */
  get lost(): boolean {
    return !!this.race?.decided;
  }

  /** Its outcome has reached the handler: not only a race that was decided without it. */
  get delivered(): boolean {
    return !!this.released && !(this.race && this.race === this.released.lost);
  }

  /** Returns the steps around it that have not ended, the nearest first. */
  around(): Call[] {
    const steps: Call[] = [];
    for (let step = this.outer; step; step = step.outer) if (step.open) steps.push(step);
    return steps;
  }
}

export function shortHash(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64url").slice(0, 11);
}
