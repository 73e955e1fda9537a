/** As in a worker. */
const WINDOW_BYTES = 256 << 10;
/** What a piece counts beside its data. */
const PIECE_BYTES = 64;

/** The pieces of a call that streams. */
export class Pipe {
  /** A piece was emitted, so the task gets no further attempt. */
  hasBegun = false;
  readonly #unread: Uint8Array[] = [];
  #bytes = 0;
  readonly #blocked: (() => void)[] = [];

  /** Resolves once the handler is not too far ahead of the caller. */
  async add(data: Uint8Array): Promise<void> {
    this.hasBegun = true;
    this.#unread.push(data);
    this.#bytes += data.length + PIECE_BYTES;
    if (this.#bytes > WINDOW_BYTES) await new Promise<void>((resolve) => this.#blocked.push(resolve));
  }

  /** Returns the unread pieces, and lets the handler continue. */
  take(): Uint8Array[] {
    this.#bytes = 0;
    for (const resume of this.#blocked.splice(0)) resume();
    return this.#unread.splice(0);
  }
}
