import { quote } from "../../check.js";
import { Fail } from "../fail.js";
import type { Call } from "./call.js";
import type { Detour, Detours } from "./detours.js";
import { asMisfit, passesOn } from "./misfits.js";

/**
 * Finds the replayed failures that an earlier pass has caught and acted on, and that the code now lets escape, as
 * after a deploy that renames the error's class. To run such a step again would repeat what its fallback has done.
 */
export class Escapes {
  /** Those that have left the function of a step, or the handler. */
  readonly #found: Detour[] = [];
  /** When the code has last called `saved`, as `Call.madeAt`. */
  #readAt = 0;

  /** Notes a call of `saved`, whose value may make the code skip calls. */
  noteRead({ madeAt }: Call): void {
    this.#readAt = madeAt;
  }

  /** Call it when the code with these detours has thrown, in a run without parallel branches. */
  note(detours: Detours, thrown: unknown): void {
    if (detours.against().length > 0) return; // a copy has lacked something, which explains the other way
    for (const detour of detours.abandoned()) {
      const mayFollowCursor = detour.before.moved || this.#readAt > detour.at;
      const isUnexplained = !detour.instead && !mayFollowCursor;
      if (isUnexplained && passesOn(thrown, detour.copy.thrown)) this.#found.push(detour);
    }
  }

  /** Returns the call whose escaped failure an error passes on. */
  callIn(thrown: unknown): Call | undefined {
    return this.#found.find(({ copy }) => passesOn(thrown, copy.thrown))?.call;
  }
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
