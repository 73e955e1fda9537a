// The stored form of what a step has thrown.

import { types } from "node:util";
import { isError } from "../../causes.js";
import { isAddress, isRequest, isSecret } from "./secrets.js";
import { ANY, CLASS, lineageOf, shapeOfCopy, type Shape } from "./stand-in.js";

/** A thrown value, or a part of one. */
export type Packed =
  | string
  | number
  | boolean
  | null
  | ["undefined"]
  | ["number" | "bigint" | "date", string]
  | ["array", Packed[]]
  | ["object", Fields, Extras?]
  | [kind: "error" | "instance", lineage: string[], enumerable: Fields, others: Fields, extras?: Extras];

export type Fields = { [name: string]: Packed };

export interface Extras {
  lacks?: Shape["lacks"];
  /** The fields under `Symbol.for` these names. */
  marks?: Fields;
}

type Member = [key: string | symbol, value: unknown];

/** About so many characters of an error are kept, and a reserve for small fields, such as `response.status`. */
const ROOM = 1500;
const RESERVE = 400;
const LONGEST_TEXT = 500;
const SHORT_TEXT = 64;
const MAX_DEPTH = 6;
const MAX_LACKS = 24;

/** Stands for a member that is not read, or can't be. */
const OMITTED = Symbol("omitted");

/** Packs one thrown value. */
export class Packer {
  cut = false;
  #room = ROOM;

  /** `learn` gets the prototype of each error, and reports whether a replay can answer `instanceof` for it. */
  constructor(private readonly learn: (prototype: object) => boolean) {}

  /** Returns nothing for what is left out. `name` is that of the field which has the value. */
  pack(value: unknown, depth = 0, name = ""): Packed | undefined {
    let packed: Packed | undefined;
    try {
      this.#room -= 8;
      packed = isObject(value) ? this.#object(value, depth, name) : this.#primitive(value, name);
    } catch {
      // A proxy has thrown.
    }
    if (packed === undefined) this.cut = true;
    return packed;
  }

  #primitive(value: unknown, name: string): Packed | undefined {
    if (value === undefined) return ["undefined"];
    if (value === null || typeof value === "boolean") return value;
    if (typeof value === "number") return Number.isFinite(value) ? value : ["number", `${value}`];
    if (typeof value === "bigint")
      return `${value}`.length > LONGEST_TEXT ? undefined : ["bigint", `${value}`];
    if (typeof value !== "string" || isSecret(name)) return undefined;
    // The user and the query of a URL may be credentials.
    const safe = /^url$/i.test(name) ? value.replace(/(?<=\/\/)[^/]*@|\?.*/gs, "") : value;
    // A long message often ends with its reason.
    const end = name === "message" ? safe.slice(LONGEST_TEXT).slice(-LONGEST_TEXT) : "";
    const text = safe.slice(0, LONGEST_TEXT) + end;
    if (text !== value) this.cut = true;
    this.#room -= text.length;
    return text;
  }

  #object(value: object, depth: number, name: string): Packed | undefined {
    if (depth > MAX_DEPTH || isSecret(name)) return undefined;
    if (types.isDate(value)) return ["date", `${value.getTime()}`];
    if (Array.isArray(value)) return ["array", this.#items(value, depth)];
    const prototype = Object.getPrototypeOf(value) as object;
    const copied = shapeOfCopy(value);
    const lineage = copied?.lineage ?? lineageOf(prototype);
    const isThrown = depth === 0 || isError(value);
    if (!isThrown && Symbol.iterator in value) return undefined;
    const lacks = new Set(copied?.lacks);
    if (!copied && lineage.length > 0 && isThrown && !this.learn(prototype)) lacks.add(CLASS);
    if (copied?.lacks.length) this.cut = true;
    this.#room -= lineage.join().length;

    const onlyAddress = isRequest(name, value);
    const members = keysOf(value, !copied).map((key): Member => {
      const isInternal = !isThrown && lineage.length > 0 && String(key).startsWith("_");
      if (isInternal || (onlyAddress && !isAddress(key))) return [key, OMITTED];
      const member = read(value, key);
      // Only an error's own fields may be instances. Those further down are sockets and the like.
      return [key, !isThrown && isOtherInstance(member) ? OMITTED : member];
    });
    const packed = this.#members(members, depth, lacks);
    const [shown, hidden, marks] = [0, 1, 2].map(() => Object.create(null) as Fields) as [
      Fields,
      Fields,
      Fields,
    ];
    for (const [key] of members.filter(([key]) => packed.has(key))) {
      if (typeof key === "symbol") marks[Symbol.keyFor(key)!] = packed.get(key)!;
      else (Object.getOwnPropertyDescriptor(value, key)?.enumerable ? shown : hidden)[key] = packed.get(key)!;
    }
    const extras: Extras = {};
    if (lacks.size > 0) extras.lacks = lacks.size > MAX_LACKS ? [ANY] : [...lacks];
    if (Object.keys(marks).length > 0) extras.marks = marks;
    this.#room -= String(extras.lacks ?? "").length;
    const rest: [Extras?] = extras.lacks || extras.marks ? [extras] : [];
    if (lineage.length === 0) return ["object", shown, ...rest];
    return [isError(value) ? "error" : "instance", lineage, shown, hidden, ...rest];
  }

  #items(items: unknown[], depth: number): Packed[] {
    const packed: Packed[] = [];
    while (packed.length < items.length && this.#room > 0) {
      const item = this.pack(items[packed.length], depth + 1);
      if (item === undefined) break;
      packed.push(item);
    }
    if (packed.length < items.length) this.cut = true;
    return packed;
  }

  /** Adds to `lacks` what it does not keep whole. A shortened object lists that itself. */
  #members(members: Member[], depth: number, lacks: Set<string>): Map<string | symbol, Packed> {
    const all = new Map<string | symbol, Packed>();
    for (const [key, value] of members.toSorted((a, b) => rankOf(a) - rankOf(b))) {
      const name = String(key);
      const isKept = typeof value !== "function" && value !== OMITTED;
      const fits = this.#room - name.length > (rankOf([key, value]) < 2 ? -RESERVE : 0);
      const packed = isKept && fits ? this.pack(value, depth + 1, name) : undefined;
      if (packed === undefined || isShortened(value, packed))
        lacks.add(name.length > SHORT_TEXT ? ANY : name);
      if (packed === undefined && typeof value !== "function") this.cut = true;
      if (packed === undefined) continue;
      all.set(key, packed);
      this.#room -= name.length;
    }
    return all;
  }
}

/** Small fields such as `code` get room first, and large ones last. */
function rankOf([key, value]: Member): number {
  if (key === "cause" || key === "response") return 1;
  if (isObject(value)) return 3;
  return typeof value === "string" && value.length > SHORT_TEXT && key !== "message" ? 2 : 0;
}

function isShortened(value: unknown, packed: Packed): boolean {
  if (!Array.isArray(value)) return typeof value === "string" && value !== packed;
  const [, items] = packed as ["array", Packed[]];
  return items.length < value.length || items.some((item, i) => isShortened(value[i], item));
}

/** With `inherited`, it includes what the object's classes add to `Error`, such as getters and methods. */
function keysOf(object: object, inherited: boolean): (string | symbol)[] {
  const keys = new Set([...(isError(object) ? ["name", "message"] : []), ...Reflect.ownKeys(object)]);
  for (let each = Object.getPrototypeOf(object); inherited; each = Object.getPrototypeOf(each)) {
    const [name = "", base] = lineageOf(each);
    if (!name || name === "DOMException" || (name === "Error" && !base)) break;
    for (const key of Reflect.ownKeys(each)) if (key !== "constructor") keys.add(key);
  }
  if (isError(object)) keys.delete("stack");
  return [...keys].filter((key) => typeof key === "string" || Symbol.keyFor(key));
}

function read(object: object, key: string | symbol): unknown {
  try {
    const value: unknown = Reflect.get(object, key);
    if (!types.isPromise(value)) return value;
    value.catch(() => {}); // a getter may have made it just now
  } catch {
    // A getter or a proxy has thrown.
  }
  return OMITTED;
}

function isOtherInstance(value: unknown): boolean {
  if (!isObject(value) || Array.isArray(value) || types.isDate(value) || isError(value)) return false;
  return (shapeOfCopy(value)?.lineage ?? lineageOf(Object.getPrototypeOf(value))).length > 0;
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
