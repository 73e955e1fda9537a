import { isError, messageOf, unwrap } from "../../causes.js";
import type { Call } from "./call.js";
import { Suspended } from "./errors.js";
import type { Failures } from "./failures.js";
import type { StoredFailure } from "./records.js";
import type { Copy } from "./saved-error.js";

/** So many calls after a failure are noted, to see whether a replay goes the same way. */
const NEXT_CALLS = 3;
/** So many failures, the latest, also note the last call before a suspension. */
const FOLLOWED_FAILURES = 8;
/** The latest also notes each of so many calls at once, in case of a crash. Each costs a record. */
const FOLLOWED_CALLS = 32;

/** What an error means that names no failure: the code has decided about its task, has a bug, or either. */
export type Meaning = "verdict" | "bug" | "unclear";

/** A failure that the handler has received in this pass. */
export interface Received {
  call: Call;
  thrown: unknown;
  /** As `Call.madeAt`, and on the clock of `performance.now`. */
  at: number;
  time: number;
  /** When the latest call before it was made that has succeeded or started something. */
  fruitBefore?: number;
  /** Absent if the journal does not keep it, as that of a child. */
  failure?: StoredFailure;
  /** How well the journal can make its error again. */
  copy?: Copy;
  /** It is of an earlier pass, which has or has not acted on it. */
  replayed?: "acted" | "idle";
  /** It is the timeout of a wait, or a try of a step that the SDK repeats. */
  timedOut?: boolean;
  retried?: boolean;
}

/**
 * The failures that a handler, or the function of one step, has received in this pass, and what it has done after
 * them. That decides which of them the next pass repeats.
 */
export class Trail {
  readonly #received: Received[] = [];
  /** Those whose `next` is not complete. */
  readonly #unfollowed = new Set<Received>();
  /** Those on which the code has not acted, by the keys of their calls. */
  readonly #unacted = new Map<string, Received[]>();
  /** The latest of each key, until that call is made again. */
  readonly #latest = new Map<string, Received>();
  /** Replayed failures that may not apply, each with those of its `next` calls that are still to come. */
  readonly #doubts = new Map<Received, Set<string>>();
  /** When the latest call was made that began something, that has succeeded or started something, and that waits. */
  #begunAt = 0;
  #fruitAt = 0;
  #waitAt = 0;
  /** The number of calls since the first failure. */
  #calls = 0;
  /** The failures whose copies are inexact, and `#calls` at the latest of them. */
  readonly #inexact: Received[] = [];
  #inexactAt = 0;
  /** The failed call after which the code has made no other, and the shapes of the loops that went on after one. */
  #justFailed?: Call;
  readonly #loops = new Set<string>();
  /** The ID of the latest step or child. It stays `null` after a checkpoint, from which a replay may skip calls. */
  #lastAction?: string | null;

  constructor(private readonly failures: Failures) {}

  /** The replayed failures after which the code has not yet done what it did the first time. */
  get doubts(): Received[] {
    // Code that has seen no difference in a copy has other reasons for another way, such as a deploy.
    const mayMislead = ({ replayed, copy }: Received) =>
      replayed !== "acted" || copy!.partial || copy!.consulted;
    return [...this.#doubts.keys()].filter(mayMislead);
  }

  add(received: Received): void {
    received.fruitBefore = this.#fruitAt;
    this.#received.push(received);
    const { call, failure, copy, replayed } = received;
    if (!failure) return;
    this.#justFailed = call;
    if (!copy?.exact) {
      this.#inexact.push(received);
      this.#inexactAt = this.#calls;
    }
    this.#latest.set(call.key, received);
    if (!failure.acted) {
      const tries = this.#unacted.get(call.key) ?? [];
      tries.push(received);
      this.#unacted.set(call.key, tries);
    }
    // An exact error that the code has acted on stays, whatever a deploy has changed.
    if (failure.acted && copy?.exact) return;
    this.#unfollowed.add(received);
    if (replayed && failure.next) this.#doubts.set(received, new Set(failure.next));
    // A failure that nothing rests on can occur again, which is better than an error of the wrong class.
    if (!replayed && !copy?.unknown) this.failures.put(call, failure);
  }

  /** Notes a call that the code has made. `id` tells it from those that the code might have made instead. */
  follow(call: Call, id: string, inTurn: boolean): void {
    if (call.acts || call.kind === "sleep" || call.kind === "checkpoint") this.#begunAt = call.madeAt;
    if (call.kind !== "step" && this.#begunAt === call.madeAt) this.#fruitAt = call.madeAt;
    if (call.kind === "checkpoint") this.#lastAction = null;
    if (call.acts && this.#lastAction !== null) this.#lastAction = id;
    this.#calls++;
    this.#noteLoop(call);
    this.#noteRetry(call, inTurn);
    if (call.acts) this.#noteAction(call);
    for (const received of this.#unfollowed) {
      const failure = received.failure!;
      const next = failure.next ?? [];
      if (this.#doubts.has(received) || next.includes(id)) continue;
      if (next.length >= NEXT_CALLS || (failure.acted && received.copy?.exact))
        this.#unfollowed.delete(received);
      else if (call.journaled || !failure.acted) this.#change(received, { next: [...next, id] });
    }
    const latest = this.#inexact.at(-1);
    const isRecent = this.#calls - this.#inexactAt <= FOLLOWED_CALLS;
    if (latest && isRecent && !this.#doubts.has(latest)) this.#noteLastAction(latest);
  }

  noteSuspension(): void {
    for (const received of this.#inexact.slice(-FOLLOWED_FAILURES)) this.#noteLastAction(received);
  }

  /** Notes that the code has made a call, or need not make it. */
  confirm(id: string): void {
    for (const [received, pending] of this.#doubts) {
      pending.delete(id);
      if (pending.size === 0) this.#doubts.delete(received);
    }
  }

  /** Ends the doubts that expect a call which now begins anew: earlier passes have not got beyond it. */
  settle(id: string): void {
    for (const received of this.#doubts.keys())
      if (received.failure!.next!.includes(id)) this.#doubts.delete(received);
  }

  succeeded({ madeAt }: Call): void {
    this.#fruitAt = Math.max(this.#fruitAt, madeAt);
  }

  unwound({ madeAt }: Call): void {
    this.#waitAt = Math.max(this.#waitAt, madeAt);
  }

  /**
   * Reports whether the code has passed on a failure, and so must fail although a wait has unwound it. A wait that it
   * has made after the failure may be its way to undo something, and comes first.
   */
  beatsSuspension(thrown: unknown): boolean {
    return !lacksWinner(thrown) && this.nearestIn(thrown).some(({ at }) => at > this.#waitAt);
  }

  /** Forgets the failures whose calls must run again after the code has thrown. */
  forget(thrown: unknown, meaning: Meaning): void {
    const isVerdict = meaning === "verdict";
    const nearest = this.nearestIn(thrown);
    const escaped = nearest.length > 0 || isVerdict ? nearest : this.#quotedIn(thrown);
    // One retry keeps all decisions, for a bug that is mended. If it gets no further, the error may sum up a loop.
    const stalls = escaped.length === 0 && meaning === "unclear";
    const isStuck = stalls && this.#received.some(({ failure }) => failure?.stalled === this.#calls);
    const goes = escaped.length === 0 && isVerdict ? () => true : this.#ruleFor(escaped);
    const isDecision = ({ timedOut, failure, at }: Received) =>
      timedOut && (failure?.acted || at < this.#begunAt);
    const gone = this.#received.filter(
      (each) => !isDecision(each) && (goes(each) || (isStuck && this.#loops.has(shapeOf(each.call)))),
    );
    const kept = escaped.some(({ failure }) => failure?.kept) ? 2 : 1;
    const goneIds = new Set(gone.map(({ call }) => call.id));
    for (const received of this.#received) {
      const { call, failure } = received;
      if (!failure || this.failures.of(call) !== failure) continue;
      // What follows a call that runs again may change.
      const end = failure.next?.findIndex((id) => goneIds.has(id)) ?? -1;
      if (end >= 0) this.#change(received, { next: failure.next!.slice(0, end + 1) });
      if (escaped.length > 0 && (failure.kept ?? 0) < kept) this.#change(received, { kept });
      if (stalls) this.#change(received, { stalled: this.#calls });
    }
    for (const { call } of gone) this.failures.forget(call);
  }

  /** Returns a function that selects the failures to forget together with those that have escaped. */
  #ruleFor(escaped: Received[]): (received: Received) => boolean {
    const keys = new Set(escaped.map(({ call }) => call.key));
    const stems = new Set(escaped.map(({ call }) => stemOf(call)));
    const first = escaped[0]?.at ?? Infinity;
    const fruitBefore = escaped[0]?.fruitBefore ?? 0;
    // The third attempt in a row ends with a failure of the first, so the code collects them.
    const collects = escaped.some(({ failure }) => failure?.kept === 2);
    // One earlier failure of the same kind may be a decision, and costs one more retry at most.
    const kinds = new Set(escaped.map(kindOf));
    const alike = new Set(this.#received.filter((each) => each.at < first && kinds.has(kindOf(each))));
    return (received) => {
      const { call, at, failure } = received;
      if (keys.has(call.key) || at > this.#begunAt) return true;
      const stem = stemOf(call);
      const isOfLoop = !!stem && stems.has(stem);
      if (collects && failure?.kept)
        return isOfLoop || at > fruitBefore || (alike.size > 1 && alike.has(received));
      // An earlier failure may have led to the one that has escaped. A later one can't.
      return at > first && (isOfLoop || at > this.#fruitAt);
    };
  }

  /** Returns the failures that an error is, wraps or groups, without their own causes, oldest first. */
  nearestIn(thrown: unknown): Received[] {
    try {
      // Several steps may throw the same string or object. It then stands for the latest of them.
      const known = new Map(this.#received.map((received) => [received.thrown, received]));
      const inside = [...unwrap(thrown, (error) => known.has(error))];
      return inside.flatMap((error) => known.get(error) ?? []).sort((a, b) => a.at - b.at);
    } catch {
      return []; // a getter or a proxy has thrown
    }
  }

  /** Returns the failures whose messages an error repeats, as a wrapper without a `cause` does. */
  #quotedIn(thrown: unknown): Received[] {
    const message = messageOf(thrown);
    const isQuoted = (text: string) => text.length >= 4 && message.includes(text);
    return this.#received
      .filter((received) => isQuoted(messageOf(received.thrown).split(": ")[0]!))
      .slice(-1);
  }

  #noteRetry(call: Call, inTurn: boolean): void {
    const received = this.#latest.get(call.key);
    this.#latest.delete(call.key);
    if (!received || received.failure!.again !== undefined) return;
    // A replay must not skip the calls that the SDK counts.
    const paused = !inTurn && !received.failure!.next && !received.timedOut && !received.retried;
    this.#change(received, { again: paused ? Math.ceil(performance.now() - received.time) : 0 });
  }

  /** Makes a replay with an inexact copy get as far as this pass: the code may look at an error long after it. */
  #noteLastAction(received: Received): void {
    const { call, failure } = received;
    const { next = [], acted } = failure!;
    const last = this.#lastAction;
    if (!acted || next.length < NEXT_CALLS || this.failures.of(call) !== failure) return;
    if (last ? next.includes(last) : next.length === NEXT_CALLS) return;
    this.#change(received, { next: next.slice(0, NEXT_CALLS).concat(last ?? []) });
  }

  #noteLoop(call: Call): void {
    const failed = this.#justFailed;
    this.#justFailed = undefined;
    if (failed && failed.key !== call.key && shapeOf(failed) === shapeOf(call))
      this.#loops.add(shapeOf(call));
  }

  #noteAction(call: Call): void {
    for (const [key, tries] of this.#unacted) {
      if (key === call.key) continue;
      this.#unacted.delete(key);
      for (const received of tries) {
        // The value of a checkpoint may change, which must not undo a decision.
        const next = received.failure!.next?.filter((id) => !id.includes("="));
        this.#change(received, { acted: true, next: next?.length ? next : undefined });
      }
    }
  }

  #change({ call, failure }: Received, note: Partial<StoredFailure>): void {
    this.failures.put(call, Object.assign(failure!, note));
  }
}

/** Reports whether `Promise.any` has given up because one of its members was unwound. */
function lacksWinner(thrown: unknown): boolean {
  const isUnwoundAny = (error: unknown) =>
    isError(error) &&
    error.message === "All promises were rejected" &&
    [...unwrap(error)].some((member) => member instanceof Suspended);
  try {
    return [...unwrap(thrown)].some(isUnwoundAny);
  } catch {
    return false; // a getter or a proxy has thrown
  }
}

/** Returns what the names of a loop have in common, such as "mail" for "mail/7". */
function stemOf({ name }: Call): string | undefined {
  return /^(\D+)[/:][^/:]+$/.exec(String(name))?.[1] ?? /^(\D+)[-_ .]\d+$/.exec(String(name))?.[1];
}

/** Like `stemOf`, but also for a number in any other place, as in "user/7/mail". */
function shapeOf(call: Call): string {
  return stemOf(call) ?? call.key.replace(/\d+/g, "0");
}

/** Returns what the failures of one outage have in common. */
function kindOf({ thrown }: Received): string {
  try {
    const { constructor, code, reason } = Object(thrown) as { code?: unknown; reason?: unknown };
    return `${constructor?.name} ${String(code ?? reason)}`;
  } catch {
    return ""; // a getter or a proxy has thrown
  }
}
