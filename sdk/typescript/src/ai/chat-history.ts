// What the model remembers of a chat.

import { decodeQuestion, removeReplaced } from "../chat/signals.js";
import { jsonText } from "../json.js";
import { parseJson } from "../large-integers.js";
import type { Part } from "./reply.js";
import type { Message } from "./settings.js";
import { flattened, revived, type Types } from "./values.js";

const UNSUPPORTED = { type: "error-text", value: "This tool can't run in this chat." };
const TOO_LONG = { type: "text", value: "This result was too long to keep." };
const SHORT_RESULT_BYTES = 4000;

/** A message's signal, and the messages of its reply. */
export interface Entry {
  id: string;
  value: string;
  reply: Message[];
  failed?: boolean;
}

/** The history of `runChat`, which is the payload of its task. Add fields only: open chats outlive a release. */
export class ChatHistory {
  readonly #entries: Entry[];

  /** Any payload that `encode` has not written is an empty history. */
  constructor(payload: Uint8Array) {
    try {
      const saved = parseJson(new TextDecoder().decode(payload)) as { chat: Entry[]; types: Types };
      const entries: Entry[] = revived(saved.chat, saved.types);
      this.#entries = entries.map(({ id, value, reply, failed }) => ({
        id: String(id),
        value: String(value),
        reply: withoutAuthority(reply),
        failed,
      }));
    } catch {
      this.#entries = [];
    }
  }

  /** The retry of a failed reply keeps its finished turns, so that their tools don't run again. */
  add(id: string, value: string): Entry {
    const replaced = removeReplaced(this.#entries, id);
    const last = replaced.length === 1 ? replaced[0] : undefined;
    const entry = { id, value, reply: last?.failed && last.value === value ? last.reply : [] };
    this.#entries.push(entry);
    return entry;
  }

  /** Leaves out a message whose first request has failed: the provider might refuse all later ones for it. */
  messages(): Message[] {
    return this.#entries
      .filter(({ failed, reply }) => !failed || reply.length > 0)
      .flatMap(({ value, reply }) => [userMessage(value), ...reply]);
  }

  /** Returns a payload with the newest entries that fit. One that could never fit is shortened first. */
  encode(maxBytes: number): string {
    const kept: Entry[] = [];
    let room = maxBytes;
    for (const whole of this.#entries.toReversed()) {
      const entry = sizeOf(whole) <= maxBytes ? whole : shortened(whole);
      room -= sizeOf(entry);
      if (room < 0) break;
      kept.push(entry);
    }
    const types: Types = [];
    return jsonText({ chat: flattened(kept.reverse(), types), types });
  }
}

/** Gives each call that has no result an error. The AI SDK would refuse the messages, and so all later ones. */
export function withAllResults(messages: Message[]): Message[] {
  const open = new Map<unknown, Part>();
  return messages.flatMap((message) => {
    const added: Message[] = [];
    if (message.role === "user" && open.size > 0) {
      added.push({ role: "tool", content: [...open.values()] });
      open.clear();
    }
    for (const { type, toolCallId, toolName, providerExecuted } of partsIn(message)) {
      if (type === "tool-call" && !providerExecuted)
        open.set(toolCallId, { type: "tool-result", toolCallId, toolName, output: UNSUPPORTED });
      else open.delete(toolCallId);
    }
    return [...added, message];
  });
}

/** The user chooses a task's first payload. So no instruction or approval may come from there. */
function withoutAuthority(reply: Message[]): Message[] {
  const isKept = ({ type }: Part) => !type.startsWith("tool-approval-");
  return reply
    .filter(({ role }) => role === "assistant" || role === "tool")
    .map((message) => ({ ...message, content: partsIn(message).filter(isKept) }))
    .filter(({ content }) => content.length > 0);
}

function sizeOf(value: unknown): number {
  return Buffer.byteLength(jsonText(flattened(value, [])));
}

/** Drops the files and long results of a reply. The model still knows which tools it has called. */
function shortened(entry: Entry): Entry {
  const shorten = (part: Part): Part[] => {
    if (part.type === "file") return [];
    const isLong = part.type === "tool-result" && sizeOf(part) > SHORT_RESULT_BYTES;
    return [isLong ? { ...part, output: TOO_LONG } : part];
  };
  const reply = entry.reply.map((message) => ({ ...message, content: partsIn(message).flatMap(shorten) }));
  return { ...entry, reply };
}

function partsIn({ content }: Message): Part[] {
  return Array.isArray(content) ? content : [];
}

function userMessage(value: string): Message {
  const content = decodeQuestion(value).parts.map((part): Part => {
    if (part.type === "text") return { type: "text", text: part.text };
    return { type: "file", data: part.url, mediaType: part.mediaType, filename: part.filename };
  });
  return { role: "user", content };
}
