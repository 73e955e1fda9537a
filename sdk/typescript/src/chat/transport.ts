import { abortable, Scope } from "../abort.js";
import { quote, string } from "../check.js";
import type { Client } from "../client/client.js";
import { NoVerdict } from "../errors.js";
import { Exchange, replyId, type ChatMessage, type Chunk } from "./exchange.js";
import { Transcript } from "./transcript.js";

const SIGNAL = "message";

// eslint-disable-next-line @typescript-eslint/no-explicit-any -- each version of the AI SDK has its own type of chunk
type Chunks = ReadableStream<any>;

interface ChatRequest {
  chatId: string;
  abortSignal?: AbortSignal;
}

interface SendRequest extends ChatRequest {
  trigger: string;
  messageId?: string;
  messages: { id: string; role: string; parts: { type: string; text?: string }[] }[];
}

interface Chat {
  transcript: Transcript;
  /** The IDs of the messages whose replies the page does not have whole. Absent until that is known. */
  awaited?: Set<string>;
  /** Settle after the latest send and read. Each waits for the one before, so a chat needs two connections. */
  sending?: Promise<unknown>;
  reading?: Promise<unknown>;
}

/**
 * A transport for `useChat` of the AI SDK 6 or 7. A chat is a task of the function `fn` with the chat's ID, which its
 * first message enqueues. The handler receives each text as the signal "message", and must pass that to `runAgent`
 * as `replyTo`.
 */
export class TaskChatTransport {
  /** Tells `useChat` that a resumed reply comes from its beginning. */
  readonly resumeStreamIsReplay = true;
  readonly #chats = new Map<string, Chat>();

  constructor(
    private readonly client: Client,
    private readonly fn: string,
  ) {
    string("function", fn);
  }

  /** Returns the `messages` with which a page begins. One that still waits has a reply without parts. */
  async history(chatId: string): Promise<ChatMessage[]> {
    const exchanges = await this.#load(chatId);
    this.#chat(chatId).awaited = new Set(openOf(exchanges));
    return exchanges.flatMap(({ messages }) => messages);
  }

  /** Sends the last message. The task has the earlier ones, so it refuses to change them. */
  async sendMessages(request: SendRequest): Promise<Chunks> {
    const { chatId, abortSignal: signal } = request;
    const { id, text } = newMessageOf(request);
    const chat = this.#chat(chatId);
    const send = async () => {
      const deliver = () => this.client.send(chatId, SIGNAL, text, { id, signal });
      if (await deliver().catch(ignoreMissing)) return;
      await this.client.enqueue(this.fn, "", { id: chatId, signal });
      await deliver();
    };
    chat.sending = Promise.allSettled([chat.sending]).then(send);
    await chat.sending;
    chat.awaited?.add(id);
    return streamOf(chat, [id], signal);
  }

  /** Returns the replies that were unfinished in `history`, or else those that are now. */
  async reconnectToStream({ chatId, abortSignal }: ChatRequest): Promise<Chunks | null> {
    const chat = this.#chat(chatId);
    chat.awaited ??= new Set(openOf(await this.#load(chatId, abortSignal)));
    return chat.awaited.size > 0 ? streamOf(chat, [...chat.awaited], abortSignal) : null;
  }

  /** It reads the inbox first, since a message moves from there to the output. */
  async #load(chatId: string, signal?: AbortSignal): Promise<Exchange[]> {
    const task = await this.client.get(chatId, { steps: true, payload: true, signal }).catch(ignoreMissing);
    if (!task) return [];
    const transcript = new Transcript(this.client, chatId);
    await transcript.catchUp(signal);
    const sent = (task.signals ?? []).filter(({ name }) => name === SIGNAL);
    // Of those that the handler has taken, only the last may still be on its way.
    const lastTaken = sent.findLast(({ takenBy }) => takenBy);
    const isAnswered = task.awaitedSignals?.includes(SIGNAL);
    const waiting = sent
      .filter(
        (each) =>
          (!each.takenBy || (each === lastTaken && !isAnswered)) && !transcript.exchanges.has(each.id),
      )
      .map(({ id, value }) => new Exchange(id, value?.text() ?? ""));
    return [...transcript.exchanges.values(), ...waiting];
  }

  #chat(id: string): Chat {
    if (!this.#chats.has(id)) this.#chats.set(id, { transcript: new Transcript(this.client, id) });
    return this.#chats.get(id)!;
  }
}

/** Returns the replies to these messages, one after another. */
function streamOf(chat: Chat, ids: string[], signal?: AbortSignal): Chunks {
  const { transcript } = chat;
  const scope = new Scope(signal);
  const earlier = Promise.allSettled([chat.reading]);
  async function fill(stream: ReadableStreamDefaultController<Chunk>): Promise<void> {
    let failed = false;
    for (const id of ids) {
      stream.enqueue({ type: "start", messageId: replyId(id) });
      await abortable(earlier, scope.signal);
      for await (const chunk of transcript.reply(id, scope.signal)) stream.enqueue(chunk);
      chat.awaited?.delete(id);
      failed = transcript.exchanges.get(id)?.state === "failed";
      stream.enqueue({ type: "finish", ...(failed && { messageMetadata: { failed } }) });
    }
    if (failed) throw new Error("The reply has failed.");
  }
  return new ReadableStream<Chunk>({
    start(stream) {
      // An error of the stream itself would drop the chunks that are not yet read.
      const report = (error: Error) => {
        if (!scope.signal.aborted) stream.enqueue({ type: "error", errorText: error.message });
      };
      const filled = fill(stream)
        .catch(report)
        .then(() => {
          scope.release();
          stream.close();
        });
      chat.reading = Promise.allSettled([earlier, filled]);
    },
    cancel: () => scope.abort(),
  });
}

function newMessageOf({ trigger, messageId, messages }: SendRequest): { id: string; text: string } {
  const message = messages.at(-1);
  if (trigger !== "submit-message" || messageId || message?.role !== "user")
    throw new TypeError("a chat's task can't regenerate, edit or continue a message: send a new one");
  const other = message.parts.find(({ type }) => type !== "text");
  if (other) throw new TypeError(`a chat's task takes no part of the type ${quote(other.type)}: send text`);
  return { id: message.id, text: message.parts.map(({ text }) => text).join("\n") };
}

function openOf(exchanges: Exchange[]): string[] {
  return exchanges.filter(({ state }) => state === "open").map(({ id }) => id);
}

function ignoreMissing(error: unknown): undefined {
  if (!(error instanceof NoVerdict && error.reason === "TASK_NOT_FOUND")) throw error;
}
