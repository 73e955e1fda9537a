import type { Call } from "./call.js";
import type { Failures } from "./failures.js";
import type { FailureNote, StoredFailure } from "./records.js";

/** A failure that the handler has received in this pass. */
export interface Received {
  call: Call;
  thrown: unknown;
  /** As `Call.madeAt`, and on the clock of `performance.now`. */
  at: number;
  time: number;
  /** Absent if the journal does not keep it, as that of a child. */
  failure?: StoredFailure;
}

/** The failures under one name, oldest first. They are kept or forgotten together. */
export type Series = Received[];

/** The failures that a handler, or the function of one step, has received in this pass. It notes what follows them. */
export class Trail {
  /** By `Call.key`. */
  readonly series = new Map<string, Series>();
  /** The series whose calls have succeeded since. */
  readonly saved = new Set<Series>();
  /** When the latest call was made that a suspension has unwound. */
  unwoundAt = 0;
  /** The failures that lack each of these notes, by `Call.key`. */
  readonly #without = { handled: new Map<string, Series>(), acted: new Map<string, Series>() };
  readonly #unmoved: Received[] = [];

  constructor(private readonly failures: Failures) {}

  get received(): Received[] {
    return [...this.series.values()].flat();
  }

  add(received: Received): void {
    const { key } = received.call;
    for (const map of [this.series, this.#without.handled, this.#without.acted]) {
      if (!map.has(key)) map.set(key, []);
      map.get(key)!.push(received);
    }
    this.#unmoved.push(received);
  }

  /** Notes a call that the code has made. Unless it is `inTurn`, the code has awaited something else before. */
  follow(call: Call, inTurn: boolean): void {
    const last = this.series.get(call.key)?.at(-1);
    if (last?.failure && last.failure.again === undefined) {
      const hasPaused = !inTurn && !last.failure.then && !last.call.timer && !call.isTry;
      this.#note(last, { again: hasPaused ? Math.ceil(performance.now() - last.time) : 0 });
    }
    if (call.onlyReports) return;
    if (call.acts) this.#noteOthers(call, "acted");
    if (call.acts || call.kind === "sleep" || call.kind === "checkpoint") this.#noteOthers(call, "handled");
  }

  succeeded({ key }: Call): void {
    const series = this.series.get(key);
    if (series) this.saved.add(series);
  }

  /** Notes that the code has replaced a checkpoint which it had read at that time. */
  moved(readAt: number): void {
    while ((this.#unmoved.at(-1)?.at ?? 0) > readAt) this.#note(this.#unmoved.pop()!, { moved: true });
  }

  #noteOthers(call: Call, note: "handled" | "acted"): void {
    for (const [key, series] of this.#without[note]) {
      if (key === call.key) continue;
      this.#without[note].delete(key);
      for (const received of series) if (!received.failure?.acted) this.#note(received, { [note]: true });
    }
  }

  #note({ call }: Received, note: FailureNote): void {
    this.failures.note(call, note);
  }
}
