/**
 * The sending side of a stream. It calls `take` for a frame only when the transport can send one,
 * so everything that became ready meanwhile travels together.
 */
export class Outbox<Frame> implements AsyncIterable<Frame> {
  readonly #take: () => Frame | undefined;
  #resume?: () => void;
  #closed = false;

  constructor(take: () => Frame | undefined) {
    this.#take = take;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Calls `take` again, at the end of this turn of the event loop. */
  wake(): void {
    if (this.#resume) setImmediate(this.#resume);
    this.#resume = undefined;
  }

  /** Closes this side of the stream. `take` is not called again. */
  close(): void {
    this.#closed = true;
    this.wake();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Frame> {
    while (!this.#closed) {
      const frame = this.#take();
      if (frame) yield frame;
      else if (!this.#closed) await new Promise<void>((resolve) => (this.#resume = resolve));
    }
  }
}
