import { isError, ownMessage } from "../causes.js";
import { stringifyQuotingBigInts } from "../large-integers.js";
import type { Change } from "./changes.js";
import type { Types } from "./values.js";

/** How a call of a tool has ended. The model gets an error too, so it is saved like any other outcome. */
export interface Outcome {
  output?: unknown;
  /** The name is empty if what was thrown is no `Error`. */
  error?: { name: string; message: string };
  /** What the tool has changed in its context. */
  changes?: Change[];
  /** What is converted in the saved form of the other fields. */
  types?: Types;
}

export { NOT_APPROVED } from "../chat/events.js";

export const STOPPED = refusal("The user has stopped the reply before this call had a result.");

export function refusal(message: string): Outcome {
  return { error: { name: "Error", message } };
}

/** Keeps what the AI SDK tells the model of a thrown value. */
export function failure(thrown: unknown): Outcome {
  if (isError(thrown)) return { error: { name: String(thrown.name), message: ownMessage(thrown) } };
  let message = ownMessage(thrown ?? "unknown error");
  try {
    // An instance may be a request or a response, whose fields hold secrets.
    if (thrown?.constructor === Object) message = stringifyQuotingBigInts(thrown);
  } catch {
    // It is circular.
  }
  return { error: { name: "", message } };
}

/** Returns or throws as the tool did. */
export function deliver({ output, error }: Outcome): unknown {
  if (!error) return output;
  throw thrownOf(error);
}

export function thrownOf(error: NonNullable<Outcome["error"]>): unknown {
  return error.name ? Object.assign(new Error(), error) : error.message;
}
