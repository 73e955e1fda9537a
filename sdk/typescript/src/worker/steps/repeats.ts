// What a retry repeats. docs/reference/passes.md has these rules, which all SDKs share.

import { isInstance } from "../../causes.js";
import { quote } from "../../check.js";
import { failureOf, isUnexpected } from "../failure.js";
import { Cancelled } from "../handler.js";
import type { RetryPolicy } from "../retries.js";
import { WaitTimeout } from "./errors.js";
import { misfitIn } from "./misfits.js";
import { namedBy } from "./naming.js";
import type { Received, Series, Trail } from "./trail.js";

/** The reasons of a `Fail` that the SDK throws outside of a call, as from `json()`. */
const REFUSALS = ["STEP_VALUE_INVALID", "INVALID_PAYLOAD", "INVALID_STEP", "FEATURE_MISSING"];
const LISTED_NAMES = 20;

export interface Repeats {
  /** The failures to forget. */
  repeated: Received[];
  /** The error is from before the last retry, so the handler must run again at once. */
  stale?: boolean;
  /** As `FailureNote.behind`. */
  behind: Received[];
  warning?: string;
  /** A handled decision that stays, although the error names it. */
  kept?: Received;
}

/**
 * Judges the failures of a handler, or of the function of a step, that has ended with an error. Those up to
 * `keptUntil`, a time like `Received.at`, stay whatever the error is: they have led to an abandoned failure.
 */
export function repeatsAfter(
  thrown: unknown,
  trail: Trail,
  policies: RetryPolicy[],
  keptUntil: number,
): Repeats {
  const { named, unclear, byText } = namedBy(thrown, trail);
  const { retry, reason } = failureOf(thrown);
  const asksForRetry = retry || (isUnexpected(thrown) && policies.some((policy) => policy.retries(thrown)));
  const isFree = (series: Series) => series[0]!.at > keptUntil;
  const repeatable = (among: Series[]) =>
    among.filter(isFree).flatMap((series) => (trail.saved.has(series) ? [] : withoutDecisions(series)));

  const all = [...trail.series.values()].filter(isFree);
  const unhandled = repeatable(all.filter((series) => !isHandled(series)));
  if (misfitIn(thrown)) return { repeated: unhandled, behind: [] };

  const isStale = (series: Series) => series.at(-1)!.failure?.[asksForRetry ? "old" : "behind"];
  const chosen = repeatable(named);
  const ofQuotes = byText ? warningOfQuotes(repeatable(named.filter(isHandled))) : undefined;
  if (chosen.length > 0 && named.every(isStale))
    return { repeated: chosen, stale: true, behind: [], warning: ofQuotes };

  const handled = repeatable(all.filter(isHandled));
  const firstCall = asksForRetry ? Infinity : (named[0]?.[0]!.call.madeAt ?? Infinity);
  const repeats: Repeats = {
    repeated: [...unhandled, ...chosen],
    behind: all.flat().filter(({ at }) => at > firstCall),
    warning: ofQuotes,
    kept: named.filter(isFree).find(isKept)?.at(-1),
  };
  if (unclear.every(isHandled) && repeatable(unclear).length > 0)
    repeats.warning ??=
      `a retry calls none of ${listed(unclear.flat())} again, because their errors are alike, and the handler's ` +
      "error means only some: give each step an error of its own, and pass that on as the cause";
  if (named.length + unclear.length > 0 || handled.length === 0) return repeats;

  const isOwn = isUnexpected(thrown)
    ? policies.some((policy) => policy.names(thrown))
    : !REFUSALS.includes(reason) && !isInstance(thrown, Cancelled);
  if (!isOwn) return repeats;
  const warning =
    `the next attempt calls ${listed(handled)} again, although the handler had gone on after the failure: ` +
    "to keep a failure, give its step the option decision, or use new Worker({ keepFailures: true })";
  return { repeated: [...unhandled, ...handled], behind: [], warning };
}

function warningOfQuotes(repeated: Received[]): string | undefined {
  if (repeated.length === 0) return undefined;
  return (
    `a retry calls ${listed(repeated)} again, although the handler had gone on after the failure, because its own ` +
    "error quotes that one: if a fallback has done the step's work, use new Worker({ keepFailures: true })"
  );
}

function isKept(series: Series): boolean {
  return series.at(-1)!.call.decision && isHandled(series);
}

function isHandled(series: Series): boolean {
  const { failure } = series.at(-1)!;
  return !!(failure?.handled ?? failure?.acted);
}

function withoutDecisions(series: Series): Received[] {
  if (isKept(series)) return [];
  return series.filter(
    (each) => each.failure && !(isInstance(each.thrown, WaitTimeout) && isHandled([each])),
  );
}

function listed(failures: Received[]): string {
  const names = [...new Set(failures.map(({ call }) => quote(call.name)))];
  const rest = names.splice(LISTED_NAMES);
  return names.join(", ") + (rest.length > 0 ? ` and ${rest.length} more` : "");
}
