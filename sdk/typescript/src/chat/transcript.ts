import type { Client } from "../client/client.js";
import { EventDecoder } from "./events.js";
import { Exchange, type Chunk } from "./exchange.js";

/** What has been read of a chat's output. It serves one reader at a time. */
export class Transcript {
  /** By the ID of the message, oldest first. */
  readonly exchanges = new Map<string, Exchange>();
  readonly #decoder = new EventDecoder();
  #latest?: Exchange;
  #position = "";

  constructor(
    private readonly client: Client,
    private readonly chatId: string,
  ) {}

  /** Reads what is stored. */
  async catchUp(signal?: AbortSignal): Promise<void> {
    const events = this.#read(false, signal);
    while (!(await events.next()).done);
  }

  /** Returns the chunks of the reply to a message, from its beginning to its end. */
  async *reply(messageId: string, signal?: AbortSignal): AsyncIterable<Chunk> {
    const isOver = () => (this.exchanges.get(messageId)?.state ?? "open") !== "open";
    await this.catchUp(signal);
    yield* this.exchanges.get(messageId)?.chunks ?? [];
    if (isOver()) return;
    for await (const chunks of this.#read(true, signal)) {
      if (this.#latest?.id === messageId) yield* chunks;
      if (isOver()) return;
    }
    const { state } = await this.client.get(this.chatId, { signal });
    throw new Error(`The chat has ended: ${state}.`);
  }

  /** Returns the chunks of each further event. It skips a reply whose beginning is no longer kept. */
  async *#read(follow: boolean, signal?: AbortSignal): AsyncGenerator<Chunk[]> {
    const items = this.client.output(this.chatId, { kinds: ["data"], after: this.#position, follow, signal });
    for await (const item of items) {
      this.#position = item.position;
      const event = this.#decoder.decode(item);
      if (event?.type === "message" && event.id !== this.#latest?.id) {
        if (this.#latest?.state === "open") this.#latest.add({ type: "end", failed: true });
        this.#latest = new Exchange(event.id, event.text);
        this.exchanges.set(event.id, this.#latest);
      }
      if (event && this.#latest) yield this.#latest.add(event);
    }
  }
}
