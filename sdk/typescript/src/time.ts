import { quote } from "./check.js";
import { isTemporalDuration, lengthOf, type TemporalDuration, type TemporalTime } from "./temporal.js";

const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const LONGEST_DURATION = 36_500 * UNITS.d;

type Part = `${number}${keyof typeof UNITS}`;

/**
 * A number of milliseconds, a `Temporal.Duration` without months and years, or a time with units: `"250ms"`, `"25s"`,
 * `"1.5h"`, `"1h 30m"`, `"7d"`.
 *
 * ## Times and durations
 *
 * | option | takes | refuses |
 * |---|---|---|
 * | a `Duration` | milliseconds, a string such as `"1h 30m"`, or a `Temporal.Duration` | months and years |
 * | a `Time` | a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime` | `Temporal`'s plain types |
 *
 * Months and years have no fixed length, and a type such as `PlainDateTime` has no time zone. A day counts as 24
 * hours, and a week as 7 days. A `ZonedDateTime` stands only for its instant: a cron schedule needs its own
 * `timeZone`. The SDK returns milliseconds and `Date`s, and also works where `Temporal` is missing.
 */
export type Duration = number | Part | `${Part}${string}${keyof typeof UNITS}` | TemporalDuration;

/** A point in time: a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export type Time = Date | TemporalTime;

/** Converts the option `name` to whole milliseconds, rounded up. An absent option is 0. */
export function milliseconds(name: string, value: Duration | undefined): number {
  if (value === undefined) return 0;
  const given = typeof value === "string" ? parse(value) : value;
  const ms = isTemporalDuration(given) ? lengthOf(name, given) : given;
  if (typeof ms === "number" && ms >= 0 && ms <= LONGEST_DURATION) return Math.ceil(ms);
  throw new RangeError(`invalid ${name} ${quote(value)}: pass milliseconds, or a time such as "25s" or "1h"`);
}

/** For a wait or a delay: returns `now` in place of a time that has passed. */
export function unlessPassed<T extends Duration | undefined>(value: T, now = 0): T | number {
  const sign = isTemporalDuration(value) ? value.sign : value;
  return typeof sign === "number" && sign < 0 ? now : value;
}

/** Returns NaN unless all of the text is numbers with units. */
function parse(text: string): number {
  let ms = 0;
  const rest = text.replace(/([\d.]+)(ms|s|m|h|d) */gy, (_, number: string, unit: keyof typeof UNITS) => {
    ms += Number(number) * UNITS[unit];
    return "";
  });
  return text && !rest ? ms : NaN;
}

/** Like `setTimeout`, which would fire at once for more than 24 days. Returns a function that cancels it. */
export function after(ms: number, callback: () => void): () => void {
  const step = Math.min(Math.max(ms, 0), 2 ** 31 - 1);
  const timer = setTimeout(step < ms ? () => (cancel = after(ms - step, callback)) : callback, step);
  let cancel = () => clearTimeout(timer);
  return () => cancel();
}

/** Returns the wait after that many earlier failures in a row: 100 ms, doubled each time, varied by half. */
export function backoff(failures: number, longest: number): number {
  return Math.min(100 * 2 ** failures, longest / 1.5) * (0.5 + Math.random());
}
