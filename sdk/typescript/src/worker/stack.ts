import { ownMessage, unwrap } from "../causes.js";
import { shorten } from "../check.js";
import { cut } from "./cut.js";

const STACK_BYTES = 8000; // a failure may have 8 KiB; the rest is for the marks of cuts
/** Of a longer chain, so many errors are shown at each end. */
const ENDS = 4;
const MESSAGE_CHARACTERS = 500;

/** Describes a thrown value and the errors inside it, each with its frames. It never throws. */
export function stackOf(thrown: unknown): string {
  const errors = [...unwrap(thrown)];
  const omitted = errors.splice(ENDS, Math.max(errors.length - 2 * ENDS, 0)).length;
  const parts = errors.map((error, i) => (i > 0 ? "Caused by: " : "") + describe(error));
  if (omitted > 0) parts.splice(ENDS, 0, `… ${omitted} more errors`);
  return share(parts).join("\n");
}

function describe(error: unknown): string {
  try {
    const message = ownMessage(error);
    const shown = shorten(message, MESSAGE_CHARACTERS);
    // An error of another realm is no instance of Error.
    const { name, stack } = Object(error) as Partial<Error>;
    if (typeof stack !== "string") return `a thrown ${error === null ? "null" : typeof error}: ${shown}`;
    const withoutMessage =
      message && stack.includes(`: ${message}`) ? stack.replace(`: ${message}`, "") : stack;
    const frames = withoutMessage.slice(0, 1 << 20).match(/\n +at .*/g) ?? [];
    return `${shorten(String(name), 100)}${shown && ": "}${shown}${frames.join("")}`;
  } catch {
    return "a value that can't be converted to text";
  }
}

/** Cuts the longest parts until all fit, so that a large wrapper does not displace its cause. */
function share(parts: string[]): string[] {
  const sizes = parts.map((part) => Buffer.byteLength(part)).sort((a, b) => a - b);
  let room = STACK_BYTES;
  let longest = STACK_BYTES;
  for (const [i, size] of sizes.entries()) {
    longest = Math.floor(room / (sizes.length - i));
    if (size > longest) break;
    room -= size;
  }
  return parts.map((part) => cut(part, longest) + (Buffer.byteLength(part) > longest ? "…" : ""));
}
