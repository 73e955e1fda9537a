import { EMPTY } from "../../content.js";
import type { Saved, TaskResult } from "../../gen/reparto/v1/worker_pb.js";
import type { Failures } from "./failures.js";
import type { Order } from "./order.js";
import { encodeRecord, encodeWhole, JOURNAL_BYTES, RECORD_OVERHEAD } from "./records.js";

/** The part of a result that changes the journal, or reports on its failures. */
export type LastRecord = Partial<
  Pick<TaskResult, "journal" | "replacesJournal" | "failedSteps" | "repeatedSteps" | "stepsOverlapped">
>;

/** What a journal needs of its assignment. */
export interface JournalHost {
  /** The records of earlier passes. */
  records: readonly Uint8Array[];
  /** They could not be read, so the next result must replace them. */
  unreadable: boolean;
  /** Rejects if the attempt is over. */
  save(record: Uint8Array): Promise<Saved>;
  onFull(): void;
}

/** Stores the order of a pass and its failures. One record is on its way at a time. */
export class Journal {
  /** An upper bound of the stored bytes, as the balancer counts them. */
  #bytes: number;
  #full = false;
  /** The write that is on its way, and the one that will take what has changed since. */
  #current?: Promise<Saved["error"]>;
  #next?: Promise<Saved["error"]>;

  constructor(
    private readonly host: JournalHost,
    private readonly order: Order,
    private readonly failures: Failures,
  ) {
    this.#bytes = host.records.reduce((sum, { length }) => sum + length + RECORD_OVERHEAD, 0);
  }

  /** It stores no more records in this attempt. */
  get full(): boolean {
    return this.#full;
  }

  /** Stores all that has happened so far, and resolves with the refusal, if any. Returns nothing if all is stored. */
  flush(): Promise<Saved["error"]> | undefined {
    if (!this.#due) return undefined;
    // Also waits if none is on its way, so that the calls of one turn share a record.
    return (this.#next ??= Promise.resolve(this.#current).then(() => {
      this.#next = undefined;
      return (this.#current = this.#write());
    }));
  }

  /** Returns what the result of a suspended attempt must carry. */
  atSuspension(): LastRecord {
    if (this.host.unreadable || this.order.outdated || this.#full) return this.#whole(true);
    if (!this.#due) return {};
    const [journal] = this.#changes();
    if (this.#fits(journal)) return { journal };
    const whole = this.#whole(true);
    if (whole.journal!.length > 0.8 * JOURNAL_BYTES) this.host.onFull();
    return whole;
  }

  /** Returns what the result of a failed attempt must carry: all that remains, so that retries add nothing up. */
  atFailure(): LastRecord {
    return this.#bytes > 0 || this.failures.whole().length > 0 ? this.#whole(false) : {};
  }

  /** Returns what the result must carry to remove the failures with these IDs, and to change nothing else. */
  without(ids: string[]): LastRecord {
    if (ids.length === 0 || this.#bytes === 0) return {};
    const journal = encodeRecord({ failures: Object.fromEntries(ids.map((id) => [id, null])) });
    return this.#fits(journal) ? { journal } : this.#whole(false);
  }

  get #due(): boolean {
    return !this.#full && (this.order.due || this.failures.due);
  }

  async #write(): Promise<Saved["error"]> {
    if (!this.#due) return undefined;
    const [record, confirm] = this.#changes();
    if (!this.#fits(record)) return this.#overflow();
    this.#bytes += record.length + RECORD_OVERHEAD;
    const { error } = await this.host.save(record);
    if (error?.reason === "JOURNAL_FULL") return this.#overflow();
    if (!error) confirm();
    return error;
  }

  #overflow(): undefined {
    this.#full = true;
    this.host.onFull();
  }

  #fits({ length }: Uint8Array): boolean {
    return this.#bytes + length + RECORD_OVERHEAD <= JOURNAL_BYTES;
  }

  #changes(): [Uint8Array, () => void] {
    const [order, confirmOrder] = this.order.changes();
    const [failures, confirmFailures] = this.failures.changes();
    const confirm = () => {
      confirmOrder();
      confirmFailures();
    };
    return [encodeRecord({ ...order, ...failures }), confirm];
  }

  #whole(complete: boolean): LastRecord {
    const order = this.order.whole(complete);
    const failures = this.failures.whole();
    const journal = order.length + failures.length > 0 ? encodeWhole(order, failures) : EMPTY;
    return { journal, replacesJournal: true };
  }
}
