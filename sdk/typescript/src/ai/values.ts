// Saves the values that JSON would change, with a list of their types beside them.

import { types } from "node:util";

/** The keys that lead to a part of a value. */
export type Path = string[];

const REVIVERS = {
  Buffer: (saved: string) => Buffer.from(saved, "base64"),
  Uint8Array: (saved: string) => new Uint8Array(Buffer.from(saved, "base64")),
  ArrayBuffer: (saved: string) => new Uint8Array(Buffer.from(saved, "base64")).buffer,
  Date: (saved: string | null) => new Date(saved ?? NaN),
  URL: (saved: string) => new URL(saved),
  Map: (saved: [unknown, unknown][]) => new Map(saved),
  Set: (saved: unknown[]) => new Set(saved),
};

type TypeName = keyof typeof REVIVERS;

/** Inner parts come before those around them. */
export type Types = [Path, TypeName][];

/** Returns the type and the JSON of a value that `revived` can make again. */
export function convert(value: unknown): [TypeName, unknown] | undefined {
  if (Buffer.isBuffer(value)) return ["Buffer", value.toString("base64")];
  if (types.isUint8Array(value)) return ["Uint8Array", Buffer.from(value).toString("base64")];
  if (types.isArrayBuffer(value)) return ["ArrayBuffer", Buffer.from(value).toString("base64")];
  if (types.isDate(value)) return ["Date", value.toJSON()];
  if (value instanceof URL) return ["URL", value.href];
  if (types.isMap(value)) return ["Map", [...value]];
  if (types.isSet(value)) return ["Set", [...value]];
  return undefined;
}

/** Reverses `convert`. */
export function revive(type: TypeName, saved: unknown): unknown {
  return REVIVERS[type](saved as never);
}

/** Returns a copy for a step, and adds what it has converted to `found`. */
export function flattened(original: unknown, found: Types, path: Path = [], around: unknown[] = []): unknown {
  if (around.includes(original)) return original; // the step reports the cycle
  const [type, value] = convert(original) ?? [undefined, original];
  const inner = (member: unknown, key: string | number) =>
    flattened(member, found, [...path, `${key}`], [...around, original]);
  let copy = value;
  if (Array.isArray(value)) copy = value.map(inner);
  else if (isRecord(value) && !value.toJSON) copy = mapValues(value, inner);
  if (type) found.push([path, type]);
  return copy;
}

/** Reverses `flattened`, in place. */
export function revived<Saved extends object>(saved: Saved, found: Types = []): Saved {
  for (const [path, type] of found) {
    const container = containerOf(saved, path)!;
    const key = path.at(-1)!;
    container[key] = revive(type, container[key]);
  }
  return saved;
}

/** Returns a copy in which each bigint is a string of its digits, since providers and pages call `JSON.stringify`. */
export function withoutBigInts(value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return value.map(withoutBigInts);
  return isRecord(value) && !value.toJSON ? mapValues(value, withoutBigInts) : value;
}

/** Returns the object that has the last key of a path, if there is one. */
export function containerOf(root: object, path: Path): Record<string, unknown> | undefined {
  let container = root as Record<string, unknown>;
  for (const key of path.slice(0, -1)) {
    if (!Object.hasOwn(container, key)) return undefined;
    container = Object(container[key]);
  }
  return container;
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === "[object Object]";
}

export function mapValues<From, To>(
  record: Record<string, From>,
  map: (value: From, key: string) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}
