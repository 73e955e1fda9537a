// Values of `Temporal`, known by their tags and fields. So the SDK loads where that global is missing, its types need
// no library for it, and the values of a polyfill or of another realm count too.

import { quote } from "./check.js";

/** A `Temporal.Duration`. A day has 24 hours and a week 7 days. Months and years are refused. */
export interface TemporalDuration {
  readonly sign: number;
  readonly years: number;
  readonly months: number;
  readonly weeks: number;
  readonly days: number;
  readonly hours: number;
  readonly minutes: number;
  readonly seconds: number;
  readonly milliseconds: number;
  readonly microseconds: number;
  readonly nanoseconds: number;
}

/** A `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export interface TemporalTime {
  readonly epochMilliseconds: number;
  readonly epochNanoseconds: bigint;
}

/** Returns the type of a value of `Temporal`, such as "Temporal.Instant", and nothing for any other value. */
export function temporalTypeOf(value: unknown): string | undefined {
  const tag = (value as { [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag];
  return typeof tag === "string" && tag.startsWith("Temporal.") ? tag : undefined;
}

export function isTemporalDuration(value: unknown): value is TemporalDuration {
  return typeof value === "object" && temporalTypeOf(value) === "Temporal.Duration";
}

export function isTemporalTime(value: unknown): value is TemporalTime {
  const type = temporalTypeOf(value);
  return type === "Temporal.Instant" || type === "Temporal.ZonedDateTime";
}

/** Returns the milliseconds of the option `name`, with their fraction. Throws if that length depends on the date. */
export function lengthOf(name: string, duration: TemporalDuration): number {
  if (duration.years !== 0 || duration.months !== 0) {
    const remedy = "pass days, or start.until(start.add(duration)) with a Temporal.ZonedDateTime as start";
    throw new RangeError(
      `invalid ${name} ${quote(duration)}: months and years have no fixed length: ${remedy}`,
    );
  }
  const hours = (duration.weeks * 7 + duration.days) * 24 + duration.hours;
  const seconds = (hours * 60 + duration.minutes) * 60 + duration.seconds;
  return seconds * 1000 + duration.milliseconds + (duration.microseconds * 1000 + duration.nanoseconds) / 1e6;
}
