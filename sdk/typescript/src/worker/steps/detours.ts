import { shortHash, type Call } from "./call.js";
import type { Failures } from "./failures.js";
import type { StoredFailure } from "./records.js";
import type { Copy } from "./stand-in.js";

/** So many calls after a failure with an inexact copy are noted. */
const NEXT_CALLS = 3;

/** A failure in the journal, which the code has received. */
export interface Followed {
  call: Call;
  /** As `Call.madeAt`. */
  at: number;
  failure: StoredFailure;
  copy: Copy;
}

/** A replayed failure after which the code has not yet done what it did the first time. */
export interface Detour extends Followed {
  /** The failure as earlier passes have left it. */
  before: StoredFailure;
  /** The IDs of the calls that are still to come. */
  missing: Set<string>;
  /** The next call in this pass. */
  instead?: Call;
}

/**
 * Notes the calls that follow the failures of a handler, or of one step's function, and sees when a replay goes another
 * way. That alone changes nothing, since a deploy does it too. It matters for a poller, and for code that a copy has
 * misled.
 */
export class Detours {
  /** Those whose `then` or `next` is not complete. */
  readonly #unfollowed = new Set<Followed>();
  readonly #open = new Set<Detour>();
  /** Those on which an earlier pass has acted, until this pass makes the call in their `then`. */
  readonly #unconfirmed = new Set<Detour>();
  #lastInexact?: Followed;
  /** The ID of the latest step or child. It stays `null` after a checkpoint, from which a replay may skip calls. */
  #lastAction?: string | null;

  constructor(private readonly failures: Failures) {}

  /** The next call decides whether a replayed failure is dropped. */
  get undecided(): boolean {
    return [...this.#open].some(({ instead, copy }) => !instead || copy.needed?.size);
  }

  add(followed: Followed, isReplayed: boolean): void {
    const { failure, copy } = followed;
    const next = failure.next?.filter((id) => !isCheckpoint(id)) ?? [];
    const { then = next[0] } = failure;
    const missing = new Set(then ? [then, ...next] : []);
    if (isReplayed) {
      const detour = { ...followed, before: { ...failure, then }, missing };
      this.#open.add(detour);
      if (failure.acted && failure.then) this.#unconfirmed.add(detour);
    }
    if (!failure.then) this.#unfollowed.add(followed);
    if (!copy.exact) this.#lastInexact = followed;
  }

  /** Notes a call that the code has made. A checkpoint has its `value`. */
  follow(call: Call, value?: Uint8Array): void {
    if (value) this.#lastAction = null;
    else if (call.acts && this.#lastAction !== null) this.#lastAction = call.id;
    if (!value) this.confirm(call);
    for (const followed of this.#unfollowed) {
      const { failure, copy } = followed;
      const id = value ? `${call.id}=${shortHash(value)}` : call.id;
      const next = [...new Set(failure.next).add(id)].filter(
        (each) => !(failure.acted && isCheckpoint(each)),
      );
      if (!value && !failure.then) this.failures.note(followed.call, { then: id, ...copy.tests?.soFar });
      if (!copy.exact && next.length <= NEXT_CALLS) this.failures.note(followed.call, { next });
      else if (failure.then) this.#unfollowed.delete(followed);
    }
  }

  /** Notes that the code has made a call, or need not make it. */
  confirm(call: Call): void {
    for (const detour of this.#unconfirmed) {
      if (detour.before.then !== call.id) continue;
      this.#unconfirmed.delete(detour);
      this.failures.note(detour.call, { ...detour.copy.tests?.soFar });
    }
    for (const detour of this.#open) {
      detour.instead ??= call;
      detour.missing.delete(call.id);
      if (detour.missing.size > 0 || (!detour.before.then && detour.copy.needed?.size)) continue;
      this.#open.delete(detour);
      this.#unfollowed.add(detour);
    }
  }

  /** Makes a replay get as far as this pass: the code may look at an error long after it. */
  noteSuspension(): void {
    const { call, failure } = this.#lastInexact ?? {};
    const next = failure?.next?.slice(0, NEXT_CALLS) ?? [];
    if (next.length < NEXT_CALLS) return;
    this.failures.note(call!, { next: [...new Set(next.concat(this.#lastAction ?? []))] });
  }

  /** Returns the failures on which an earlier pass has acted, and whose next call this pass has not made. */
  unconfirmed(): Detour[] {
    return [...this.#unconfirmed];
  }

  /** Returns the failures that stay, although this call after them may be that of a loop's later round. */
  earlierRounds(call: Call): Detour[] {
    return [...this.#open].filter((detour) => {
      const { before, instead } = detour;
      const mayPoll = !!before.moved || (!before.acted && call.kind === "sleep");
      return instead === call && mayPoll && hasStrayed(detour) && !isNextRound(detour);
    });
  }

  /** Returns the failures that must not stay if the code begins that call, or if it ends. */
  against(call?: Call): Detour[] {
    // Earlier passes have not got beyond an expected call that begins anew.
    for (const detour of this.#open)
      if (call && detour.before.next?.includes(call.id)) this.#open.delete(detour);
    const earlier = [...this.#open].filter(({ at }) => !call || at < call.madeAt);
    return earlier.filter((detour) => detour.copy.needed?.size || isNextRound(detour));
  }
}

/** Reports whether the call belongs to a later round of a loop that polls with one name, and must run again. */
export function isNextRound(detour: Detour): boolean {
  const { call, before, instead } = detour;
  return !call.decision && !before.acted && instead?.kind === "sleep" && hasStrayed(detour);
}

function hasStrayed({ call, before, missing }: Detour): boolean {
  return !call.isTry && missing.has(before.then!);
}

function isCheckpoint(id: string): boolean {
  return id.includes("=");
}
