// Converts limits to the balancer's messages, and back. The balancer checks their ranges.

import { create } from "@bufbuild/protobuf";
import { durationMs, DurationSchema, type Duration as WireDuration } from "@bufbuild/protobuf/wkt";
import { integer, quote } from "../check.js";
import { duration } from "../client/convert.js";
import {
  Admit,
  Balance,
  FunctionLimitsSchema,
  KeyOrder,
  OnLimit,
  Scope,
  type FunctionLimits as WireLimits,
  type Rate as WireRate,
} from "../gen/reparto/v1/admin_pb.js";
import { onlyNames } from "../names.js";
import type { FunctionLimits, LimitsUpdate, Rate } from "./function-limits.js";

const ON_LIMIT = {
  wait: OnLimit.UNSPECIFIED,
  refuse: OnLimit.REFUSE,
  "keep-latest": OnLimit.KEEP_LATEST,
  "keep-first": OnLimit.KEEP_FIRST,
};
const ADMIT = { all: Admit.UNSPECIFIED, "would-meet-deadline": Admit.WOULD_MEET_DEADLINE };
const SCOPE = { balancer: Scope.UNSPECIFIED, cluster: Scope.CLUSTER };
const KEY_ORDER = { none: KeyOrder.UNSPECIFIED, strict: KeyOrder.STRICT };
const BALANCE = {
  "round-robin": Balance.ROUND_ROBIN,
  "least-busy": Balance.LEAST_BUSY,
  "by-key": Balance.BY_KEY,
};

const checkLimits = onlyNames<FunctionLimits>(
  "the limits",
  {
    maxRunning: true,
    rate: true,
    keyMaxRunning: true,
    keyRate: true,
    keyMaxRunningFor: true,
    keyRateFor: true,
    keyWeights: true,
    onLimit: true,
    admit: true,
    scope: true,
    keyOrder: true,
    keyDebounce: true,
    keyDebounceMax: true,
    defaultMaxAttempts: true,
    defaultAttemptTimeout: true,
    defaultRetention: true,
    balance: true,
    maxWait: true,
  },
  { concurrency: "did you mean maxRunning?", limiter: "did you mean rate?" },
);

const checkRate = onlyNames<Rate>(
  "a rate",
  { count: true, per: true, burst: true },
  { max: "did you mean count?", duration: "did you mean per?" },
);

/** Converts limits that are to replace all others. */
export function toWire(given: LimitsUpdate): WireLimits {
  const wire = valuesToWire(given);
  // The function would keep these two if they were absent.
  wire.balance ||= Balance.ROUND_ROBIN;
  wire.maxWait ??= create(DurationSchema);
  return wire;
}

/** Returns the part of an UpdateFunctionLimitsRequest that changes the limits that `isNamed` accepts. */
export function toUpdate(
  given: LimitsUpdate,
  isNamed: (name: keyof LimitsUpdate) => boolean,
): { limits: WireLimits; remove: string[] } {
  const limits = valuesToWire(given);
  const named = FunctionLimitsSchema.fields.filter(({ localName }) =>
    isNamed(localName as keyof LimitsUpdate),
  );
  return { limits, remove: named.map(({ name }) => name) };
}

function valuesToWire(update: LimitsUpdate): WireLimits {
  checkLimits((update ?? null) as FunctionLimits); // without them, the call would remove all limits
  const given: FunctionLimits = Object.fromEntries(
    Object.entries(update).filter(([, value]) => value !== null),
  );
  return create(FunctionLimitsSchema, {
    maxRunning: count("maxRunning", given.maxRunning),
    rate: rateToWire("rate", given.rate),
    keyMaxRunning: count("keyMaxRunning", given.keyMaxRunning),
    keyRate: rateToWire("keyRate", given.keyRate),
    keyMaxRunningFor: patterns("keyMaxRunningFor", given.keyMaxRunningFor, (most) => ({
      maxRunning: count("keyMaxRunningFor", most),
    })),
    keyRateFor: patterns("keyRateFor", given.keyRateFor, (rate) => ({
      rate: rateToWire("keyRateFor", rate),
    })),
    keyWeights: patterns("keyWeights", given.keyWeights, (weight) => ({
      weight: count("keyWeights", weight),
    })),
    onLimit: choice("onLimit", given.onLimit, ON_LIMIT),
    admit: choice("admit", given.admit, ADMIT),
    scope:
      given.scope === "balancer" && given.onLimit === "keep-latest"
        ? Scope.BALANCER // a cluster needs that choice
        : choice("scope", given.scope, SCOPE),
    keyOrder: choice("keyOrder", given.keyOrder, KEY_ORDER),
    keyDebounce: duration("keyDebounce", given.keyDebounce),
    keyDebounceMax: duration("keyDebounceMax", given.keyDebounceMax),
    defaultMaxAttempts: count("defaultMaxAttempts", given.defaultMaxAttempts),
    defaultAttemptTimeout: duration("defaultAttemptTimeout", given.defaultAttemptTimeout),
    defaultRetention: duration("defaultRetention", given.defaultRetention),
    balance: choice("balance", given.balance, BALANCE),
    maxWait: duration("maxWait", given.maxWait),
  });
}

/** Leaves out what is not set. */
export function fromWire(wire: WireLimits): FunctionLimits {
  const all: FunctionLimits = {
    maxRunning: wire.maxRunning,
    rate: wire.rate && rateFromWire(wire.rate),
    keyMaxRunning: wire.keyMaxRunning,
    keyRate: wire.keyRate && rateFromWire(wire.keyRate),
    keyMaxRunningFor: byPattern(wire.keyMaxRunningFor, ({ maxRunning }) => maxRunning),
    keyRateFor: byPattern(wire.keyRateFor, ({ rate }) => (rate ? rateFromWire(rate) : null)),
    keyWeights: byPattern(wire.keyWeights, ({ weight }) => weight),
    onLimit: wordOf(wire.onLimit, ON_LIMIT),
    admit: wordOf(wire.admit, ADMIT),
    scope: wordOf(wire.scope, SCOPE),
    keyOrder: wordOf(wire.keyOrder, KEY_ORDER),
    keyDebounce: msOf(wire.keyDebounce),
    keyDebounceMax: msOf(wire.keyDebounceMax),
    defaultMaxAttempts: wire.defaultMaxAttempts,
    defaultAttemptTimeout: msOf(wire.defaultAttemptTimeout),
    defaultRetention: msOf(wire.defaultRetention),
    balance: hasPolicy(wire) ? wordOf(wire.balance, BALANCE) : undefined,
    maxWait: msOf(wire.maxWait),
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value));
}

function hasPolicy({ balance }: WireLimits): boolean {
  return balance !== Balance.UNSPECIFIED && balance !== Balance.ROUND_ROBIN;
}

function count(name: string, value = 0): number {
  return integer(name, value, 0, 2 ** 31 - 1);
}

function msOf(wire: WireDuration | undefined): number {
  return wire ? durationMs(wire) : 0;
}

function rateToWire(name: string, rate: Rate | null | undefined) {
  if (rate === undefined || rate === null) return undefined;
  checkRate(rate);
  return {
    count: integer(`${name}.count`, rate.count, 1, 1_000_000),
    per: duration(`${name}.per`, rate.per),
    burst: count(`${name}.burst`, rate.burst),
  };
}

function rateFromWire({ count, per, burst }: WireRate): Rate {
  return { count, per: msOf(per), ...(burst > 0 && { burst }) };
}

function patterns<V, W>(name: string, given: Record<string, V> | undefined, convert: (value: V) => W) {
  if (given === undefined) return [];
  if (typeof given !== "object" || Symbol.iterator in given)
    throw new TypeError(`invalid ${name}: pass a plain object with a value for each pattern`);
  return Object.entries(given).map(([pattern, value]) => ({ pattern, ...convert(value) }));
}

function byPattern<W extends { pattern: string }, V>(all: W[], convert: (wire: W) => V) {
  return all.length > 0 ? Object.fromEntries(all.map((wire) => [wire.pattern, convert(wire)])) : undefined;
}

function choice<V>(name: string, word: string | undefined, values: Record<string, V>): V | undefined {
  if (word === undefined) return undefined;
  if (Object.hasOwn(values, word)) return values[word];
  throw new TypeError(`invalid ${name} ${quote(word)}: pass one of ${Object.keys(values).join(", ")}`);
}

/** Returns nothing for the default. */
function wordOf<W extends string>(value: number, values: Record<W, number>): W | undefined {
  return value ? (Object.keys(values) as W[]).find((word) => values[word] === value) : undefined;
}
