// Checks of options. A value that can't be encoded would break a frame that other tasks share.

/** Returns the beginning of a text, so that a message does not grow with what it quotes. */
export function shorten(text: string, longest: number): string {
  return text.length > longest ? `${text.slice(0, longest)}…` : text;
}

/** Formats a value for a message: short, in quotes, and on one line. */
export function quote(value: unknown, longest = 128): string {
  return JSON.stringify(shorten(String(value), longest));
}

export function integer(name: string, value: number, least: number, most: number): number {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  const shown = typeof value === "number" ? value : quote(value);
  throw new RangeError(`invalid ${name} ${shown}: pass an integer from ${least} to ${most}`);
}

export function string(name: string, value: string, longest = 128): string {
  if (typeof value !== "string")
    throw new TypeError(`invalid ${name} of type ${typeof value}: pass a string`);
  if (value.length <= longest) return value;
  throw new RangeError(`invalid ${name} of ${value.length} characters: pass at most ${longest}`);
}

export function isWellFormed(text: string): boolean {
  return text.isWellFormed?.() ?? !/\p{Surrogate}/u.test(text);
}

/** Throws for half of a surrogate pair, which UTF-8 would turn into U+FFFD. */
export function unicode(name: string, value: string): string {
  if (isWellFormed(value)) return value;
  throw new TypeError(
    `invalid ${name}: it has half of a surrogate pair: cut text between characters, or call toWellFormed()`,
  );
}

/** Returns a copy, so that the caller may change the original. */
export function strings(name: string, values: Record<string, string> = {}): Record<string, string> {
  if (values !== null && (typeof values !== "object" || Symbol.iterator in values))
    throw new TypeError(`invalid ${name}: pass a plain object; for a Map, Object.fromEntries(map)`);
  const copy = { ...values };
  for (const key in copy) string(`${name}.${shorten(key, 128)}`, copy[key]!, 16 << 10);
  return copy;
}

/** Returns what to do about an invalid name of a function, with a name that works. */
export function adviceForFunction(name: string): string {
  const valid = name.replace(/[^\w./-]/gu, ".").replace(/^_+/, "") || "mail.send";
  return `use letters, digits and ._/-, and don't begin with _, as in "${valid}"`;
}
