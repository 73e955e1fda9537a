// Options that are true or false. They often come from the environment, where they are text.

import { quote } from "./check.js";
import { warnOnce } from "./doubts.js";

/** Returns what a word such as "yes" or "off" means, or `undefined` for any other text. */
export function meaningOf(text: string): boolean | undefined {
  if (/^(true|t|yes|y|on|1)$/i.test(text.trim())) return true;
  if (/^(false|f|no|n|off|0|)$/i.test(text.trim())) return false;
  return undefined;
}

/** Converts the option `name`. Text that means neither counts as true, as in JavaScript, with one warning. */
export function flag(name: string, value: unknown): boolean {
  if (typeof value !== "string") return !!value;
  const meaning = meaningOf(value);
  if (meaning === undefined)
    warnOnce(`flag ${name}`, `${name} is ${quote(value)}, which counts as true: pass a boolean`);
  return meaning ?? true;
}
