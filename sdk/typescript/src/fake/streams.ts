// The fake's calls that wait.

import { onAbort } from "../abort.js";
import { quote } from "../check.js";
import {
  OutputKind,
  type OutputItem,
  type ReadOutputRequest,
  type WatchTasksRequest,
} from "../gen/reparto/v1/task_pb.js";
import { after } from "../time.js";
import type { Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { detailed, watched } from "./queries.js";
import { invalid } from "./refusals.js";

export const HEARTBEAT_MS = 15_000;

/** Resolves when the listeners are called and `until` holds, after `ms`, or when the signal aborts. */
export function changed(
  listeners: { add(listener: () => void): unknown; delete(listener: () => void): unknown },
  ms: number,
  signal: AbortSignal,
  until = () => true,
): Promise<void> {
  const cleanups: (() => unknown)[] = [];
  return new Promise<void>((resolve) => {
    const listener = () => until() && resolve();
    listeners.add(listener);
    cleanups.push(
      () => listeners.delete(listener),
      after(ms, resolve),
      onAbort(signal, () => resolve()),
    );
  }).finally(() => cleanups.forEach((cleanup) => cleanup()));
}

export async function* watchTasks(
  ledger: Ledger,
  { taskIds, all, afterSeq }: WatchTasksRequest,
  signal: AbortSignal,
) {
  if (!all && (taskIds.length === 0 || taskIds.length > 1000))
    throw invalid("TASK_IDS", `invalid ${taskIds.length} IDs: pass 1 to 1000`);
  const open = new Set(taskIds);
  const wanted = (entry: Entry) => !entry.live && (all || open.has(entry.task.taskId));
  const stored = all ? [...ledger.entries.values()] : taskIds.flatMap((id) => ledger.entries.get(id) ?? []);
  const news = stored.filter((entry) => !all || (afterSeq && (!entry.finished || entry.seq > afterSeq)));
  const due = new Set(news);
  const note = (entry: Entry) => void (wanted(entry) && due.add(entry));
  let seq = afterSeq || ledger.seq;
  ledger.listeners.add(note);
  const unsubscribe = onAbort(signal, () => ledger.listeners.delete(note));
  try {
    yield { seq };
    for (const taskId of open)
      if (!ledger.entries.has(taskId) && open.delete(taskId)) yield { seq, task: { taskId } };
    while (!signal.aborted) {
      for (const entry of due) {
        due.delete(entry);
        if (due.size === 0) seq = ledger.seq;
        if (entry.finished) open.delete(entry.task.taskId);
        yield { seq, task: watched(entry) };
      }
      if (!all && open.size === 0) return;
      await changed(ledger.listeners, HEARTBEAT_MS, signal, () => due.size > 0);
      if (due.size === 0) yield { seq };
    }
  } finally {
    unsubscribe();
    ledger.listeners.delete(note);
  }
}

/** The steps that have sent the data which a reader has. "" stands for the code outside steps. */
class Senders extends Set<string> {
  /** Returns the step whose earlier data the item replaces, and whether that is all data. */
  note({ content, step, begins }: OutputItem): { restartedStep: string; isAll: boolean } {
    const repeats = begins && this.has(step);
    if (content.case === "data") this.add(step);
    return { restartedStep: repeats ? step : "", isAll: repeats && this.size === 1 };
  }
}

export async function* readOutput(
  entry: Entry,
  { after, kinds, follow }: ReadOutputRequest,
  signal: AbortSignal,
) {
  if (!/^(\d+:\d+)?$/.test(after))
    throw invalid("AFTER", `invalid after ${quote(after)}: pass the position of an item`);
  const [first = 0, number = 0] = after ? after.split(":").map(Number) : [];
  const cases = kinds.map((kind) => OutputKind[kind]?.toLowerCase());
  const wanted = ({ content }: OutputItem) => cases.length === 0 || cases.includes(content.case!);
  const restarts = (attempt: number) => attempt <= entry.firstSavedIn;
  let [attempt, position, next] = [first, after, 0];
  const senders = new Senders();
  yield { position };
  while (!signal.aborted) {
    const item = entry.items[next];
    if (item) {
      const previous = entry.items[next++ - 1];
      if (previous && item.attempt > previous.attempt && restarts(item.attempt)) senders.clear();
      const { restartedStep, isAll } = senders.note(item);
      if (item.attempt < first || (item.attempt === first && item.number <= number)) continue;
      const restarted = isAll || (attempt > 0 && item.attempt > attempt && restarts(item.attempt));
      [attempt, position] = [item.attempt, `${item.attempt}:${item.number}`];
      yield { items: [item].filter(wanted), position, restarted, restartedStep };
    } else if (attempt > 0 && entry.task.attempts.length > attempt) {
      attempt = entry.task.attempts.length;
      yield { position: (position = `${attempt}:0`), restarted: restarts(attempt) };
    } else if (entry.finished) {
      yield { position, task: detailed(entry) };
      return;
    } else if (follow) {
      await changed(entry.listeners, HEARTBEAT_MS, signal);
      yield { position };
    } else return;
  }
}
