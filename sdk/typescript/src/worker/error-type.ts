import { cut } from "./cut.js";
import { Fail } from "./fail.js";
import { Cancelled } from "./handler.js";

/** Returns the class of what a handler has thrown, and for a Fail or a Retry that of its cause. It never throws. */
export function errorTypeOf(thrown: unknown): string {
  try {
    const error = thrown instanceof Fail ? thrown.cause : thrown;
    if (typeof error !== "object" || error === null || error instanceof Cancelled) return "";
    // Errors of these classes differ only by their names.
    const className = error.constructor?.name ?? "";
    const { name } = error as Partial<Error>;
    const generic = ["", "Error", "DOMException"].includes(className) && typeof name === "string";
    return cut(generic ? name : className, 128);
  } catch {
    return ""; // a getter or a proxy has thrown
  }
}
