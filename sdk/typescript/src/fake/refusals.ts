// What the fake refuses, as a balancer does.

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError } from "@connectrpc/connect";
import { adviceForFunction, quote } from "../check.js";
import type { Reason } from "../errors.js";
import { ErrorInfoSchema } from "../gen/error_details_pb.js";
import type { EnqueueTask, Error as FrameError } from "../gen/reparto/v1/task_pb.js";
import { msOf } from "./entry.js";

export const YEAR_MS = 365 * 86_400_000;

/** Returns an error as a balancer sends it. */
export function refusal(
  code: Code,
  reason: Reason,
  message: string,
  metadata: Record<string, string> = {},
): ConnectError {
  return new ConnectError(message, code, {}, [
    { desc: ErrorInfoSchema, value: { domain: "reparto", reason, metadata } },
  ]);
}

/** Converts a refusal to a part of a message, and throws any other error. */
export function frameErrorOf(error: unknown): Pick<FrameError, "code" | "reason" | "message" | "metadata"> {
  if (!(error instanceof ConnectError)) throw error;
  const { reason, metadata } = error.findDetails(ErrorInfoSchema)[0]!;
  return { code: error.code, reason, message: error.rawMessage, metadata };
}

export function invalid(reason: Reason, message: string): ConnectError {
  return refusal(Code.InvalidArgument, reason, message);
}

/** Throws if a client may not send this task. */
export function checkTask(task: EnqueueTask, maxPayload: number): void {
  const { taskId, key, metadata, payload, onFinish, after } = task;
  checkFunction("FUNCTION", task.function);
  if (onFinish) checkFunction("ON_FINISH_FUNCTION", onFinish.function);
  if (!/^[\w.:@-]*$/.test(taskId) || /@finish-|@\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(taskId))
    throw invalid(
      "TASK_ID",
      `invalid id ${quote(taskId)}: use letters, digits and ._:@-, in no form of the balancer`,
    );
  checkKey("KEY", key);
  checkKey("UNIQUE", task.unique);
  if (task.uniqueUntilStart && !task.unique) throw invalid("UNIQUE", "uniqueUntilStart needs unique");
  const entries = Object.entries(metadata);
  if (entries.length > 64 || Buffer.byteLength(entries.flat().join("")) > 16 << 10)
    throw invalid("METADATA", "invalid metadata: pass at most 64 entries and 16 KiB");
  if (payload.length > maxPayload)
    throw invalid(
      "PAYLOAD_TOO_LARGE",
      `the payload has ${payload.length} bytes; maxPayload is ${maxPayload}`,
    );
  if (task.runAt && task.delay) throw invalid("DELAY", "both runAt and delay are set: pass one of them");
  if (task.expireTime && task.timeToLive)
    throw invalid("TIME_TO_LIVE", "both expiresAt and timeToLive are set: pass one of them");
  if (!after) return;
  if (new Set([taskId, ...after.taskIds]).size <= after.taskIds.length)
    throw invalid("AFTER", "invalid after: pass distinct IDs, without the task's own");
  if (after.pipe && (after.taskIds.length !== 1 || after.always || after.omitResults || payload.length > 0))
    throw invalid(
      "AFTER",
      "invalid after.pipe: it needs one dependency, and no payload, always or omitResults",
    );
}

function checkKey(reason: "KEY" | "UNIQUE", value: string): void {
  const remedy = "pass at most 128 bytes, without control characters";
  if (/\p{Cc}/u.test(value) || Buffer.byteLength(value) > 128)
    throw invalid(reason, `invalid ${reason.toLowerCase()} ${quote(value)}: ${remedy}`);
}

/** Throws if a balancer with its default limits would refuse a time of this stored task. */
export function checkTimes(
  task: Pick<EnqueueTask, "runAt" | "delay" | "timeToLive"> &
    Partial<Pick<EnqueueTask, "expireTime" | "age">>,
  now: number,
): void {
  const start = Math.max(task.runAt ? timestampMs(task.runAt) : now + msOf(task.delay), now);
  const life = task.expireTime ? timestampMs(task.expireTime) - start : msOf(task.timeToLive);
  if (start - now > YEAR_MS)
    throw invalid(task.runAt ? "RUN_AT" : "DELAY", "the task must start within a year");
  if (life > YEAR_MS)
    throw invalid(task.expireTime ? "EXPIRE_TIME" : "TIME_TO_LIVE", "the task may live for at most a year");
  if (task.expireTime && life <= 0 && !task.age)
    throw invalid("EXPIRE_TIME", "invalid expiresAt: pass a time after the task may first run");
}

function checkFunction(reason: Reason, name: string): void {
  if (!/^(?!_)[\w./-]+$/.test(name))
    throw invalid(reason, `invalid function ${quote(name)}: ${adviceForFunction(name)}`);
}
