// Reads and writes JSON whose integers a number can't hold. For a moment, each of them is a string behind a random
// prefix, since browsers with ES2022 have neither `JSON.rawJSON` nor the source text in a reviver.

import { warnOnce } from "./doubts.js";
import { newId } from "./ids.js";

/** Matches an escape, a quote or a number. */
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;
const LONG_INTEGER = /^-?\d{16,}$/;

type Reviver = (key: string, value: never) => unknown;

/** Like `JSON.parse`, but an integer is a bigint if a number would print other digits. */
export function parseJson(text: string, reviver?: Reviver): unknown {
  const revive = reviver as Parameters<typeof JSON.parse>[1];
  const value: unknown = JSON.parse(text, revive); // first, so that an error is about the text as it came
  const unrevived: unknown = revive ? JSON.parse(text) : value; // a reviver may hide a number
  const integers = hasUnsafeNumber(unrevived) ? largeIntegersIn(text) : undefined;
  if (!integers?.length) return value;

  const prefix = newId();
  let quoted = "";
  let end = 0;
  for (const { 0: digits, index } of integers) {
    quoted += `${text.slice(end, index)}"${prefix}${digits}"`;
    end = index + digits.length;
  }
  return JSON.parse(quoted + text.slice(end), (key, member: unknown) => {
    if (typeof member === "string" && member.startsWith(prefix)) return BigInt(member.slice(prefix.length));
    return revive ? revive(key, member) : member;
  });
}

/** Reports whether a parsed value has a number beyond 2^53. A search of its text would also stop at most UUIDs. */
function hasUnsafeNumber(parsed: unknown): boolean {
  const open: object[] = [[parsed]]; // no recursion, since JSON.parse takes any depth
  for (let next; (next = open.pop());) {
    const members: unknown[] = Array.isArray(next) ? next : Object.values(next);
    for (const member of members) {
      if (typeof member === "number" && Math.abs(member) > Number.MAX_SAFE_INTEGER) return true;
      if (typeof member === "object" && member !== null) open.push(member);
    }
  }
  return false;
}

/** Reports whether `parseJson` returns a number for this integer. */
export function arrivesAsNumber(integer: bigint): boolean {
  return String(Number(integer)) === String(integer);
}

/** Returns the integers in valid JSON that a number would change. It warns once of a number that becomes Infinity. */
function largeIntegersIn(text: string): RegExpExecArray[] {
  const integers: RegExpExecArray[] = [];
  let inString = false;
  for (const match of text.matchAll(TOKEN)) {
    const token = match[0];
    if (token === '"') inString = !inString;
    if (inString || token === '"') continue;
    const number = Number(token);
    if (Math.abs(number) <= Number.MAX_SAFE_INTEGER) continue;
    if (LONG_INTEGER.test(token)) {
      if (String(number) !== token) integers.push(match);
    } else if (!Number.isFinite(number)) {
      const remedy = "if you use that field, have it sent as a string, or read text()";
      warnOnce("infinite", `json() has read a number that is too large as Infinity: ${remedy}`);
    }
  }
  return integers;
}

/** Like `JSON.stringify`, but writes a bigint as a string of its digits, for a reader that calls `JSON.parse`. */
export function stringifyQuotingBigInts(value: unknown): string {
  return JSON.stringify(value, (_, member: unknown) => (typeof member === "bigint" ? `${member}` : member));
}

/** Like `JSON.stringify`, but writes a bigint as an integer. */
export function stringifyJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value); // a replacer would slow down all other values
  } catch {
    const prefix = newId();
    const quoted = JSON.stringify(value, (_, member: unknown) =>
      typeof member === "bigint" ? `${prefix}${member}` : member,
    ); // throws again, unless a bigint was the cause
    return quoted.replace(new RegExp(`"${prefix}(-?\\d+)"`, "g"), "$1");
  }
}
