import { create } from "@bufbuild/protobuf";
import { messageOf } from "../errors.js";
import { FailureSchema, type Failure } from "../gen/reparto/v1/task_pb.js";
import { Cancelled, Fail, Retry } from "./handler.js";

/** Converts anything that a handler throws. */
export function failureOf(thrown: unknown): Failure {
  const error = thrown instanceof Cancelled ? answerTo(thrown) : thrown;
  return create(FailureSchema, {
    reason: cut(messageOf((error instanceof Fail && error.reason) || "HANDLER_ERROR"), 128),
    message: cut(messageOf(error), 8192),
    retry: error instanceof Retry,
    retryAfterMs: error instanceof Retry ? BigInt(error.after) : 0n,
  });
}

function answerTo({ reason, message }: Cancelled): Fail {
  if (reason === "ATTEMPT_TIMEOUT") return new Retry(message, { reason });
  if (reason === "WORKER_STOPPING") return giveBack(message);
  return new Fail("CANCELLED", message);
}

/** Returns the error that makes the balancer assign a task again without counting an attempt. */
export function giveBack(message: string): Retry {
  return new Retry(message, { reason: "CANCELLED" });
}

export function tooLarge(size: number, limit: number): Fail {
  return new Fail("RESULT_TOO_LARGE", `the result has ${size} bytes; at most ${limit} are allowed`);
}

/** Returns valid Unicode of at most `bytes` bytes in UTF-8, without splitting a character. */
export function cut(text: string, bytes: number): string {
  const buffer = Buffer.allocUnsafe(Math.min(bytes, 3 * text.length));
  return buffer.toString("utf8", 0, buffer.write(text));
}
