// Which failures of a provider pass, and when.

import { messageOf } from "../causes.js";

const LONGEST_WAIT_MS = 3_600_000;

/** The codes and types of OpenAI's and Anthropic's errors that waiting does not help. */
const LASTING = new Set([
  ...["context_length_exceeded", "request_too_large", "invalid_request_error", "invalid_prompt"],
  ...["insufficient_quota", "billing_error", "authentication_error", "permission_error", "not_found_error"],
]);

/** The provider has accepted a request, and has not finished its reply. */
export class BrokenReply extends Error {
  override name = "BrokenReply";
}

/** A stream has no finish reason. Either it was cut, or its server sends none. */
export class UnconfirmedReply extends BrokenReply {}

/** The AI SDK marks the errors of a connection, and the statuses 408, 409, 429 and 5xx. */
export function isTemporary(error: unknown): boolean {
  if (error instanceof BrokenReply) return true;
  const codes = codesOf(error);
  if (codes.includes("insufficient_quota") || codes.includes("context_length_exceeded")) return false;
  return Object(error).isRetryable === true;
}

/** Returns what to throw for an error amid a stream. That may be the provider's JSON, without a status. */
export function streamFailure(cause: unknown): unknown {
  // The AI SDK reports a broken body with the status of its response, as not retryable.
  const { isRetryable, statusCode, error = cause } = Object(cause);
  if (cause instanceof BrokenReply || (isRetryable === false && statusCode !== 200)) return cause;
  const message = `the model's stream has failed: ${messageOf(error)}`;
  const lasts = codesOf(cause).some((code) => LASTING.has(code));
  return lasts ? new Error(message, { cause }) : new BrokenReply(message, { cause });
}

/** Returns the milliseconds that the provider asks to wait, if it does. */
export function retryAfter(error: unknown): number | undefined {
  const { responseHeaders, cause } = Object(error);
  const headers = responseHeaders ?? Object(cause).responseHeaders ?? {};
  const given = headers["retry-after"];
  const readings = [
    parseFloat(headers["retry-after-ms"]),
    1000 * parseFloat(given),
    Date.parse(given) - Date.now(),
  ];
  const ms = readings.find((reading) => !Number.isNaN(reading));
  return ms !== undefined && ms > 0 ? Math.min(Math.ceil(ms), LONGEST_WAIT_MS) : undefined;
}

function codesOf(thrown: unknown): string[] {
  const body = Object(Object(thrown).data ?? thrown);
  const { code, type } = Object(body.response?.error ?? body.error ?? body);
  return [code, type];
}
