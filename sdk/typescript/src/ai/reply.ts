// One request to a model. The types have only what is needed of the AI SDK's "language model specification".

import { abortable } from "../abort.js";
import { after } from "../time.js";
import { cut } from "../worker/cut.js";
import { ITEM_BYTES } from "../worker/output.js";
import { BrokenReply, streamFailure, UnconfirmedReply } from "./failures.js";

export interface Request {
  abortSignal?: AbortSignal;
  includeRawChunks?: boolean;
  toolChoice?: { type: string };
  tools?: { name: string }[];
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
  usage?: { outputTokens?: { total?: number } };
  structuredOutputText?: string;
  request?: unknown;
  response?: { id?: string; modelId?: string; timestamp?: Date | string };
}

export function withSignal<Options extends Request>(options: Options, signal: AbortSignal): Options {
  const { abortSignal } = options;
  return { ...options, abortSignal: abortSignal ? AbortSignal.any([abortSignal, signal]) : signal };
}

/** Returns the reply that a stream adds up to, and emits its text on the way. */
export async function collect(
  stream: AsyncIterable<Part>,
  emit: (text: string) => Promise<void>,
  onPart?: (part: Part) => void,
): Promise<Reply> {
  const reply: Reply = { content: [], warnings: [] };
  const blocks = new Map<string, Part>();
  let unsent = "";
  for await (const { type, ...fields } of stream) {
    onPart?.({ type, ...fields });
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
    else if (!isOnlyInStreams({ type, ...fields })) reply.content.push({ type, ...fields });
  }
  if (!reply.finishReason) throw new BrokenReply("the model's stream has ended before its reply");
  return reply;
}

/** Reports whether `doGenerate` would leave this part out of the same reply. */
function isOnlyInStreams({ type, kind, preliminary }: Part): boolean {
  return type.startsWith("tool-input-") || !!preliminary || kind === "anthropic.message_start";
}

/** Some clients finish a stream that has merely ended, with a reason of their own and none of the provider. */
function lacksReason({ finishReason }: Part): boolean {
  const { unified, raw } = Object(finishReason);
  return finishReason === "unknown" || (!raw && ["interrupted", "other", "error"].includes(unified));
}

/** Chat Completions end with a chunk that has the usage and no choices. The clients hide the `[DONE]` after it. */
function isLastChunk(chunk: unknown): boolean {
  const { choices, usage } = Object(chunk);
  return choices?.length === 0 && usage?.completion_tokens > 0;
}

/** Sends a request, and returns the parts of its reply. It throws if one is an error, or takes over `stallMs`. */
export async function* streamOf(model: Model, request: Request, stallMs: number): AsyncIterable<Part> {
  const stop = new AbortController();
  const inTime = <T>(work: PromiseLike<T>) => {
    const stall = () => stop.abort(new BrokenReply(`the model has sent nothing for ${stallMs} ms`));
    return abortable(Promise.resolve(work), stop.signal).finally(after(stallMs, stall));
  };
  const { stream } = await inTime(
    model.doStream(withSignal({ ...request, includeRawChunks: true }, stop.signal)),
  );
  const parts = meaningful(stream);
  try {
    for (let next; !(next = await inTime(parts.next())).done;) yield next.value;
  } catch (error) {
    request.abortSignal?.throwIfAborted();
    throw streamFailure(error);
  } finally {
    parts.return().catch(() => {}); // not awaited, since a stalled stream may never answer
  }
}

async function* meaningful(stream: AsyncIterable<Part>): AsyncGenerator<Part, void> {
  let chunk: unknown;
  for await (const part of stream) {
    if (part.type === "error") throw part.error;
    if (part.type === "raw") chunk = part.rawValue;
    if (part.type === "finish") yield confirmed(part, chunk);
    else if (part.type !== "raw" && part.type !== "ping") yield part;
  }
}

/** Returns the part that finishes a stream. It throws if the stream may have been cut. */
function confirmed(finish: Part, lastChunk: unknown): Part {
  if (!lacksReason(finish)) return finish;
  if (!isLastChunk(lastChunk))
    throw new UnconfirmedReply(
      "the model's stream has ended without a finish reason: if its server never sends one, set stream: false",
    );
  // The reply is whole, so it gets the reason that `doGenerate` would give.
  const isInterrupted = Object(finish.finishReason).unified === "interrupted";
  return isInterrupted ? { ...finish, finishReason: { unified: "other" } } : finish;
}

/** Emits a text in items that fit. Returns its end, if that is only the first half of a character. */
export async function emitWhole(text: string, emit: (text: string) => Promise<void>): Promise<string> {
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
