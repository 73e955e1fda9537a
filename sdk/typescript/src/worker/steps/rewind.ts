// Changes a journal as an operator's retry asks; see JOURNAL in worker.proto.

import { EMPTY } from "../../content.js";
import type { AssignTask } from "../../gen/reparto/v1/worker_pb.js";
import { shortHash, type CallKind } from "./call.js";
import { WaitTimeout } from "./errors.js";
import { FailedSteps } from "./failed-steps.js";
import { canBeAbandoned, expectUpTo } from "./failures.js";
import type { LastRecord } from "./journal.js";
import { encodeWhole, readHistory, type StoredFailure } from "./records.js";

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

/** Reports whether an assignment asks for `rewound` instead of its handler. */
export function mustRewind({ journalOutdated, repeatFailed, repeatSteps }: AssignTask): boolean {
  return journalOutdated || repeatFailed || repeatSteps.length > 0;
}

/** Returns the record that replaces the journal. */
export function rewound(assigned: AssignTask): LastRecord {
  const history = readHistory(assigned.journal);
  if (!history) return { journal: EMPTY, replacesJournal: true };
  const { failures } = history;
  const reports = new FailedSteps(failures);
  const names = new Set([...assigned.steps, ...assigned.inputs].map(({ name }) => name));
  let order = history.order.filter((event) => event !== undefined);
  if (assigned.journalOutdated) {
    // A call that began after one failure also began after all earlier ones.
    const last = [...failures.values()].findLastIndex(({ led }) => led?.some((name) => names.has(name)));
    for (const id of [...failures.keys()].slice(last + 1)) failures.delete(id);
    order = orderBefore(order, names, new Set(failures.keys()));
  }
  const repeated = new Set(repeatedBy(assigned, failures, names));
  // A repeated step may succeed, and the same code may then make other calls after the later failures.
  let followsRepeat = false;
  for (const [id, failure] of failures) {
    followsRepeat ||= repeated.has(id);
    if (followsRepeat && canBeAbandoned(failure)) delete failure.then;
  }
  for (const id of repeated) failures.delete(id);
  expectUpTo(repeated, failures.values());
  const journal = order.length + failures.size === 0 ? EMPTY : encodeWhole(order, [...failures]);
  return { journal, replacesJournal: true, repeatedSteps: reports.repeated() };
}

/** Returns the IDs of the chosen failures, and of the steps around them. Those of saved names and timeouts stay. */
function repeatedBy(
  assigned: AssignTask,
  failures: Map<string, StoredFailure>,
  names: Set<string>,
): string[] {
  const saved = new Set(hashesOf(SAVING, [...names]));
  const named = new Set(hashesOf(["step"], assigned.repeatSteps));
  const isTimeout = ({ error: { thrown } }: StoredFailure) =>
    Array.isArray(thrown) && thrown[0] === "error" && thrown[1][0] === WaitTimeout.name;
  const open = [...failures.keys()].filter((id) => !id.split("/").some((part) => saved.has(hashIn(part))));
  if (assigned.repeatFailed) return open.filter((id) => !isTimeout(failures.get(id)!));
  const chosen = new Set(
    open.filter((id) => named.has(hashIn(id))).flatMap((id) => id.split("/").map(hashIn)),
  );
  return open.filter((id) => chosen.has(hashIn(id)));
}

function hashesOf(kinds: CallKind[], names: string[]): string[] {
  return kinds.flatMap((kind) => names.map((name) => shortHash(`${kind} ${name}`)));
}

/** Returns the events up to the last outcome that remains, and the waits for remaining children right after it. */
function orderBefore(events: string[], names: ReadonlySet<string>, failed: ReadonlySet<string>): string[] {
  if (events.length === 0) return [];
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
