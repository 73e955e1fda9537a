// Checks of options. A value that can't be encoded would break a frame that other tasks share.

export function integer(name: string, value: number, least: number, most: number): number {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  throw new RangeError(`invalid ${name} ${value}: pass an integer from ${least} to ${most}`);
}

export function string(name: string, value: string, longest = 128): string {
  if (typeof value !== "string")
    throw new TypeError(`invalid ${name} of type ${typeof value}: pass a string`);
  if (value.length <= longest) return value;
  throw new RangeError(`invalid ${name} of ${value.length} characters: pass at most ${longest}`);
}

/** Returns a copy, so that the caller may change the original. */
export function strings(name: string, values: Record<string, string> | undefined): Record<string, string> {
  const copy = { ...values };
  for (const key in copy) string(`${name}.${key}`, copy[key]!, 16 << 10);
  return copy;
}

/** Throws if an option of another call is set. Ignoring it would end in a hang, or a task that runs early. */
export function absent(options: object, name: string, advice: string): void {
  if ((options as Record<string, unknown>)[name] !== undefined)
    throw new TypeError(`this call has no option ${name}: ${advice}`);
}
