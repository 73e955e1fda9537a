import type { Call } from "./call.js";
import type { FailureNote, JournalRecord, StoredFailure } from "./records.js";

/** The failures of calls that a replay must repeat, by `Call.id`, and which of them are not stored yet. */
export class Failures {
  readonly #all: Map<string, StoredFailure>;
  /** Each has a number that rises with each change. */
  readonly #changed = new Map<string, number>();
  /** Those whose errors are stored. */
  readonly #stored = new WeakSet<StoredFailure>();
  #changes = 0;

  constructor(stored: Map<string, StoredFailure>) {
    this.#all = stored;
    for (const failure of stored.values()) this.#stored.add(failure);
  }

  get due(): boolean {
    return this.#changed.size > 0;
  }

  of(call: Call): StoredFailure | undefined {
    return this.#all.size > 0 ? this.#all.get(call.id) : undefined;
  }

  /** Adds a failure, or notes that it has changed. */
  put(call: Call, failure: StoredFailure): void {
    this.#all.set(call.id, failure);
    this.#changed.set(call.id, ++this.#changes);
  }

  /** Forgets the failure of a call, and those of its later tries. */
  forget(call: Call): void {
    for (let nth = call.nth; this.#all.delete(call.idOf(nth)); nth++)
      this.#changed.set(call.idOf(nth), ++this.#changes);
  }

  /**
   * Returns how many tries from this one on have only polled: each has failed, and the handler has paused and tried
   * again. It returns 0 if to repeat all these pauses takes at most `budgetMs`.
   */
  polls(call: Call, budgetMs: number): number {
    if (!this.of(call)?.again) return 0;
    let [count, pausedMs] = [0, 0];
    for (let failure; (failure = this.#all.get(call.idOf(call.nth + count))); count++) {
      if (failure.again === undefined) return 0; // the handler has given up, and must do so again
      pausedMs += failure.again;
    }
    return pausedMs > budgetMs ? count : 0;
  }

  /** Returns what the next record must say, and a function to call once that is stored. */
  changes(): [JournalRecord, () => void] {
    const changed = Array.from(this.#changed, ([id, number]) => ({ id, number, failure: this.#all.get(id) }));
    const entries = changed.map(({ id, failure }) => [id, failure ? this.#entryOf(failure) : null] as const);
    const confirm = () => {
      for (const { id, number, failure } of changed) {
        if (this.#changed.get(id) === number) this.#changed.delete(id);
        if (failure) this.#stored.add(failure);
      }
    };
    return [entries.length > 0 ? { failures: Object.fromEntries(entries) } : {}, confirm];
  }

  /** Returns all failures, for a journal that replaces the stored one. */
  whole(): [string, StoredFailure][] {
    return [...this.#all];
  }

  #entryOf(failure: StoredFailure): FailureNote {
    const { error, ...note } = failure;
    return this.#stored.has(failure) ? note : failure;
  }
}
