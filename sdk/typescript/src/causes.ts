// Errors that wrap other errors: by `cause`, as an AggregateError, or as a SuppressedError.

import { ConnectError } from "@connectrpc/connect";
import { shorten } from "./check.js";

/** How many errors of one tree are looked at. */
const MAX_ERRORS = 1000;
/** A group may have an error for each name of a task. */
const MAX_MEMBERS = 10_000;
/** A failure's message has at most this many bytes. */
const LONGEST = 8192;

/**
 * Returns `thrown` and the errors inside it, outer ones first, each once. It does not look inside an
 * error for which `isLeaf` is true.
 */
export function unwrap(thrown: unknown, isLeaf?: (error: unknown) => boolean): Set<unknown> {
  const found = new Set<unknown>();
  const visit = (error: unknown): void => {
    if (found.has(error) || found.size === MAX_ERRORS) return;
    found.add(error);
    if (!isLeaf?.(error)) wrappedIn(error).forEach(visit);
  };
  visit(thrown);
  return found;
}

/** Returns the errors directly inside one. It never throws. */
export function wrappedIn(thrown: unknown): unknown[] {
  if (typeof thrown !== "object" || thrown === null) return [];
  try {
    const outer = thrown as Record<string, unknown>;
    const isGroup = isOfClass(thrown, AggregateError) && Array.isArray(thrown.errors);
    const members: unknown[] = isGroup ? thrown.errors.slice(0, MAX_MEMBERS) : [];
    if (outer.name === "SuppressedError") members.push(outer.error, outer.suppressed);
    return [...members, outer.cause].filter((member) => member !== undefined && member !== null);
  } catch {
    return []; // a getter or a proxy has thrown
  }
}

/** Like `instanceof`, which throws for some proxies. */
export function isInstance<T>(value: unknown, type: abstract new (...args: never[]) => T): value is T {
  try {
    return value instanceof type;
  } catch {
    return false;
  }
}

/** Like `instanceof`, but a built-in class such as TypeError also stands for that of another realm. */
export function isOfClass<T>(value: unknown, type: abstract new (...args: never[]) => T): value is T {
  if (value instanceof type) return true;
  const isForeign = typeof value === "object" && !(value instanceof Object);
  if (!isForeign || !isBuiltIn(type)) return false;
  for (let each: object | null = value; each; each = Object.getPrototypeOf(each) as object | null) {
    if (isBuiltIn(each.constructor) && each.constructor.name === type.name) return true;
  }
  return false;
}

function isBuiltIn(type: unknown): boolean {
  return typeof type === "function" && Function.prototype.toString.call(type).includes("[native code]");
}

/** Describes any thrown value with what the errors inside it add. It never throws. */
export function messageOf(thrown: unknown): string {
  let message = "";
  try {
    let separator = "";
    for (const error of unwrap(thrown)) {
      const own = ownMessage(error);
      const wraps = wrappedIn(error).length > 0;
      if (own && !quotes(message, own)) message += separator + own;
      if (message) separator = wraps ? ": " : "; ";
      if (message.length > LONGEST) break;
    }
    return shorten(message || String(thrown), LONGEST);
  } catch {
    return message || "a value that can't be converted to text was thrown";
  }
}

/** Reports whether the message has the text as whole words, as when a wrapper repeats its cause. */
function quotes(message: string, text: string): boolean {
  const at = message.lastIndexOf(text);
  return at >= 0 && !/\w/.test(message.charAt(at - 1) + message.charAt(at + text.length));
}

/** Describes a thrown value without the errors inside it. It never throws. */
export function ownMessage(error: unknown): string {
  try {
    if (error instanceof ConnectError) return error.rawMessage;
    if (typeof error !== "object" || error === null) return String(error);
    const { message } = error as { message?: unknown };
    if (typeof message === "string") return message;
    // Other objects may be requests or responses, whose fields hold secrets.
    const text = String(error);
    return text === "[object Object]" ? `an object with the fields ${Object.keys(error).join(", ")}` : text;
  } catch {
    return "";
  }
}

/** Also knows an error of another realm, as Node's own are in Jest. */
export function isError(value: unknown): value is Error {
  return isOfClass(value, Error) || Object.prototype.toString.call(value) === "[object Error]";
}
