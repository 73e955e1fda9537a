// A call whose answer comes piece by piece, as its caller sees it.

import { Code } from "@connectrpc/connect";
import { onAbort, Scope } from "../abort.js";
import { Content } from "../content.js";
import { NoVerdict } from "../errors.js";
import type { Result } from "./info.js";
import { Decoder } from "./output-item.js";

/** Takes at least one piece, and resolves when the loop asks for more. */
export type Deliver = (pieces: Uint8Array[]) => Promise<void>;
/** Makes the call. It ends when `signal` aborts. */
type Call<Out> = (deliver: Deliver, signal: AbortSignal) => Promise<Result<Out>>;

/** What one `emit` of the handler has sent: up to 16 KiB. */
export class Piece {
  readonly #data: Uint8Array;
  readonly #text: string;

  /** @internal `decoder` has seen the earlier pieces. */
  constructor(data: Uint8Array, decoder: Decoder) {
    this.#data = data;
    this.#text = decoder.decode(data);
  }

  /**
   * Returns the data as text. A character whose bytes are in several pieces comes whole with the last of them. Bytes
   * that are not UTF-8 become U+FFFD.
   */
  text(): string {
    return this.#text;
  }

  /** Returns the data as it was sent. */
  bytes(): Uint8Array<ArrayBuffer> {
    return this.#data as Uint8Array<ArrayBuffer>;
  }

  /** Parses this piece alone. Throws if it is not JSON. */
  json<T = unknown>(): T {
    return new Content<T>(this.bytes()).json();
  }
}

/** Runs a call at the pace of its loop. It is no generator, whose `return` would wait for the next piece. */
class Reading<Out> {
  /** Set once. */
  outcome?: { result: Result<Out> } | { error: unknown };
  /** Set once the call has begun. */
  #scope?: Scope;
  readonly #decoder = new Decoder();
  /** The latest response, and how many of its pieces the loop has. */
  #pieces: Uint8Array[] = [];
  #taken = 0;
  /** Set while the loop waits for a response. */
  #arrival?: Promise<void>;
  #arrive = () => {};
  /** Begins the call, or lets it read another response. */
  #continue = () => this.#begin();

  constructor(
    private readonly call: Call<Out>,
    private readonly signals: (AbortSignal | undefined)[],
  ) {}

  async next(): Promise<IteratorResult<Piece, undefined>> {
    while (!this.outcome) {
      const data = this.#pieces[this.#taken];
      if (data) {
        this.#taken++;
        return { done: false, value: new Piece(data, this.#decoder) };
      }
      if (!this.#arrival) {
        this.#arrival = new Promise((resolve) => (this.#arrive = resolve));
        this.#continue();
      }
      await this.#arrival;
    }
    if ("error" in this.outcome) throw this.outcome.error;
    return { done: true, value: undefined };
  }

  /** Cancels the task, unless the call has ended. */
  leave(): void {
    if (this.outcome) return;
    const message = "the task was cancelled, since its stream was left before the end";
    const error = new NoVerdict(Code.Canceled, "CANCELLED", message);
    this.#end({ error });
    this.#scope?.abort(error);
  }

  #begin(): void {
    const deliver: Deliver = (pieces) => {
      [this.#pieces, this.#taken, this.#arrival] = [pieces, 0, undefined];
      this.#arrive();
      return new Promise((resolve) => (this.#continue = resolve));
    };
    this.#scope = new Scope(...this.signals);
    onAbort(this.#scope.signal, (error) => this.#end({ error }));
    this.call(deliver, this.#scope.signal).then(
      (result) => this.#end({ result }),
      (error: unknown) => this.#end({ error }),
    );
  }

  #end(outcome: NonNullable<Reading<Out>["outcome"]>): void {
    this.outcome ??= outcome;
    this.#scope?.release();
    this.#arrive();
  }
}

/** Cancels the tasks of iterators that were dropped without `return`. Some edge runtimes lack the class. */
let abandoned: FinalizationRegistry<Reading<unknown>> | undefined;

/**
 * The answer of `Client.stream`. Loop over it once, with `for await`, and then await `result`.
 *
 * ## Streams
 *
 * Loop over the answer of `client.stream` with `for await`, and then await `result()`. A piece has `bytes()`,
 * `json()` and `text()`, in which a character that spans pieces comes whole with the last of them.
 *
 * Leaving the loop cancels the call, and so does an aborted `signal`. A `Blob` as the payload is refused. If you call
 * `next` yourself, call `return` when you stop: an iterator that you only drop keeps its task until it is
 * garbage-collected.
 */
export class CallStream<Out = unknown> implements AsyncIterable<Piece> {
  readonly #reading: Reading<Out>;
  #isClaimed = false;

  /** @internal Each of the signals ends the call. */
  constructor(call: Call<Out>, signals: (AbortSignal | undefined)[]) {
    this.#reading = new Reading(call, signals);
  }

  /** The first `next` submits the task. `return` cancels it, also while a `next` waits. */
  [Symbol.asyncIterator](): AsyncIterableIterator<Piece> {
    if (this.#isClaimed)
      throw new TypeError("the stream has been read already: call stream for another task");
    this.#isClaimed = true;
    return iteratorOf(this.#reading);
  }

  /**
   * Returns the result after the loop, or rejects with the error that has ended the loop. If the loop was left early,
   * the reason is CANCELLED. Without a loop, it runs the task and drops the pieces.
   */
  async result(): Promise<Result<Out>> {
    if (!this.#isClaimed) for await (const piece of this) void piece;
    const { outcome } = this.#reading;
    if (!outcome) throw new TypeError("the stream has no result yet: call result after the loop");
    if ("error" in outcome) throw outcome.error;
    return outcome.result;
  }
}

/** Nothing but its loop may refer to the iterator, or it would never count as abandoned. */
function iteratorOf(reading: Reading<unknown>): AsyncIterableIterator<Piece> {
  const iterator = {
    next: () => reading.next(),
    async return() {
      reading.leave();
      return { done: true as const, value: undefined };
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
  if (typeof FinalizationRegistry === "function") abandoned ??= new FinalizationRegistry(leave);
  abandoned?.register(iterator.next, reading); // a caller may keep only this function
  return iterator;
}

function leave(reading: Reading<unknown>): void {
  reading.leave();
}
