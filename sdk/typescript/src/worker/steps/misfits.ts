// A misfit is an error that the SDK gives a handler because today's code does not fit what the run has saved. The
// handler may catch it like any `Fail`. If it does not, the attempt leaves the run as a crash would, and a function
// that retries any errors is retried, which leaves time for a rollback.

import { isInstance, unwrap } from "../../causes.js";
import { Fail, Retry } from "../fail.js";
import { unnoticed } from "./stand-in.js";

/** Returns what the log says after the function's name: the problem, and the advice. It must not quote user data. */
type Description = (taskId: string) => string;

/** Bad data causes misfits too, so this names no culprit. */
export const ROLLBACK_ADVICE = "roll back if a deploy has caused this; otherwise cancel the run";

/** The copy of an error keeps this field, so a misfit stays one if the handler throws it again after a wait. */
const MARK = Symbol.for("reparto.misfit");
const descriptions = new WeakMap<Fail, Description>();

/** Marks an error as a misfit, and returns it. */
export function asMisfit<E extends Fail>(error: E, describe: Description): E {
  descriptions.set(error, describe);
  return Object.defineProperty(error, MARK, { value: true });
}

/** Returns the misfit that an error passes on, unless another `Fail` around or beside it decides. It never throws. */
export function misfitIn(thrown: unknown): Fail | undefined {
  const isFinal = (error: unknown): error is Fail => isInstance(error, Fail) && !isInstance(error, Retry);
  const final = unnoticed(() => outermost(thrown).filter(isFinal));
  return final.every(isMarked) ? final[0] : undefined;
}

/** Reports whether an error is or wraps `inner`, with no other `Fail` around or beside that. It never throws. */
export function passesOn(thrown: unknown, inner: unknown): boolean {
  return unnoticed(() => {
    const errors = outermost(thrown, inner);
    return errors.includes(inner) && !errors.some((error) => error !== inner && isInstance(error, Fail));
  });
}

/** Returns the text for the log. `call` is the name of the call that has failed with the misfit, in quotes. */
export function logTextOf(misfit: Fail, taskId: string, call: string): string {
  const ofCopy = `did not fit what task ${taskId} has saved, in ${call}: ${ROLLBACK_ADVICE}`;
  return descriptions.get(misfit)?.(taskId) ?? ofCopy;
}

/** Returns an error and those inside it, but none inside a `Fail` or inside `leaf`. */
function outermost(thrown: unknown, leaf?: unknown): unknown[] {
  return [...unwrap(thrown, (error) => error === leaf || isInstance(error, Fail))];
}

function isMarked(error: Fail): boolean {
  try {
    return Object.hasOwn(error, MARK);
  } catch {
    return false; // a proxy has thrown
  }
}
