// The stored form of the journal; see JOURNAL in worker.proto.

import type { SavedError } from "./saved-error.js";

/** The most bytes of all records of a task. Each counts `RECORD_OVERHEAD` more than it has. */
export const JOURNAL_BYTES = 768 << 10;
export const RECORD_OVERHEAD = 8;

/** The letter of this SDK and the version. A change that an older worker would misread needs the next version. */
const HEADER = "T\x01";

/**
 * One record: `HEADER`, and then this as JSON. A record that is stored twice has the same effect as once. Calls are
 * named by `Call.id`.
 */
export interface JournalRecord {
  /** The position of the first of `order` among all events. Default: 0. */
  at?: number;
  /**
   * Events in their order. `ID`: the handler has received the outcome of that call. `+ID`: it has made that call after
   * awaiting something else. `+ID+N`: the same, when another call had been open for N seconds.
   */
  order?: string[];
  /** The positions of earlier events that no longer count. */
  struck?: number[];
  /** By call. One without `error` replaces the other fields of an earlier one, and `null` forgets it. */
  failures?: Record<string, FailureNote | StoredFailure | null>;
}

/** What has followed a failure. */
export interface FailureNote {
  /** The next call, other than a checkpoint. If it `canBeAbandoned`, a repeat of an earlier step removes this. */
  then?: string;
  /**
   * If its copy is inexact: the first calls after it, and perhaps a later step or child. Until it is `acted`, they
   * include checkpoints as `ID=HASH`, without which a worker of 0.5.0 would call the step again.
   */
  next?: string[];
  /** If its class is not declared: the tests of its error before the call in `then`. 0.10.0 does not write them. */
  hits?: string[];
  misses?: string[];
  /** The handler has gone on to a sleep or a checkpoint, or has `acted`: by another step, a child or a receive. */
  handled?: true;
  acted?: true;
  /** The handler has replaced a checkpoint that it had read before the failure. */
  moved?: true;
  /** The handler has made the same call again. If that was its next, it had paused for so many milliseconds. */
  again?: number;
  /** It has outlasted a failed attempt. */
  old?: true;
  /** The handler has not recognized the copy of the error, so the step must run and fail again. */
  doubted?: true;
  /** The names of the calls that began after it and before the next failure, until one of them was saved. */
  led?: string[];
}

export interface StoredFailure extends FailureNote {
  error: SavedError;
  /** The name under which the balancer shows it. */
  step?: string;
}

/** What the records of a task add up to. */
export interface History {
  /** By position. A struck or missing event is `undefined`. */
  order: (string | undefined)[];
  failures: Map<string, StoredFailure>;
}

export function encodeRecord(record: JournalRecord): Uint8Array {
  return Buffer.from(HEADER + JSON.stringify(record));
}

/** Returns nothing if a record is of another SDK or version, or damaged. */
export function readHistory(records: readonly Uint8Array[]): History | undefined {
  const history: History = { order: [], failures: new Map() };
  try {
    for (const bytes of records) apply(history, decodeRecord(bytes));
  } catch {
    return undefined;
  }
  return history;
}

function decodeRecord(bytes: Uint8Array): JournalRecord {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
  expect(text.startsWith(`${HEADER}{`));
  return JSON.parse(text.slice(HEADER.length)) as JournalRecord;
}

function apply(history: History, { at = 0, order = [], struck = [], failures = {} }: JournalRecord): void {
  expect([at, ...struck].every((position) => Number.isInteger(position) && position >= 0));
  expect(at < JOURNAL_BYTES && areIds(order));
  for (const [i, event] of order.entries()) history.order[at + i] = event;
  for (const position of struck) if (position < history.order.length) history.order[position] = undefined;
  for (const [id, note] of Object.entries(failures)) {
    const error = note && ("error" in note ? note.error : history.failures.get(id)?.error);
    expect(areIds(note?.next ?? []));
    if (error) history.failures.set(id, { ...note, error });
    else history.failures.delete(id);
  }
}

function areIds(list: unknown): boolean {
  return Array.isArray(list) && list.every((id) => typeof id === "string");
}

function expect(condition: boolean): void {
  if (!condition) throw new Error("invalid record");
}

/** Encodes a whole journal as one record. If it is too large, it drops details, and then its latest parts. */
export function encodeWhole(order: string[], failures: [string, StoredFailure][]): Uint8Array {
  const shortened = <T>(list: T[]): T[] => list.slice(0, Math.floor(0.9 * list.length));
  for (let isLean = false; ; isLean = true) {
    const record = encodeRecord({ order, failures: Object.fromEntries(failures) });
    if (record.length + RECORD_OVERHEAD <= JOURNAL_BYTES) return record;
    if (!isLean) failures = failures.map(([id, failure]) => [id, lean(failure)]);
    else if (2 * JSON.stringify(order).length > record.length) order = shortened(order);
    else failures = shortened(failures);
  }
}

/** Returns only what keeps a decision. */
function lean({ error, step, then, ...note }: StoredFailure): StoredFailure {
  const mayPoll = note.moved || !note.acted;
  return { ...note, error: error.cut ? error : { thrown: error.thrown }, ...(mayPoll && { then }) };
}
