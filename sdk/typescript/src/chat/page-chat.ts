import { abortable } from "../abort.js";
import { quote } from "../check.js";
import type { ChatTask, Submission } from "./chat-task.js";
import { signalIdOf, type Exchange } from "./exchange.js";
import type { ChatMessage, Chunk, PageMessage } from "./message.js";
import { replyStream, type ReplyStreamOptions } from "./reply-stream.js";
import {
  encodeQuestion,
  LONGEST_MESSAGE,
  messageIdOf,
  revisionOf,
  textOf,
  type Question,
} from "./signals.js";
import { endedMessage, type Transcript } from "./transcript.js";

/**
 * How long after its end the last reply is sent again to a page whose history is unknown. The server that rendered
 * the page may have loaded only a part of that reply.
 */
const RESUMABLE_MS = 60_000;

export interface ChatTransportOptions {
  /**
   * Also sends files and metadata, and lets the user edit and regenerate any message. Set it if the handler is
   * `runChat`; another handler would get these as text. Default: false, with which the transport refuses files, edits
   * and the regeneration of a finished reply, and sends no metadata.
   */
  fullMessages?: boolean;
  /**
   * The user answers approvals, with `addToolApprovalResponse`, and needs the right `answer` for their function.
   * Default: false, so that a reply keeps streaming until somebody else has answered. With true, a further message
   * stops a reply that waits for the user. A tool that runs in the page, beside an approval, keeps the reply open
   * until `stop`.
   */
  approveInPage?: boolean;
}

/** What a page has sent and read of one chat. The IDs in its fields are those of signals, unless stated. */
export class PageChat {
  /** The replies that the page has not received completely; undefined while its history is unknown. */
  #awaited?: Set<string>;
  /** The latest submission of each message, by the message's ID, while the page does not know its outcome. */
  readonly #unconfirmed = new Map<string, Submission>();
  /** The replies that broke off on their way to the page. */
  readonly #lost = new Set<string>();
  readonly #stopped = new Set<string>();
  /** The reply that has paused for the user's approval. */
  #paused?: string;
  /** Settles after the latest write. Each write waits for the previous one, so the task gets them in order. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly task: ChatTask,
    private transcript: Transcript,
    private readonly options: ChatTransportOptions,
  ) {}

  /** Keeps only IDs, since a server may load many chats through one transport. */
  async history(): Promise<ChatMessage[]> {
    await this.#writing;
    const { exchanges } = await this.task.load();
    const messages = exchanges.flatMap((exchange) => exchange.messages);
    this.resumeFrom(messages);
    return messages;
  }

  resumeFrom(messages: readonly PageMessage[]): void {
    this.#awaited = new Set(messages.filter(({ pending }) => pending).map(signalIdOf));
  }

  async resume(signal?: AbortSignal): Promise<ReadableStream<Chunk> | null> {
    if (!this.#awaited) {
      const { exchanges, transcript } = await this.task.load(signal);
      if (!this.transcript.isFollowed) this.transcript = transcript;
      this.#awaited ??= new Set(resumable(exchanges).map(({ id }) => id));
    }
    return this.#awaited.size > 0 ? this.#stream([...this.#awaited], { signal }) : null;
  }

  /** An abort ends only the reading, since the hook of version 7 also aborts when the user leaves the chat. */
  async send(message: PageMessage, isNew: boolean, signal?: AbortSignal): Promise<ReadableStream<Chunk>> {
    const value = this.#encode(message);
    const sent = this.#write(async () => {
      const submission = { id: isNew ? message.id : await this.#idOfRepeat(message.id, value), value };
      this.#unconfirmed.set(message.id, submission);
      const isRevision = submission.id !== message.id;
      const replacesReplies = isRevision && this.options.fullMessages;
      if (replacesReplies || this.#paused) await this.#stopReplies(submission.id);
      const fresh = await this.task.send(submission);
      // A position in the output of a deleted task would skip the replies of its successor.
      if (fresh) this.transcript = fresh;
      this.#unconfirmed.delete(message.id);
      if (isRevision) this.#awaited?.clear();
      this.#awaited?.add(submission.id);
      return submission.id;
    });
    return this.#stream([await abortable(sent, signal)], { signal });
  }

  /** Sends the user's answers to the approvals in a reply, and returns the rest of that reply. */
  async continue(reply: PageMessage, signal?: AbortSignal): Promise<ReadableStream<Chunk>> {
    const answers = reply.parts.filter(({ state }) => state === "approval-responded");
    if (answers.length === 0)
      throw new TypeError(
        "a chat's task can't continue a reply with a tool's output from the page: give the tool an execute",
      );
    if (!this.options.approveInPage)
      throw new TypeError("this transport sends no answers to approvals: set its option approveInPage");
    for (const { approval } of answers) await this.task.answer(approval!);
    this.#paused = undefined;
    const steps = reply.parts.filter(({ type }) => type === "step-start").length;
    const answered = reply.parts.flatMap(({ approval }) =>
      approval?.approved === undefined ? [] : approval.id,
    );
    return this.#stream([signalIdOf(reply)], { signal, continues: { steps, answered } });
  }

  stop(): Promise<void> {
    return this.#write(() => this.#stopReplies());
  }

  async #stopReplies(except?: string): Promise<void> {
    for (const id of await this.task.stop(except)) this.#stopped.add(id);
    this.#paused = undefined;
  }

  /** Returns the signal's ID for a retry or an edit. An ID that the task has already joins that signal's reply. */
  async #idOfRepeat(messageId: string, value: string): Promise<string> {
    const unconfirmed = this.#unconfirmed.get(messageId);
    if (unconfirmed?.value === value) return unconfirmed.id;
    const { exchanges, finalState } = await this.task.load();
    if (finalState) throw new Error(`${endedMessage(finalState)} It can't regenerate a reply.`);
    const known = exchanges.findLast(({ id }) => messageIdOf(id) === messageId);
    if (!known) {
      if (unconfirmed || !exchanges[0]?.earlierMissing) return messageId;
      throw new Error("The chat no longer keeps this message: send a new one.");
    }
    const isRetry = known === exchanges.at(-1) && known.value === value;
    const hasEndedEarly = !!known.marks || this.#stopped.has(known.id);
    const isUnread = !known.end || this.#lost.has(known.id);
    if (isRetry && hasEndedEarly) return revisionOf(messageId);
    if (isRetry && isUnread) return known.id;
    if (this.options.fullMessages) return revisionOf(messageId);
    throw new TypeError(
      "a chat's task can't regenerate or edit an answered message: use runChat, and the option fullMessages",
    );
  }

  #encode(message: PageMessage): string {
    const { fullMessages } = this.options;
    const types = fullMessages ? ["text", "file"] : ["text"];
    const other = message.parts.find(({ type }) => !types.includes(type));
    if (other)
      throw new TypeError(
        `a chat's task takes no part of the type ${quote(other.type)}: send ${types.join(" or ")}`,
      );
    if (!fullMessages) return textOf(message as Question);
    const value = encodeQuestion(message as Question);
    if (value.length <= LONGEST_MESSAGE) return value;
    throw new RangeError(
      `the message has ${value.length} characters: send at most ${LONGEST_MESSAGE}, and a large file as its URL`,
    );
  }

  #write<T>(action: () => Promise<T>): Promise<T> {
    const written = this.#writing.then(action);
    this.#writing = written.catch(() => {});
    return written;
  }

  #stream(ids: string[], options: Pick<ReplyStreamOptions, "signal" | "continues">): ReadableStream<Chunk> {
    const { transcript } = this;
    const awaited = this.#awaited; // a view that the user has left may read on, which says nothing of a later view
    return replyStream(transcript, ids, {
      ...options,
      pausesForApprovals: this.options.approveInPage,
      onLost: (id) => this.#lost.add(id),
      onRead: (id) => {
        this.#lost.delete(id);
        if (transcript.exchanges.get(id)?.end) awaited?.delete(id);
        else this.#paused = id;
      },
    });
  }
}

function resumable(exchanges: Exchange[]): Exchange[] {
  const lastEnded = exchanges.findLast(({ end }) => end);
  const isRecent = Date.now() - (lastEnded?.end?.time ?? 0) < RESUMABLE_MS;
  return exchanges.filter((exchange) => !exchange.end || (exchange === lastEnded && isRecent));
}
