// Shortens a journal after a retry has removed names; see `journal_outdated` in worker.proto.

import { EMPTY } from "../../content.js";
import type { AssignTask } from "../../gen/reparto/v1/worker_pb.js";
import { shortHash, type CallKind } from "./call.js";
import type { LastRecord } from "./journal.js";
import { encodeWhole, readHistory } from "./records.js";

/** The calls that save their names, and those that only wait for the children with theirs. */
const SAVING: CallKind[] = [
  "step",
  "checkpoint",
  "sleep",
  "start",
  "call",
  "waitAny",
  "receive",
  "closeInbox",
];
const WAITING: CallKind[] = ["result", "waitAll"];

/** Returns the record that replaces the journal. It has what was decided before the first removed name. */
export function rewound({
  journal,
  steps,
  inputs,
}: Pick<AssignTask, "journal" | "steps" | "inputs">): LastRecord {
  const history = readHistory(journal);
  if (!history) return { journal: EMPTY, replacesJournal: true };
  const names = new Set([...steps, ...inputs].map(({ name }) => name));
  // A call that began after one failure also began after all earlier ones.
  const all = [...history.failures];
  const last = all.findLastIndex(([, { led }]) => led?.some((name) => names.has(name)));
  const failures = all.slice(0, last + 1);
  const events = history.order.filter((event) => event !== undefined);
  const order = orderBefore(events, names, new Set(failures.map(([id]) => id)));
  const isEmpty = order.length + failures.length === 0;
  return { journal: isEmpty ? EMPTY : encodeWhole(order, failures), replacesJournal: true };
}

/** Returns the events up to the last outcome that remains, and the waits for remaining children right after it. */
function orderBefore(events: string[], names: ReadonlySet<string>, failed: ReadonlySet<string>): string[] {
  if (events.length === 0) return [];
  const hashesOf = (kinds: CallKind[], among: string[]) =>
    kinds.flatMap((kind) => among.map((name) => shortHash(`${kind} ${name}`)));
  const lists = [...names].filter((name) => name.endsWith("/0")).map((name) => name.slice(0, -2));
  const saving = new Set([...hashesOf(SAVING, [...names]), ...hashesOf(["startAll"], lists)]);
  const waiting = new Set(hashesOf(WAITING, [...names]));
  let end = events.findLastIndex((event) => failed.has(event) || saving.has(hashIn(event))) + 1;
  while (end < events.length && waiting.has(hashIn(events[end]!))) end++;
  return events.slice(0, end);
}

/** Returns the hash of the kind and the name of an event's call. */
function hashIn(event: string): string {
  const id = event.startsWith("+") ? event.split("+")[1]! : event;
  return id.slice(id.lastIndexOf("/") + 1).split(".")[0]!;
}
