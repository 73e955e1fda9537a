// The worker's side of OUTPUT in worker.proto, for one assignment.

import { onAbort } from "../abort.js";
import { unicode } from "../check.js";
import { warnOnce } from "../doubts.js";
import type { OutputItem, TaskProgress } from "../gen/reparto/v1/task_pb.js";
import type { Logger } from "../log.js";
import { Queue } from "../queue.js";
import { cut } from "./cut.js";

export const ITEM_BYTES = 16 << 10;
const WINDOW_BYTES = 256 << 10;
/** An upper bound of an item's bytes in a frame, without its content. */
const ITEM_OVERHEAD = 64;
const PROGRESS_MS = 200;
/** How long a handler that awaits nothing but `emit` may keep its items from being sent. */
const TURN_MS = 10;
const DONE = Promise.resolve();

/** The step that has sent an item of data. */
export type Origin = Pick<OutputItem, "step" | "begins">;

const NO_ORIGIN: Origin = { step: "", begins: false };

/** Receives what a handler sends, after it was checked. */
export interface Sink {
  emit(data: Uint8Array, origin?: Origin): Promise<void>;
  log(line: string): void;
  progress(percent: number, message: string): void;
}

/** Warns, once for each function, that the data of `emit` is dropped. */
export function warnOfDroppedData(name: string, logger: Logger): void {
  const message =
    `${name}: emitted data reaches nobody, since a submitted task has no output: ` +
    "to stream, call it with client.stream or 'reparto submit --stream', or start it with run or enqueue";
  warnOnce(`emit ${name}`, message, logger);
}

/** Checks the argument of `emit`. It returns a copy, so that the handler may use its buffer again. */
export function dataOf(value: unknown): Uint8Array {
  if (typeof value !== "string" && !(value instanceof Uint8Array))
    throw new TypeError(`invalid item of type ${typeof value}: emit a string, a Uint8Array or json(value)`);
  const size = Buffer.byteLength(value);
  if (size > ITEM_BYTES)
    throw new RangeError(`invalid item of ${size} bytes: emit at most ${ITEM_BYTES} bytes at a time`);
  return typeof value === "string" ? Buffer.from(unicode("item", value)) : Buffer.from(value);
}

let warned = false;

/** Converts the argument of `progress`. It warns instead of throwing, which would fail a task that works. */
export function percentOf(value: number): number {
  const percent = Math.min(Math.max(value, 0), 100);
  if (Number.isNaN(percent) && typeof value !== "number" && !warned) {
    warned = true;
    process.emitWarning(
      `reparto: invalid percent of type ${typeof value}, reported as 0: call progress(percent, message), and emit other values`,
    );
  }
  return percent || 0;
}

/** Splits the argument of `log` into lines, and cuts long ones. */
export function linesOf(text: string): string[] {
  return text
    .replace(/\r?\n$/, "")
    .split(/\r?\n/)
    .map((line) => cut(line, ITEM_BYTES));
}

/** What an output needs to know of its assignment. */
interface Source {
  readonly assigned: { readonly takesOutput: boolean };
  readonly signal: AbortSignal;
}

interface Blocked {
  data: Uint8Array;
  origin: Origin;
  resolve(): void;
  reject(reason: unknown): void;
}

/** Numbers the items of an assignment, and keeps them until they are acknowledged. */
export class JobOutput implements Sink {
  /** The number of the last item. */
  last = 0;
  /** The progress that is due for `WorkRequest.progress`. */
  report?: TaskProgress;
  /** The unacknowledged items, of which the first `#sent` were sent in this session. */
  readonly #items: OutputItem[] = [];
  readonly #blocked = new Queue<Blocked>();
  #sent = 0;
  #bytes = 0;
  #droppedLines = 0;
  #heldProgress?: TaskProgress;
  /** Runs while it is too early for the next progress. */
  #progressTimer?: NodeJS.Timeout;
  #unsentSince = 0;
  #watchesSignal = false;
  #ended = false;

  /** `onChange` is called when there may be something to send. */
  constructor(
    private readonly source: Source,
    private readonly onChange: () => void,
  ) {}

  /** All items are sent, so the result may follow. */
  get flushed(): boolean {
    return this.#sent === this.#items.length && !this.#blocked.peek();
  }

  emit(data: Uint8Array, origin = NO_ORIGIN): Promise<void> {
    if (this.#blocked.peek() || !this.#fits(data.length + Buffer.byteLength(origin.step)))
      return this.#block(data, origin);
    this.#append({ case: "data", value: data }, origin);
    if (performance.now() - this.#unsentSince < TURN_MS) return DONE;
    this.#unsentSince = performance.now();
    return new Promise((resolve) => setImmediate(resolve));
  }

  log(line: string): void {
    if (!this.source.assigned.takesOutput) return;
    if (this.#droppedLines > 0 || this.#blocked.peek() || !this.#fits(Buffer.byteLength(line)))
      this.#droppedLines++;
    else this.#append({ case: "log", value: line });
  }

  progress(percent: number, message: string): void {
    this.#heldProgress = { $typeName: "reparto.v1.TaskProgress", percent, message };
    if (!this.#progressTimer) this.#releaseProgress();
  }

  /** The handler has ended. Its last progress becomes an item at once. */
  end(): void {
    this.#ended = true;
    clearTimeout(this.#progressTimer);
    this.#progressTimer = undefined;
    this.#admit();
  }

  /** Rejects the calls of `emit` that wait. */
  abandon(reason: unknown): void {
    for (const { reject } of this.#blocked.clear()) reject(reason);
    this.#admit();
    this.onChange();
  }

  acknowledge(number: bigint): void {
    const count = Math.min(Number(number) - (this.last - this.#items.length), this.#items.length);
    if (count <= 0) return;
    for (const item of this.#items.splice(0, count)) this.#bytes -= sizeOf(item);
    this.#sent = Math.max(this.#sent - count, 0);
    this.#admit();
  }

  /** A new session has begun: all unacknowledged items are due again. */
  rewind(): void {
    this.#sent = 0;
    this.onChange();
  }

  /** Returns the unsent items that fit into `room` bytes, and their size. */
  take(room: number): { items: OutputItem[]; bytes: number } {
    const items: OutputItem[] = [];
    let bytes = 0;
    for (let item; (item = this.#items[this.#sent]) && bytes + sizeOf(item) <= room; this.#sent++) {
      bytes += sizeOf(item);
      items.push(item);
    }
    return { items, bytes };
  }

  /** Reports whether `take` has more. */
  get due(): boolean {
    return this.#sent < this.#items.length;
  }

  #block(data: Uint8Array, origin: Origin): Promise<void> {
    const waiting = new Promise<void>((resolve, reject) =>
      this.#blocked.push({ data, origin, resolve, reject }),
    );
    if (!this.#watchesSignal) onAbort(this.source.signal, (reason) => this.abandon(reason));
    this.#watchesSignal = true;
    return waiting;
  }

  /** Appends what has waited for room. The last items of a handler need none, or its result would wait. */
  #admit(): void {
    for (let next; (next = this.#blocked.peek()); this.#blocked.shift()) {
      if (!this.#fits(next.data.length + Buffer.byteLength(next.origin.step))) return;
      this.#append({ case: "data", value: next.data }, next.origin);
      next.resolve();
    }
    if (this.#droppedLines > 0) {
      const value = `reparto: ${this.#droppedLines} log lines were dropped: they came faster than they were stored`;
      if (this.#ended || this.#fits(value.length)) {
        this.#droppedLines = 0;
        this.#append({ case: "log", value });
      }
    }
    if (!this.#progressTimer) this.#releaseProgress();
  }

  #releaseProgress(): void {
    const value = this.#heldProgress;
    this.#progressTimer = undefined;
    if (!value) return;
    const { takesOutput } = this.source.assigned;
    const isItem = takesOutput && (this.#ended || this.#fits(Buffer.byteLength(value.message)));
    if (isItem) this.#append({ case: "progress", value });
    if (isItem || !takesOutput) this.#heldProgress = undefined;
    if (this.#ended) return;
    this.report = value;
    this.#progressTimer = setTimeout(() => this.#releaseProgress(), PROGRESS_MS).unref();
    this.onChange();
  }

  #fits(size: number): boolean {
    return this.#bytes + size + ITEM_OVERHEAD <= WINDOW_BYTES;
  }

  #append(content: OutputItem["content"], { step, begins } = NO_ORIGIN): void {
    if (!this.due) this.#unsentSince = performance.now();
    const item: OutputItem = {
      $typeName: "reparto.v1.OutputItem",
      attempt: 0,
      number: BigInt(++this.last),
      content,
      step,
      begins,
    };
    this.#items.push(item);
    this.#bytes += sizeOf(item);
    this.onChange();
  }
}

function sizeOf({ content, step }: OutputItem): number {
  const value = content.case === "progress" ? content.value.message : (content.value ?? "");
  return ITEM_OVERHEAD + Buffer.byteLength(value) + Buffer.byteLength(step);
}
