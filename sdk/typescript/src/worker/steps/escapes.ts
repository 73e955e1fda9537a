import { quote } from "../../check.js";
import { Fail } from "../fail.js";
import type { Call } from "./call.js";
import type { Detour, Detours } from "./detours.js";
import { asMisfit, passesOn } from "./misfits.js";
import type { Order } from "./order.js";

/**
 * Finds the replayed failures that the code has abandoned, and those among them that it lets escape. A failure is
 * abandoned if an earlier pass has acted on it, its error has lost its class, this pass has not made the call that
 * followed it then, and neither a cursor nor parallel branches explain that. To run such a step again would repeat
 * what its fallback has done.
 *
 * A skipped call alone shows no deploy: the same code may skip it because of the clock or the attempt's number.
 */
export class Escapes {
  /** Those that have left the function of a step, or the handler. */
  readonly #found: Detour[] = [];
  /** When the code has last called `saved`, as `Call.madeAt`. */
  #readAt = 0;

  constructor(private readonly order: Order) {}

  /** Notes a call of `saved`, whose value may make the code skip calls. */
  noteRead({ madeAt }: Call): void {
    this.#readAt = madeAt;
  }

  /** Returns the failures that the code with these detours has abandoned so far, oldest first. */
  abandoned(detours: Detours): Detour[] {
    // With parallel branches, the call that followed a failure may have been that of another branch.
    if (this.order.overlapped) return [];
    const mayFollowCursor = ({ before, at }: Detour) => before.moved || this.#readAt > at;
    return detours.unconfirmed().filter((detour) => hasLostClass(detour) && !mayFollowCursor(detour));
  }

  /** Call it when the code with these detours has thrown. */
  note(detours: Detours, thrown: unknown): void {
    if (detours.against().length > 0) return; // a copy has lacked something, which explains the other way
    this.#found.push(...this.abandoned(detours).filter(({ copy }) => passesOn(thrown, copy.thrown)));
  }

  /** Returns the call whose escaped failure an error passes on. */
  callIn(thrown: unknown): Call | undefined {
    return this.#found.find(({ copy }) => passesOn(thrown, copy.thrown))?.call;
  }
}

/** Reports whether a deploy has renamed the class of a failure's error, or has given it another base. */
function hasLostClass({ copy, before }: Detour): boolean {
  if (!copy.unknown) return false;
  const { next, hits, misses = [] } = before;
  if (hits) return !!copy.tests?.differFrom({ hits, misses });
  const now = copy.tests?.soFar;
  if (now?.hits.includes(copy.unknown)) return false;
  // Only an inexact copy has `next`, so the class was declared then.
  if (!next) return true;
  // The earlier tests are unknown. If the error was tested only in vain, the safe answer is yes.
  return !now || now.misses.length > 0;
}

/** Returns the error that ends the attempt of a handler which has thrown the escaped failure of that call. */
export function escaped({ name }: Call, cause: unknown): Fail {
  const problem = `the error of ${quote(name)}, after which an earlier attempt went on`;
  const advice = "roll back, or catch the saved error again";
  return asMisfit(
    new Fail("STEP_OUTCOME_CHANGED", `the handler no longer catches ${problem}: ${advice}`, { cause }),
    (task) => `no longer catches, in task ${task}, ${problem}: ${advice}`,
  );
}
