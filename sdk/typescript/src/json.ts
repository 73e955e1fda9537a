// `JSON.stringify` changes some values silently. Here that is an error, or a warning.

import { quote } from "./check.js";
import { handlerScope, warnOnce } from "./doubts.js";
import { arrivesAsNumber, stringifyJson } from "./large-integers.js";
import type { Logger } from "./log.js";

/** At this depth the check asks `JSON.stringify` whether the value is circular. */
const SUSPECT_DEPTH = 64;

const BIGINT = "the type bigint, so TypeScript reads this value as a number";

/**
 * Formats a value as JSON, for a payload or a result. `undefined` becomes `null`, a value with `toJSON`
 * (such as a Date) becomes what that returns, an instance of a class becomes its fields, and a bigint becomes an
 * integer with all its digits.
 *
 * Throws a TypeError that names the place of a Map or a Set that would arrive as `{}`. Outside of
 * handlers it also throws for NaN, an invalid Date, and any other object of which nothing would arrive. For
 * everything else that JSON changes, such as an Error or a function, it warns once.
 *
 * Typed functions encode their results as it does inside a handler, and their payloads as it does outside. `-0`
 * becomes 0, and symbol keys and `undefined` properties are left out. To get a Date again, use a parser such as
 * `z.coerce.date()`. Half of a surrogate pair arrives unchanged in JSON, and as U+FFFD in plain text, `metadata`
 * and `key`.
 *
 * ## Large integers
 *
 * The method `json()` of a task or a result returns an integer as a `bigint` if a number would print other digits, as
 * for most integers above 2^53. All other numbers are numbers. The SDK writes a `bigint` as a JSON integer with all
 * its digits, so an ID from Go or Python passes unchanged.
 *
 * So `7n` arrives as `7`, and a field with 64-bit IDs has the type `number | bigint`. A definition with any other
 * `bigint` in its types compiles only with a schema, which must make the `bigint` again. Without a schema, the sender
 * warns once of a `bigint` that arrives as a number.
 *
 * `String(id)` always has the digits that were sent, and `z.coerce.string()` is a schema for it. For a `bigint`, write
 * `BigInt(String(id))` or `z.coerce.string().transform(BigInt)`: `BigInt(id)` and `z.coerce.bigint()` change the last
 * digits of a number above 2^53. `JSON.stringify` throws for a `bigint`; use the SDK's `json(value)`. An agent's model
 * and a chat's page get a `bigint` as a string of its digits, as from the result of a tool.
 */
export function json(value: unknown): string {
  return jsonOf(handlerScope.logger() ? "result" : "payload", value);
}

/** Like `json`, for a reader that does not depend on the type of an integer, such as a model. */
export function jsonText(value: unknown): string {
  return jsonOf(handlerScope.logger() ? "result" : "payload", value, { takesAnyInteger: true });
}

interface JsonOptions {
  /** Gets the warnings. */
  logger?: Logger;
  /** The reader has a schema, or does not tell a number from a bigint. */
  takesAnyInteger?: boolean;
}

/** Like `json`. Less is refused in a result, because its handler has done its work. */
export function jsonOf(what: "payload" | "result", value: unknown, options: JsonOptions = {}): string {
  const losses: Loss[] = [];
  findLosses(value, "", 0, losses);
  if (losses.length > 0) report(what, losses, options);
  return stringifyJson(value) ?? "null";
}

function report(what: "payload" | "result", losses: Loss[], { logger, takesAnyInteger }: JsonOptions): void {
  const describe = ({ path, kind, remedy }: Loss) =>
    `${quote(`value${path}`, 200)}: JSON has no form for ${kind}: ${remedy}`;
  const refused = losses.find(({ refusedIn }) => refusedIn === "all" || refusedIn === what);
  if (refused) throw new TypeError(`invalid JSON at ${describe(refused)}`);
  for (const loss of losses) {
    if (loss.kind === BIGINT && takesAnyInteger) continue;
    warnOnce(loss.kind, `a ${what} arrives changed at ${describe(loss)}`, logger);
  }
}

interface Loss {
  path: string;
  kind: string;
  remedy: string;
  refusedIn?: "payload" | "all";
}

/** Adds the first loss of each kind in the value. Their paths begin at the value. */
function findLosses(original: unknown, key: string | number, depth: number, losses: Loss[]): void {
  if (typeof original === "string") return;
  const invalidDate = original instanceof Date && Number.isNaN(original.getTime());
  const value = !invalidDate && hasToJSON(original) ? original.toJSON(String(key)) : original;
  const loss = invalidDate
    ? lost("an invalid Date", "pass a valid one, or null", "payload")
    : lossOf(value, key);
  if (loss) {
    const known = losses.some(({ kind, refusedIn }) => kind === loss.kind && refusedIn === loss.refusedIn);
    if (!known) losses.push(loss);
  }
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return;
  if (depth === SUSPECT_DEPTH) stringifyJson(value);
  if (Array.isArray(value)) findInArray(value, depth + 1, losses);
  else findInObject(value, depth + 1, losses);
}

function lost(kind: string, remedy: string, refusedIn?: Loss["refusedIn"]): Loss {
  return { path: "", kind, remedy, refusedIn };
}

/** Returns what JSON loses of the value itself, without its members. */
function lossOf(value: unknown, key: string | number): Loss | undefined {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) ? undefined : lost(`${value}`, "pass null or a string", "payload");
    case "bigint": // never refused: a program that works with most large IDs would fail for a few
      return arrivesAsNumber(value)
        ? lost(BIGINT, "send a string, or read it with BigInt(String(value)) or a schema")
        : undefined;
    case "function":
    case "symbol":
      return lost(`a ${typeof value}`, "leave it out");
    case "undefined":
      return typeof key === "number" ? lost("undefined in an array", "pass null") : undefined;
    case "object":
      return value === null || Array.isArray(value) || !isInstance(value) ? undefined : lossOfInstance(value);
    default:
      return undefined;
  }
}

function hasToJSON(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof (value as { toJSON?: unknown } | undefined)?.toJSON === "function";
}

function isInstance(object: object): boolean {
  const prototype = Object.getPrototypeOf(object);
  return prototype !== Object.prototype && prototype !== null;
}

function findInArray(array: unknown[], depth: number, losses: Loss[]): void {
  for (let i = 0; i < array.length; i++) {
    let known = losses.length;
    findLosses(array[i], i, depth, losses);
    for (; known < losses.length; known++) losses[known]!.path = `[${i}]${losses[known]!.path}`;
  }
}

function findInObject(object: object, depth: number, losses: Loss[]): void {
  for (const key of Object.keys(object)) {
    const field = (object as Record<string, unknown>)[key];
    if (typeof field === "function" && (isInstance(object) || isMethod(field, key))) continue;
    let known = losses.length;
    findLosses(field, key, depth, losses);
    for (; known < losses.length; known++) losses[known]!.path = `.${key}${losses[known]!.path}`;
  }
}

/** Reports whether a function was written as a method of an object literal, and so is no data. */
function isMethod(field: unknown, key: string): boolean {
  return `${field}`.replace(/^async\s+/, "").startsWith(`${key}(`);
}

/** Returns the loss of an instance whose data are not in its own fields. */
function lossOfInstance(object: object): Loss | undefined {
  const kind = Object.prototype.toString.call(object).slice(8, -1);
  if (object instanceof Number) return lossOf(object.valueOf(), "");
  if (kind === "String" || kind === "Boolean") return undefined;
  if (kind === "Map" || kind === "Set") {
    const remedy = kind === "Map" ? "pass Object.fromEntries(map) or [...map]" : "pass [...set]";
    return lost(`a ${kind}`, remedy, (object as Set<unknown>).size > 0 ? "all" : "payload");
  }
  if (kind === "ArrayBuffer" || ArrayBuffer.isView(object)) {
    // A typed array arrives as an object with its indexes as keys.
    const remedy = "pass an array or Base64, or send bytes to a function without types";
    return lost(`a ${kind}`, remedy, "length" in object ? undefined : "payload");
  }
  if (kind === "Promise") return lost("a Promise", "await it", "payload");
  if (kind === "Error" || object instanceof Error) return lost("an Error", "pass its message");
  const prototype = Object.getPrototypeOf(object);
  const { hasGetters, hasPrivateData } = traitsOf(prototype);
  const empty = Object.keys(object).length === 0;
  if (!hasPrivateData && !(empty && (kind !== "Object" || hasGetters))) return undefined;
  return lost(
    `the hidden data of the class ${quote(prototype.constructor?.name || kind)}`,
    "pass a plain object, or give the class toJSON()",
    empty ? "payload" : undefined,
  );
}

interface Traits {
  hasGetters: boolean;
  /** A getter reads a private field. */
  hasPrivateData: boolean;
}

/** Matches the use of a private name, unless it is called. */
const PRIVATE_FIELD = /this\.#[\p{ID_Continue}$]+(?![\p{ID_Continue}$(])/u;

const traits = new WeakMap<object, Traits>();

function traitsOf(prototype: object): Traits {
  let found = traits.get(prototype);
  if (found) return found;
  const getters: string[] = [];
  let hasPrivateFields = false;
  // The last prototype is that of Object, in this realm or another.
  for (let p = prototype; Object.getPrototypeOf(p); p = Object.getPrototypeOf(p)) {
    for (const { get } of Object.values(Object.getOwnPropertyDescriptors(p))) if (get) getters.push(`${get}`);
    hasPrivateFields ||= PRIVATE_FIELD.test(`${p.constructor}`);
  }
  found = {
    hasGetters: getters.length > 0,
    hasPrivateData: hasPrivateFields && getters.some((source) => source.includes("this.#")),
  };
  traits.set(prototype, found);
  return found;
}
