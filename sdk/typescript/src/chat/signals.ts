// The signals that a page sends to a chat's task.

import { v4 as randomId } from "uuid";
import { stringifyQuotingBigInts } from "../large-integers.js";

export const MESSAGE = "message";

/** In characters. A longer message would push the conversation out of the task's output. */
export const LONGEST_MESSAGE = 256_000;

/** The prefix of a signal that holds a `Question` as JSON. Any other signal is the text of a message. */
const FULL = "\x1e";
const REVISION = /~again-[0-9a-f]{8}$/;

export type QuestionPart =
  { type: "text"; text: string } | { type: "file"; url: string; mediaType: string; filename?: string };

/** A message of the user. */
export interface Question {
  parts: QuestionPart[];
  metadata?: unknown;
}

/** Returns the name of the signal that stops one reply. So a late stop can't hit the next reply. */
export function stopSignal(signalId: string): string {
  return `stop:${encodeURIComponent(signalId).slice(-120)}`;
}

/** Returns a new ID for a signal that replaces a message, its reply and all later messages. */
export function revisionOf(messageId: string): string {
  return `${messageId}~again-${randomId().slice(0, 8)}`;
}

export function messageIdOf(signalId: string): string {
  return signalId.replace(REVISION, "");
}

/** Removes the entries of a conversation that an edit or a retry replaces, and returns them. */
export function removeReplaced<Entry extends { id: string }>(entries: Entry[], signalId: string): Entry[] {
  const messageId = messageIdOf(signalId);
  if (messageId === signalId) return [];
  const index = entries.findLastIndex(({ id }) => messageIdOf(id) === messageId);
  return entries.splice(Math.max(index, 0)); // a message that is no longer kept is older than all others
}

export function textOf({ parts }: Question): string {
  return parts.flatMap((part) => (part.type === "text" ? part.text : [])).join("\n");
}

export function encodeQuestion({ parts, metadata }: Question): string {
  const text = textOf({ parts });
  const isPlain = parts.length === 1 && parts[0]!.type === "text" && metadata === undefined;
  return isPlain && !text.startsWith(FULL) ? text : FULL + stringifyQuotingBigInts({ parts, metadata });
}

/** Never throws: a value that `encodeQuestion` has not written counts as text. */
export function decodeQuestion(value: string): Question {
  const plain: Question = { parts: [{ type: "text", text: value }] };
  if (!value.startsWith(FULL)) return plain;
  try {
    const { parts, metadata } = JSON.parse(value.slice(FULL.length));
    return parts.every(isPart) ? { parts, ...(metadata !== undefined && { metadata }) } : plain;
  } catch {
    return plain;
  }
}

function isPart({ type, text, url, mediaType }: Record<string, unknown>): boolean {
  if (type === "text") return typeof text === "string";
  return type === "file" && typeof url === "string" && typeof mediaType === "string";
}
