import { pause } from "../../abort.js";
import { isError } from "../../causes.js";
import { quote } from "../../check.js";
import { warnOnce } from "../../doubts.js";
import { Fail } from "../fail.js";
import { giveBack, isUnexpected } from "../failure.js";
import { shortHash, type Call } from "./call.js";
import { ChildFailed, TryFailed, WaitTimeout } from "./errors.js";
import { Failures } from "./failures.js";
import type { RunHost } from "./host.js";
import { PATIENCE_MS, type Order } from "./order.js";
import type { StoredFailure } from "./records.js";
import type { Copy } from "./saved-error.js";
import { Trail, type Received } from "./trail.js";

/** A pass repeats the pauses of a loop that polls with one name only if they take less than this. */
const LONGEST_POLLING_MS = 10_000;

/** A failure notes at most so many of the calls that begin side by side after it. */
const LED_CALLS = 8;

/** The reasons of a `Fail` that the SDK throws for a bug, and that so is no decision of the handler. */
const BUGS = ["STEP_VALUE_INVALID", "INVALID_PAYLOAD"];
/** The errors that JavaScript throws for a bug. */
const BUG_CLASSES = [TypeError, ReferenceError, RangeError, SyntaxError];

/** Gives a handler the failures of earlier passes again, and records those of this one. */
export class Replay {
  readonly failures: Failures;
  /** By the step whose function has received a failure. That of the handler has no key. */
  readonly #trails = new Map<Call | undefined, Trail>();
  /** The latest failure that the journal keeps, in any step or outside. */
  #latest?: Received;

  /** `stop` unwinds the handler, and ends its attempt with that error. */
  constructor(
    private readonly host: RunHost,
    stored: Map<string, StoredFailure>,
    private readonly order: Order,
    private readonly stop: (verdict: Fail) => void,
  ) {
    this.failures = new Failures(stored);
  }

  /** Returns nothing while the handler, or the function of that step, has received no failure. */
  trailOf(scope: Call | undefined): Trail | undefined {
    return this.#trails.get(scope);
  }

  /** Lets a call stand for the last try of a long polling, whose pauses might use up each attempt. */
  skipPolls(call: Call): void {
    const budget = Math.min(
      LONGEST_POLLING_MS,
      Number(this.host.assigned.attemptRemainingMs) / 4 || Infinity,
    );
    for (let left = this.failures.polls(call, budget); left > 0; left--) {
      this.order.skip(() => call.id);
      this.trailOf(call.outer)?.confirm(call.id);
      call.nth++;
    }
  }

  /** Notes a call that is made. A checkpoint has its `value`. */
  follow(call: Call, value?: Uint8Array): void {
    const trail = this.trailOf(call.outer);
    if (!trail) return;
    const id = idOf(call, value);
    trail.confirm(id);
    trail.follow(call, id, this.order.inTurn);
  }

  /** Returns the error that a call has had in an earlier pass. `isSaved` means that its name has a value. */
  errorOf(call: Call, isSaved: boolean): Copy | undefined {
    const failure = this.failures.of(call);
    if (!failure || failure.doubted) return undefined;
    // A worker that knows no journal has run the step again.
    if (isSaved && failure.again === undefined) return void this.failures.forget(call);
    return this.host.errors.rebuild(failure.error);
  }

  /** Reports whether a step runs only because the handler needs its real error. */
  mustFail(call: Call): boolean {
    return !!this.failures.of(call)?.doubted;
  }

  /** Call it when a step has its value. */
  succeeded(call: Call): void {
    this.trailOf(call.outer)?.succeeded(call);
    if (!this.mustFail(call)) return;
    this.failures.forget(call);
    const message =
      `the step ${quote(call.name)} had failed, and the handler had acted on that; it has run again and succeeded: ` +
      "check what both branches have done, add the class of its error to the worker's errors, and retry the task";
    this.stop(new Fail("STEP_OUTCOME_CHANGED", message));
  }

  /** Notes that the handler receives an error. `source` is its copy if it is replayed, or whether to record it. */
  failed(call: Call, thrown: unknown, at: number, source: Copy | boolean): void {
    const received: Received = { call, thrown, at, time: performance.now() };
    received.timedOut = thrown instanceof WaitTimeout;
    received.retried = thrown instanceof TryFailed;
    if (source === true) {
      received.failure = { error: this.host.errors.save(thrown) };
      received.copy = this.host.errors.rebuild(received.failure.error);
    } else if (source) {
      received.failure = this.failures.of(call);
      received.copy = source;
      received.replayed = received.failure?.acted ? "acted" : "idle";
      if (source.unknown && source.unknown === Object(thrown).constructor?.name) this.#advise(received);
      source.consulted = false; // so far only the SDK has looked at it
    }
    const trail = this.trailOf(call.outer) ?? new Trail(this.failures);
    this.#trails.set(call.outer, trail);
    trail.add(received);
    if (received.failure && !received.retried) this.#latest = received;
  }

  /** Notes that a call begins, which may save `name`. A retry that keeps this name must keep the failures before it. */
  led(call: Call, name: string, stored: ReadonlySet<string>): void {
    const { call: failed, failure, at } = this.#latest ?? {};
    if (!failure || at! > call.madeAt || this.failures.of(failed!) !== failure || stored.has(name)) return;
    const { led = [] } = failure;
    if (led.length === LED_CALLS || led.some((each) => each === name || stored.has(each))) return;
    this.failures.put(failed!, Object.assign(failure, { led: [...led, name] }));
  }

  /** Returns the name of the innermost call whose error the handler, or the function of that step, has thrown. */
  culprit(scope: Call | undefined, thrown: unknown): string {
    const [first] = this.trailOf(scope)?.nearestIn(thrown) ?? [];
    if (!first) return "";
    if (first.call.kind === "waitAll" && first.thrown instanceof ChildFailed) return first.thrown.child.name;
    return this.culprit(first.call, first.thrown) || String(first.call.name);
  }

  /**
   * Returns nothing if a call may begin something new. Otherwise the handler has not yet done what it did after a
   * failure: the promise resolves when it has, or when it is stopped.
   */
  admit(call: Call, value?: Uint8Array): Promise<void> | undefined {
    const trail = this.trailOf(call.outer);
    if (!trail) return undefined;
    const id = idOf(call, value);
    // A step that continues is no other way. To hold it back would also hold the outcomes behind those inside it.
    const isNew = !this.order.hasBegun(call);
    const objects = ({ at, failure, replayed }: Received) =>
      isNew && at < call.madeAt && !failure!.next?.includes(id) && (call.journaled || replayed === "idle");
    const decide = () => {
      this.#runAgain(trail.doubts.filter(objects));
      trail.settle(id);
    };
    const objections = trail.doubts.filter(objects);
    if (objections.length === 0) return void decide();
    // The missing call may be that of a branch which is about to come. To misjudge an action would fail the task.
    const isPatient = this.order.overlapped || objections.some(({ replayed }) => replayed === "acted");
    return pause(isPatient ? PATIENCE_MS : 0, this.host.signal).then(decide);
  }

  /** Call it when the handler, or the function of that step, has ended. */
  checkEnd(scope: Call | undefined): void {
    this.#runAgain(this.trailOf(scope)?.doubts.filter(({ copy }) => !copy!.exact) ?? []);
  }

  /** Call it when a wait has unwound the handler. */
  noteSuspension(): void {
    for (const trail of this.#trails.values()) trail.noteSuspension();
  }

  /** Forgets what must run again after the handler, or the function of that step, has thrown. */
  forget(scope: Call | undefined, thrown: unknown): void {
    const isBug = isError(thrown) && thrown instanceof Fail && BUGS.includes(thrown.reason);
    const isVerdict = !isBug && (!isUnexpected(thrown) || !!this.host.retries?.(thrown));
    const mayBeVerdict = !isBug && !BUG_CLASSES.some((each) => isError(thrown) && thrown.name === each.name);
    this.trailOf(scope)?.forget(thrown, isVerdict ? "verdict" : mayBeVerdict ? "unclear" : "bug");
  }

  /** Gives up failures after which the handler has gone another way, so that the next pass runs their steps. */
  #runAgain(doubts: Received[]): void {
    if (doubts.length === 0) return;
    for (const received of doubts) {
      const { call, failure, replayed, copy } = received;
      if (!copy!.exact) this.#advise(received);
      if (replayed === "acted") this.failures.put(call, Object.assign(failure!, { doubted: true }));
      else this.failures.forget(call);
    }
    this.stop(giveBack(`the step ${quote(doubts[0]!.call.name)} must run again`));
  }

  #advise({ call, copy }: Received): void {
    const { unknown } = copy!;
    const remedy = unknown
      ? `declare its class with new Worker({ errors: [${unknown}] })`
      : "throw an error with small, plain fields";
    const message =
      `${this.host.assigned.function}: a replay has only an inexact copy of the error of ${quote(call.name)}, ` +
      `and runs that step again if the handler then goes another way: ${remedy}`;
    warnOnce(`error ${unknown}`, message, this.host.logger);
  }
}

/** A checkpoint with another value is another call: the handler has continued from a later one. */
function idOf(call: Call, value: Uint8Array | undefined): string {
  return value ? `${call.id}=${shortHash(value)}` : call.id;
}
