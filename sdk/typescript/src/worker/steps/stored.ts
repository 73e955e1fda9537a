// The stored form of the values of steps and checkpoints.

import { quote } from "../../check.js";
import { Content, EMPTY } from "../../content.js";
import { jsonOf } from "../../json.js";
import { parseJson } from "../../large-integers.js";

/**
 * A value is stored as JSON, and `undefined` as no bytes. One that has a Map, a Set, a bigint, NaN or an infinity is
 * this prefix and then JSON, in which each of these is `{ "$js": TYPE, "of": CONTENT }`. A change of that form needs
 * another prefix.
 */
const TAGGED = "js1:";
const TAG = "$js";

export interface Encoded {
  bytes: Uint8Array;
  /** Describes the first part of the value that does not come back as it is. */
  change?: string;
  /** `jsonOf` has logged a warning of its own for such a change. */
  logged?: boolean;
}

/** Throws for a value of which JSON would keep nothing, such as a Promise, and for a circular one. */
export function encodeValue(value: unknown): Encoded {
  if (value === undefined) return { bytes: EMPTY };
  if (typeof value === "boolean" || Number.isFinite(value))
    return { bytes: Buffer.from(JSON.stringify(value)) };
  const survey = new Survey();
  survey.visit(value, "");
  const { needsTags, change, logged } = survey;
  const text = needsTags ? TAGGED + jsonOf("payload", tagged(value, "")) : jsonOf("payload", value);
  return { bytes: Buffer.from(text), change, logged };
}

export function decodeValue(bytes: Uint8Array): unknown {
  if (bytes.length === 0) return undefined;
  const content = new Content(bytes);
  if (bytes[0] !== TAGGED.charCodeAt(0)) return content.json();
  const text = content.text();
  return parseJson(text.startsWith(TAGGED) ? text.slice(TAGGED.length) : text, untagged);
}

/** Finds what plain JSON would not keep of a value. */
class Survey {
  needsTags = false;
  change?: string;
  logged = false;
  /** The objects around the present one, and the keys that lead to it. */
  readonly #around = new Set<object>();
  readonly #path: (string | number)[] = [];

  visit(value: unknown, key: string | number): void {
    if (typeof value === "string") return;
    this.#path.push(key);
    if (hasToJSON(value)) {
      this.#note(`${classOf(value)} comes back as what its toJSON returns`, false);
      value = value.toJSON(String(key));
    }
    if (typeof value === "object" && value !== null) this.#visitObject(value);
    else if (typeof value === "function" || typeof value === "symbol")
      this.#note(`a ${typeof value} is lost`, true);
    else if (value === undefined && typeof key === "number") this.#note("undefined comes back as null", true);
    else this.needsTags ||= isOddNumber(value);
    this.#path.pop();
  }

  #visitObject(object: object): void {
    if (this.#around.has(object)) throw new TypeError(`${this.#place()} is circular: leave it out`);
    const collection = collectionOf(object);
    const keepsClass = collection
      ? object.constructor.name === collection
      : Array.isArray(object) || isPlain(object);
    if (!keepsClass) this.#note(`${classOf(object)} loses its class`, kindOf(object) !== "Object");
    if (ArrayBuffer.isView(object)) return;
    this.needsTags ||= !!collection;
    this.#around.add(object);
    if (collection || Array.isArray(object))
      [...(object as unknown[])].forEach((each, i) => this.visit(each, i));
    else for (const [key, field] of Object.entries(object)) this.visit(field, key);
    this.#around.delete(object);
  }

  #note(what: string, logged: boolean): void {
    if (this.change) return;
    this.change = `at ${this.#place()}, ${what}`;
    this.logged = logged;
  }

  #place(): string {
    const keys = this.#path.slice(1).map((key) => (typeof key === "number" ? `[${key}]` : `.${key}`));
    return quote(`value${keys.join("")}`, 200);
  }
}

/** Returns a copy with tags. What has no tag stays, for `jsonOf` to judge. */
function tagged(original: unknown, key: string): unknown {
  if (original instanceof Date) return original;
  const value = hasToJSON(original) ? original.toJSON(key) : original;
  if (isOddNumber(value)) return { [TAG]: typeof value, of: String(value) };
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each, i) => tagged(each, `${i}`));
  const collection = collectionOf(value);
  if (collection) return { [TAG]: collection, of: tagged([...(value as Set<unknown>)], key) };
  const entries = Object.entries(value).filter(
    ([, field]) => field !== undefined && typeof field !== "function",
  );
  if (kindOf(value) !== "Object" || entries.length === 0) return value;
  const fields = entries.map(([name, field]) => [name, tagged(field, name)]);
  return TAG in value ? { [TAG]: "Object", of: fields } : Object.fromEntries(fields);
}

function untagged(_key: string, value: { [TAG]?: string; of: never } | null): unknown {
  switch (value?.[TAG]) {
    case "bigint":
      return BigInt(value.of);
    case "number":
      return Number(value.of);
    case "Map":
      return new Map(value.of);
    case "Set":
      return new Set(value.of);
    case "Object":
      return Object.fromEntries(value.of);
    default:
      return value;
  }
}

function isOddNumber(value: unknown): boolean {
  return typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value));
}

function hasToJSON(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof (value as { toJSON?: unknown } | undefined)?.toJSON === "function";
}

/** Also knows the objects of another realm, as in Jest. */
function kindOf(object: object): string {
  return Object.prototype.toString.call(object).slice(8, -1);
}

function collectionOf(object: object): string | undefined {
  const kind = kindOf(object);
  return (kind === "Map" || kind === "Set") && Symbol.iterator in object ? kind : undefined;
}

function isPlain(object: object): boolean {
  const prototype = Object.getPrototypeOf(object) as object | null;
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function classOf(object: object): string {
  return `an instance of ${quote(object.constructor?.name ?? "Object")}`;
}
