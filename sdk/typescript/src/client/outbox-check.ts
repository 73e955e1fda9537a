import { quote } from "../check.js";
import { Content, type TypedFunction } from "../content.js";
import { warnOnce } from "../doubts.js";
import { describeMisfit } from "../misfit.js";
import { schemaOf, valueOf } from "../schema.js";

/**
 * Warns, once for each function, if its `input` rejects the payload as a worker will read it. It never throws, since
 * that worker may have another version of the schema. The warning of an async schema comes later.
 */
export function warnOfMisfit(
  fn: string | TypedFunction<unknown, unknown>,
  id: string,
  payload: Uint8Array,
): void {
  if (typeof fn === "string" || !fn.input) return;
  if (payload.length === 0) return; // a task of a graph, which gets the results of others
  const warn = (error: unknown): void =>
    warnOnce(
      `outbox ${fn.name}`,
      `the outbox's task ${id} of ${quote(fn.name)} will fail with INVALID_PAYLOAD: ${describeMisfit(error)}: ` +
        "check the input before you enqueue it",
    );
  try {
    const value = new Content(payload).json();
    const verdict = schemaOf(fn.input)?.["~standard"].validate(value);
    if (!verdict) Promise.resolve(fn.input(value)).catch(warn);
    else if ("then" in verdict) verdict.then(valueOf).catch(warn);
    else valueOf(verdict);
  } catch (error) {
    warn(error);
  }
}
