import { constants, type ClientHttp2Stream, type IncomingHttpHeaders } from "node:http2";
import { Code, ConnectError } from "@connectrpc/connect";
import { validateResponse, validateTrailer } from "@connectrpc/connect/protocol-grpc";
import type { Format } from "./formats.js";
import { copyFields, PREFIX_BYTES } from "./frames.js";
import type { Wire } from "./wire.js";

const AHEAD_BYTES = 16 << 10;

/** The responses of a call. They are read only a little ahead, so HTTP/2 holds back the sender for a slow reader. */
export class Responses<Response extends object> implements AsyncIterableIterator<Response> {
  readonly header = new Headers();
  readonly trailer = new Headers();
  #status?: number;
  #failure?: { error: unknown };
  #wake = () => {};
  #buffer: Buffer = Buffer.alloc(0);
  /** Where the next message begins in `#buffer`. */
  #offset = 0;
  /** Chunks that are joined to `#buffer` once they complete the next prefix or message. */
  #chunks: Buffer[] = [];
  #unread = 0;
  /** The size of the prefix or message that the reader waits for. The stream does not pause before it is whole. */
  #needed = 0;

  constructor(
    private readonly format: Format<never, Response>,
    private readonly stream: ClientHttp2Stream,
    wire: Wire,
  ) {
    const wake = () => this.#wake();
    stream.on("end", wake).on("close", wake);
    stream.on("data", (chunk: Buffer) => {
      wire.noteData(stream);
      this.#chunks.push(chunk);
      this.#unread += chunk.length;
      if (this.#unread > this.#needed + AHEAD_BYTES) stream.pause();
      wake();
    });
    stream.on("error", (error) => this.fail(error));
    stream.on("trailers", (fields: IncomingHttpHeaders) => copyFields(fields, this.trailer));
    stream.on("response", (fields) => {
      copyFields(fields, this.header);
      this.#status = fields[":status"];
      wake();
    });
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
    if (!this.stream.closed) this.stream.close(constants.NGHTTP2_CANCEL);
    this.stream.destroy(); // a stream with unread data would never close
    this.#wake();
  }

  /** Waits for the headers, and throws if they refuse the call. */
  async begun(): Promise<void> {
    try {
      while (this.#status === undefined) {
        if (this.#failure) throw this.#failure.error;
        if (this.stream.destroyed) throw new ConnectError("the stream was closed", Code.Unavailable);
        await this.#event();
      }
      const { headerError } = validateResponse(this.#status, this.header);
      if (headerError) throw headerError;
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<Response, undefined>> {
    try {
      for (;;) {
        if (this.#failure) throw this.#failure.error;
        const value = this.#message();
        if (value) return { done: false, value };
        if (this.stream.readableEnded || this.stream.destroyed) break;
        await this.#event();
      }
      this.#checkEnd();
      return { done: true, value: undefined };
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  /** Throws unless the call has succeeded, and all of its responses have arrived. */
  #checkEnd(): void {
    validateTrailer(this.trailer, this.header);
    if (this.#unread > 0 || !this.stream.readableEnded)
      throw new ConnectError("the stream was cut before its end", Code.Internal);
  }

  #event(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }

  /** Returns the next message if all of it has arrived. */
  #message(): Response | undefined {
    if (!this.#has(PREFIX_BYTES)) return;
    const length = this.#buffer.readUInt32BE(this.#offset + 1);
    const isCompressed = this.#buffer[this.#offset] !== 0;
    const isTooLarge = length > this.format.maxResponseBytes;
    if (isCompressed || isTooLarge)
      throw new ConnectError("a response is compressed, or too large", Code.Internal);
    if (!this.#has(PREFIX_BYTES + length)) return;
    const start = this.#offset + PREFIX_BYTES;
    this.#offset = start + length;
    this.#unread -= PREFIX_BYTES + length;
    this.#needed = 0;
    return this.format.read(this.#buffer, start, this.#offset);
  }

  /** Reports whether `#buffer` has so many bytes behind `#offset`, and reads if it must. */
  #has(bytes: number): boolean {
    if (this.#buffer.length - this.#offset >= bytes) return true;
    if (this.#unread < bytes) {
      this.#needed = bytes;
      if (this.stream.isPaused()) this.stream.resume();
      return false;
    }
    if (this.#offset < this.#buffer.length) this.#chunks.unshift(this.#buffer.subarray(this.#offset));
    this.#buffer = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
    [this.#offset, this.#chunks] = [0, []];
    return true;
  }
}
