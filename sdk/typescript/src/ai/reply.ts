// One request to a model. The types have only what is needed of the AI SDK's "language model specification".

import { messageOf } from "../causes.js";
import { cut } from "../worker/cut.js";
import { ITEM_BYTES } from "../worker/output.js";

export interface Request {
  abortSignal?: AbortSignal;
}

export interface Model {
  doGenerate(request: Request): PromiseLike<Reply>;
  doStream(request: Request): PromiseLike<{ stream: AsyncIterable<Part> }>;
}

/** A part of a reply's content, or of its stream. */
export interface Part {
  type: string;
  id?: string;
  text?: string;
  delta?: string;
  toolName?: string;
  toolCallId?: string;
  [other: string]: unknown;
}

export interface Reply {
  content: Part[];
  warnings?: unknown;
  finishReason?: unknown;
  request?: unknown;
  response?: { id?: string; modelId?: string; timestamp?: Date | string };
}

/** The provider has accepted a request, and has not finished its reply. */
class BrokenReply extends Error {
  override name = "BrokenReply";
}

/** The AI SDK marks the errors of a connection, and the statuses 408, 409, 429 and 5xx. */
export function isTemporary(error: unknown): boolean {
  return error instanceof BrokenReply || Object(error).isRetryable === true;
}

/** Returns the reply that a stream adds up to, and emits its text on the way. */
export async function collect(
  stream: AsyncIterable<Part>,
  emit: (text: string) => Promise<void>,
): Promise<Reply> {
  const reply: Reply = { content: [], warnings: [] };
  const blocks = new Map<string, Part>();
  let unsent = "";
  for await (const { type, ...fields } of unbroken(stream)) {
    const [, kind, phase] = /^(text|reasoning)-(start|delta|end)$/.exec(type) ?? [];
    if (kind) {
      const { id, delta = "", ...details } = fields;
      const key = `${kind} ${id}`;
      if (phase === "start" || !blocks.has(key)) {
        blocks.set(key, { type: kind, text: "" });
        reply.content.push(blocks.get(key)!);
      }
      const block = Object.assign(blocks.get(key)!, defined(details));
      block.text += delta;
      if (kind === "text") unsent = await emitWhole(unsent + delta, emit);
    } else if (type === "stream-start" || type === "finish") Object.assign(reply, fields);
    else if (type === "response-metadata") reply.response = { ...reply.response, ...defined(fields) };
    else if (!/^(raw|ping|tool-input-\w+)$/.test(type)) reply.content.push({ type, ...fields });
  }
  if (!reply.finishReason) throw new BrokenReply("the model's stream has ended before its reply");
  return reply;
}

async function* unbroken(stream: AsyncIterable<Part>): AsyncIterable<Part> {
  try {
    for await (const part of stream) {
      if (part.type === "error") throw part.error;
      yield part;
    }
  } catch (cause) {
    // The AI SDK reports a broken body with the status of its response, as not retryable.
    const { isRetryable, statusCode } = Object(cause);
    if (isRetryable === false && statusCode !== 200) throw cause;
    throw new BrokenReply(`the model's stream has failed: ${messageOf(cause)}`, { cause });
  }
}

/** Emits a text in items that fit. Returns its end, if that is only the first half of a character. */
async function emitWhole(text: string, emit: (text: string) => Promise<void>): Promise<string> {
  const half = /[\ud800-\udbff]$/.exec(text)?.[0] ?? "";
  let rest = text.slice(0, text.length - half.length);
  while (rest) {
    const item = cut(rest, ITEM_BYTES);
    await emit(item);
    rest = rest.slice(item.length);
  }
  return half;
}

function defined(fields: object): object {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** Returns a reply as plain data. It leaves out the raw request, which repeats the whole conversation. */
export function savable(reply: Reply): Reply {
  const { id, modelId, timestamp = new Date() } = reply.response ?? {};
  const response = { id, modelId, timestamp: new Date(timestamp).toISOString() };
  const content = reply.content.map((part) => (part.data ? { ...part, data: savableFile(part.data) } : part));
  return { ...reply, content, response, request: undefined };
}

/** The AI SDK takes base64 wherever it takes bytes. Version 7 has them, or a URL, inside an object. */
function savableFile(data: unknown): unknown {
  if (data instanceof Uint8Array) return Buffer.from(data).toString("base64");
  const file = Object(data);
  if (file.type === "data") return { ...file, data: savableFile(file.data) };
  return file.type === "url" ? { ...file, url: String(file.url) } : data;
}

/** Reverses `savable`. */
export function restored(saved: Reply): Reply {
  const content = saved.content.map((part) => {
    const file = Object(part.data);
    return file.type === "url" ? { ...part, data: { ...file, url: new URL(file.url) } } : part;
  });
  return {
    ...saved,
    content,
    response: { ...saved.response, timestamp: new Date(saved.response!.timestamp!) },
  };
}
