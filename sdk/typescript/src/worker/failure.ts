import { create } from "@bufbuild/protobuf";
import { messageOf, unwrap } from "../causes.js";
import { FailureSchema, type Failure } from "../gen/reparto/v1/task_pb.js";
import { milliseconds } from "../time.js";
import { cut } from "./cut.js";
import { errorTypeOf } from "./error-type.js";
import { Cancelled, Fail, Retry, Snooze } from "./handler.js";
import { stackOf } from "./stack.js";
import { StepTimeout } from "./steps/errors.js";

/** Converts anything that a handler throws. It never throws. */
export function failureOf(thrown: unknown): Failure {
  const message = cut(messageOf(thrown), 8192);
  try {
    const verdict = thrown instanceof Cancelled ? answerTo(thrown) : verdictIn(thrown);
    return create(FailureSchema, {
      reason: cut(messageOf(verdict?.reason || reasonOf(thrown)), 128),
      message,
      stack: thrown instanceof Cancelled || verdict instanceof Snooze ? "" : stackOf(thrown),
      errorType: verdict instanceof Snooze ? "" : errorTypeOf(thrown),
      retry: verdict instanceof Retry,
      retryAfterMs: verdict instanceof Retry ? BigInt(milliseconds("after", verdict.after)) : 0n,
    });
  } catch {
    // A getter or a proxy has thrown.
    return create(FailureSchema, { reason: "HANDLER_ERROR", message, stack: stackOf(thrown) });
  }
}

/** Reports whether a handler has thrown this without deciding about its task. It never throws. */
export function isUnexpected(thrown: unknown): boolean {
  try {
    return !(thrown instanceof Cancelled) && !verdictIn(thrown);
  } catch {
    return true;
  }
}

/** Reports whether an answer puts its task off. */
export function isSnooze(failure: Failure | undefined): boolean {
  return failure?.reason === "CANCELLED" && failure.retry && failure.retryAfterMs > 0n;
}

/** Returns the outermost Fail or Retry. Of several side by side, a Fail wins, and then the longest wait. */
function verdictIn(thrown: unknown): Fail | undefined {
  const isVerdict = (error: unknown) => error instanceof Fail;
  const waitOf = (verdict: Fail) => (verdict instanceof Retry ? verdict.after : Number.MAX_VALUE);
  return [...unwrap(thrown, isVerdict)].filter(isVerdict).sort((a, b) => waitOf(b) - waitOf(a))[0];
}

function reasonOf(thrown: unknown): string {
  return [...unwrap(thrown)].some((error) => error instanceof StepTimeout) ? "STEP_TIMEOUT" : "HANDLER_ERROR";
}

function answerTo({ reason, message }: Cancelled): Fail {
  if (reason === "ATTEMPT_TIMEOUT") return new Retry(message, { reason });
  if (reason === "WORKER_STOPPING" || reason === "NO_CONNECTION") return giveBack(message);
  return new Fail("CANCELLED", message);
}

/** Returns the error that makes the balancer assign a task again without counting an attempt. */
export function giveBack(message: string): Retry {
  return new Retry(message, { reason: "CANCELLED" });
}

export function tooLarge(size: number, limit: number): Fail {
  const cure = "return less, or raise the balancer's --max-payload";
  return new Fail("RESULT_TOO_LARGE", `the result has ${size} bytes; at most ${limit} are allowed: ${cure}`);
}

/** Returns the error for a task that exceeds the worker's limit. */
export function overLimit(size: number, limit: bigint): Fail {
  const message = `the payload has ${size} bytes, and the worker's maxPayload is ${limit}`;
  return new Fail("PAYLOAD_TOO_LARGE_FOR_WORKER", message);
}
