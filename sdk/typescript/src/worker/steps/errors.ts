import { messageOf, unwrap } from "../../causes.js";
import { quote } from "../../check.js";
import { nameOfState } from "../../client/info.js";
import type { Reason } from "../../errors.js";
import type { Error as Refusal, Input } from "../../gen/reparto/v1/task_pb.js";
import { describeMisfit } from "../../misfit.js";
import { Fail, Retry } from "../fail.js";
import { ofSdk } from "../failure-log.js";
import { asMisfit, ROLLBACK_ADVICE } from "./misfits.js";
import { unnoticed } from "./stand-in.js";

/** Unwinds a handler whose task waits. It is no failure, and a `catch` should throw it again. */
export class Suspended extends Error {
  override name = "Suspended";
}

/** A child has no result. If the handler passes this on, its task fails with DEPENDENCY_FAILED. */
export class ChildFailed extends Fail {
  override name = "ChildFailed";
  readonly child: { id: string; name: string };
  readonly state: "failed" | "cancelled" | "expired";
  /** The child's own reason, such as TASK_EXPIRED or that of an answer. */
  readonly failure: { reason: Reason; message: string };

  /** @internal */
  constructor({ taskId, name, state, failure }: Input) {
    const { reason = "", message = "" } = failure ?? {};
    // The first cause leads, because each level of a run cuts the message.
    const cause = reason === "DEPENDENCY_FAILED" ? message : [reason, message].filter(Boolean).join(": ");
    super("DEPENDENCY_FAILED", `${cause}; in the child ${quote(name)} (${taskId})`);
    this.child = { id: taskId, name };
    this.state = nameOfState(state) as ChildFailed["state"];
    this.failure = { reason, message };
  }
}

/** The timeout of a wait has passed. If the handler passes this on, its task fails with WAIT_TIMEOUT. */
export class WaitTimeout extends Fail {
  override name = "WaitTimeout";

  /** @internal */
  constructor(wait: string) {
    super("WAIT_TIMEOUT", `the wait for ${quote(wait)} has timed out`);
  }
}

/** A try of a step has timed out. If the handler passes this on, its attempt fails with STEP_TIMEOUT. */
export class StepTimeout extends Error {
  override name = "StepTimeout";

  /** @internal */
  constructor(step: string, ms: number) {
    super(`the step ${quote(step)} has timed out after ${ms} ms`);
  }
}

/** What the journal keeps of a try that another follows. No handler gets it. */
export class TryFailed extends Error {
  override name = "TryFailed";

  /** `sleep` is the name of the pause, if that is durable. The journals of 0.6.0 have no `errorType`. */
  constructor(
    message: string,
    readonly pauseMs: number,
    readonly sleep: string,
    readonly errorType?: string,
  ) {
    super(message);
  }
}

/** The name of the call, for each error about a value that has come from that call. */
const sources = new WeakMap<object, string>();

/** Returns the error for a value that a call has returned, and that the code can't read. */
export function unfitValue(name: string, cause: unknown): Fail {
  const message = `invalid value of ${quote(name)}: ${messageOf(cause)}`;
  const error = new Fail("STEP_VALUE_INVALID", message, { cause });
  sources.set(error, name);
  return error;
}

/** Returns the name of the `unfitValue` in an error, or "". Without a name, the balancer would blame the last signal. */
export function sourceOfUnfitValue(thrown: unknown): string {
  const errors = unnoticed(() => [...unwrap(thrown)]);
  return errors.map((error) => sources.get(error as object)).find(Boolean) ?? "";
}

/** Returns the misfit for a value that the run has saved under that name, and that the code can't read. */
export function unreadable(name: string, cause: unknown): Fail {
  return asMisfit(
    unfitValue(name, cause),
    (task) =>
      `can't read what task ${task} has saved as ${quote(name)}: ${describeMisfit(cause)}: ` +
      `make the schema read the old value, or ${ROLLBACK_ADVICE}`,
  );
}

/** Marks the error for a name that an earlier attempt has saved as another kind of call. */
export function ofOtherKind(name: string, error: Fail): Fail {
  return asMisfit(
    error,
    (task) => `uses ${quote(name)} for another kind of call than task ${task} has saved: ${ROLLBACK_ADVICE}`,
  );
}

/** Like `refused`, for a request that has run no step's function, so that a retry repeats no work. */
export function refusedCall(name: string, refusal: Refusal): Fail {
  const error = refused(name, refusal);
  // Only the balancer knows the names of sleeps that are not over.
  return refusal.reason === "STEP_NAME_REUSED" ? ofOtherKind(name, error) : error;
}

export function refused(name: string, { reason, message, retryAfterMs }: Refusal): Fail {
  const text = `${quote(name)} was refused: ${message || reason}`;
  const error =
    retryAfterMs > 0n ? new Retry(text, { reason, after: Number(retryAfterMs) }) : new Fail(reason, text);
  return ofSdk(error);
}

export function invalidValue(name: string, cause: unknown): Fail {
  if (cause instanceof Fail) return cause;
  return new Fail("STEP_VALUE_INVALID", `invalid value of ${quote(name)}: ${messageOf(cause)}`, { cause });
}

export function notDurable(): Fail {
  return new Fail("NOT_DURABLE", "a submitted task can't save steps or start children: enqueue it");
}

/** Returns what `convert` does, and throws STEP_VALUE_INVALID for its error. */
export function converting<T>(name: string, convert: () => T): T {
  try {
    return convert();
  } catch (cause) {
    throw invalidValue(name, cause);
  }
}
