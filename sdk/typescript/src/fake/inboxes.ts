// The signals of the fake's tasks.

import { randomUUID } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { quote } from "../check.js";
import {
  StepKind,
  TaskSignalSchema,
  type SendSignalRequest,
  type TaskSignal,
} from "../gen/reparto/v1/task_pb.js";
import { SignalSchema, type Receive, type Signal } from "../gen/reparto/v1/worker_pb.js";
import { earlierOf } from "../worker/steps/polls.js";
import type { Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { bytesOf, type Notes } from "./notes.js";
import { invalid, refusal } from "./refusals.js";

const MAX_SIGNALS = 5000;
const NAME_RULE = "pass 1 to 128 bytes, without control characters";

export class Inboxes {
  constructor(
    private readonly ledger: Ledger,
    private readonly notes: Notes,
  ) {}

  /** Stores a signal, or throws why a balancer would refuse it. */
  put(entry: Entry, request: SendSignalRequest): { signalId: string; existed: boolean } {
    const { name, value } = request;
    const signalId = request.signalId || randomUUID();
    if (!isName(name)) throw invalid("SIGNAL_NAME", `invalid name ${quote(name)}: ${NAME_RULE}`);
    if (!isName(signalId)) throw invalid("SIGNAL_ID", `invalid id ${quote(signalId)}: ${NAME_RULE}`);
    if (value.length > this.notes.maxPayload)
      throw invalid("SIGNAL_VALUE", `the value of ${value.length} bytes exceeds maxPayload`);
    const isSame = (each: TaskSignal) => each.name === name && each.signalId === signalId;
    const earlier = entry.signals.find(isSame) ?? entry.deletedSignals.find(isSame);
    if (earlier && Buffer.compare(earlier.value, value) === 0) return { signalId, existed: true };
    if (earlier)
      throw refusal(
        Code.AlreadyExists,
        "SIGNAL_ID_CONFLICT",
        `the signal ${quote(signalId)} has another value`,
      );
    const bytes = bytesOf(name + signalId) + value.length;
    this.#requireRoom(entry, bytes);
    const sendTime = timestampFromMs(this.ledger.now);
    entry.signals.push(
      create(TaskSignalSchema, { name, signalId, value, sendTime, valueBytes: BigInt(value.length) }),
    );
    entry.moments.set(entry.signals.at(-1)!, this.ledger.moment());
    entry.savedBytes += bytes;
    return { signalId, existed: false };
  }

  /** Applies a receive, and reports whether its name is saved. `limit` is the end of its timeout, or 0 before that. */
  take(entry: Entry, receive: Receive, limit: bigint): boolean {
    const { name, orNone, closeInbox } = receive;
    if (entry.steps.has(name)) return true;
    const arrival = firstArrival(entry, receive);
    const end = earlierOf(arrival, limit);
    const chosen = unread(entry).filter(
      (each) => closeInbox || (end === arrival && entry.moments.get(each) === end),
    );
    if (!end && !orNone && !closeInbox) return false;
    const { now } = this.ledger;
    this.notes.store(entry, { name, kind: closeInbox ? StepKind.CLOSE_INBOX : StepKind.RECEIVE }, [now, now]);
    if (end) entry.moments.set(entry.steps.get(name)!, end);
    for (const each of chosen) each.takenBy = name;
    return true;
  }

  #requireRoom({ task, finished, steps, signals, savedBytes }: Entry, bytes: number): void {
    const refuse = (reason: string, why: string) =>
      refusal(
        Code.FailedPrecondition,
        reason,
        `can't send a signal to the task ${quote(task.taskId)}: ${why}`,
      );
    if (task.manual) throw refuse("TASK_TAKES_NO_SIGNALS", "it is manual: answer it");
    if (finished) throw refuse("TASK_FINISHED", "it has finished");
    if ([...steps.values()].some(({ kind }) => kind === StepKind.CLOSE_INBOX))
      throw refuse("INBOX_CLOSED", "its handler has closed its inbox");
    if (signals.length === MAX_SIGNALS || savedBytes + bytes > this.notes.limit / 2)
      throw refuse("INBOX_FULL", "its inbox is full");
  }
}

/** Returns the signals that the handler has not taken. */
export function unread({ signals }: Entry): TaskSignal[] {
  return signals.filter(({ takenBy }) => !takenBy);
}

/** Returns when the oldest unread signal with one of these names has come, or 0 if there is none. */
export function firstArrival(entry: Entry, { signal, signals }: Pick<Receive, "signal" | "signals">): bigint {
  const first = unread(entry).find(({ name }) => name === signal || signals.includes(name));
  return first ? entry.moments.get(first)! : 0n;
}

/** Returns the signals that the handler has taken, as a worker gets them: all, or those of one receive. */
export function taken({ signals }: Entry, by?: string): Signal[] {
  return signals
    .filter(({ takenBy }) => (by === undefined ? takenBy : takenBy === by))
    .map(({ name, signalId, value, takenBy }) =>
      create(SignalSchema, { name, signalId, takenBy, value: Uint8Array.from(value) }),
    );
}

function isName(text: string): boolean {
  return /^\P{Cc}+$/u.test(text) && Buffer.byteLength(text) <= 128;
}
