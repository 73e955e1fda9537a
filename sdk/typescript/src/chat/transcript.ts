import { onAbort } from "../abort.js";
import type { Client } from "../client/client.js";
import { EventDecoder, type ChatEvent } from "./events.js";
import { Exchange } from "./exchange.js";

interface Follower {
  /** Is called after each event. */
  look(): void;
  fail(error: unknown): void;
}

/** Returns what the user reads when the chat's task has finished. An idle chat succeeds, which needs no mention. */
export function endedMessage(state: string): string {
  return state === "succeeded" ? "The chat has ended. Start a new one." : `The chat has ended: ${state}.`;
}

/** What has been read of a chat's output. All followers share one connection, since a browser has few. */
export class Transcript {
  /** By the ID of the message's signal, oldest first. */
  readonly exchanges = new Map<string, Exchange>();
  readonly #decoder = new EventDecoder();
  readonly #followers = new Set<Follower>();
  /** Present while there are followers. */
  #reading?: { stop: AbortController; hasCaughtUp: boolean };
  /** The exchange to which the next event belongs, if that is known. */
  #latest?: Exchange;
  /** Items were missing since the last message or end. */
  #hasGap = false;
  #position = "";

  constructor(
    private readonly client: Client,
    private readonly chatId: string,
  ) {}

  get isFollowed(): boolean {
    return !!this.#reading;
  }

  /** Reads what is stored. Don't call it beside `followUntil`. */
  catchUp(signal?: AbortSignal): Promise<void> {
    return this.#read(false, signal);
  }

  /** Calls `isDone` once the stored events are read, and after each further one. Rejects if the task ends first. */
  async followUntil(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    let follower!: Follower;
    const done = new Promise<void>((resolve, reject) => {
      follower = { look: () => isDone() && resolve(), fail: reject };
    });
    const unsubscribe = onAbort(signal, follower.fail);
    this.#followers.add(follower);
    if (!this.#reading) void this.#follow();
    else if (this.#reading.hasCaughtUp) follower.look();
    try {
      await done;
    } finally {
      unsubscribe();
      this.#followers.delete(follower);
      if (this.#followers.size === 0) {
        this.#reading?.stop.abort();
        this.#reading = undefined;
      }
    }
  }

  async #follow(): Promise<void> {
    const reading = { stop: new AbortController(), hasCaughtUp: false };
    const { signal } = reading.stop;
    this.#reading = reading;
    try {
      await this.catchUp(signal);
      reading.hasCaughtUp = true;
      for (const follower of this.#followers) follower.look();
      await this.#read(true, signal);
      const { state } = await this.client.get(this.chatId, { signal });
      throw new Error(endedMessage(state));
    } catch (error) {
      if (!signal.aborted) for (const follower of this.#followers) follower.fail(error);
    }
  }

  async #read(follow: boolean, signal?: AbortSignal): Promise<void> {
    const items = this.client.output(this.chatId, { kinds: ["data"], after: this.#position, follow, signal });
    for await (const item of items) {
      signal?.throwIfAborted(); // the next reader may have begun at the same position
      this.#position = item.position;
      if (item.skipped) this.#noteGap();
      const event = this.#decoder.decode(item);
      if (event) this.#add(event);
      if (follow) for (const follower of this.#followers) follower.look();
    }
  }

  #noteGap(): void {
    this.#hasGap = true;
    if (this.#latest?.end) this.#latest = undefined;
    this.#latest?.markIncomplete();
  }

  #add(event: ChatEvent): void {
    const previous = this.#latest;
    if (event.type === "message" && event.id !== previous?.id) {
      const exchange = this.#begin(event.id, event.text);
      if (previous && event.keptSteps) exchange.inherit(previous, event.keptSteps);
    } else if (event.type === "end") {
      const lacksBeginning = this.#hasGap && !!event.id && !this.exchanges.has(event.id);
      if (lacksBeginning) this.#begin(event.id!, undefined).markIncomplete();
      if (this.#latest) this.#hasGap = false;
    }
    this.#latest?.add(event);
  }

  #begin(id: string, value: string | undefined): Exchange {
    if (!this.#latest?.end) this.#latest?.add({ type: "end", failed: true });
    const exchange = new Exchange(id, value);
    exchange.earlierMissing = this.#hasGap;
    this.#hasGap = false;
    this.#latest = exchange;
    this.exchanges.set(id, exchange);
    return exchange;
  }
}
