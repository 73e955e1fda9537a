// What a retry repeats. docs/guides/workflows.md has these rules, which all SDKs share.

import { isInstance } from "../../causes.js";
import { quote } from "../../check.js";
import { WaitTimeout } from "./errors.js";
import { misfitIn } from "./misfits.js";
import { wrapped } from "./naming.js";
import type { Received, Series, Trail } from "./trail.js";

const LISTED_NAMES = 20;

export interface Repeats {
  /** The failures to forget. */
  repeated: Received[];
  /** The last retry should have repeated one of them, so the handler must run again at once. */
  isOverdue: boolean;
  /** The last failure of each name that may have led to the error: those that it wraps, or else all. */
  suspects: Received[];
}

/**
 * Judges the failures of a handler, or of the function of a step, that has ended with an error. Those up to
 * `keptUntil`, a time like `Received.at`, stay in any case: they have led to an abandoned failure.
 */
export function repeatsAfter(thrown: unknown, trail: Trail, keptUntil: number): Repeats {
  const isOpen = (series: Series) => series[0]!.at > keptUntil && !trail.saved.has(series);
  const open = [...trail.series.values()].filter(isOpen);
  const unhandled = open.filter((series) => !isHandled(series.at(-1)!)).flatMap(repeatable);
  if (misfitIn(thrown)) return { repeated: unhandled, isOverdue: false, suspects: [] };

  const handled = open.filter((series) => isHandled(series.at(-1)!));
  const freed = handled.filter((series) => !series.at(-1)!.call.decision).flatMap(repeatable);
  const named = wrapped(thrown, trail).flatMap((alike) => [...alike]);
  return {
    repeated: [...unhandled, ...freed],
    isOverdue: freed.some(({ call, failure }) => failure!.old && !call.isTry),
    suspects: (named.length > 0 ? named.filter(isOpen) : open).map((series) => series.at(-1)!),
  };
}

/** Reports whether each retry gets this failure again. The timeout of a wait needs no cure. */
export function isKept(received: Received): boolean {
  const { call, thrown } = received;
  return call.decision && isHandled(received) && !isInstance(thrown, WaitTimeout);
}

export function warningOfKept(kept: Received[]): string {
  const names = kept.map(({ call }) => quote(call.name));
  const rest = names.splice(LISTED_NAMES);
  const listed = names.join(", ") + (rest.length > 0 ? ` and ${rest.length} more` : "");
  return (
    `a handler has ended after the kept failure of ${listed}, which each retry gets again: ` +
    "if a retry should call that step, give it attempts or { decision: false }; " +
    'if nothing else has done its work, use "reparto retry ID --repeat NAME"'
  );
}

function isHandled({ failure }: Received): boolean {
  return !!(failure?.handled ?? failure?.acted);
}

function repeatable(series: Series): Received[] {
  return series.filter((each) => each.failure && !(isInstance(each.thrown, WaitTimeout) && isHandled(each)));
}
