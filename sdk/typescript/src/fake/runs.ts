// The steps and children of the fake's tasks.

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { quote } from "../check.js";
import {
  AfterSchema,
  FailedStepSchema,
  InputSchema,
  StepKind,
  TaskState,
  type Input,
  type SendSignalRequest,
  type TaskStep,
} from "../gen/reparto/v1/task_pb.js";
import {
  SavedSchema,
  StepSchema,
  type AssignTask,
  type BeginAgain,
  type Child,
  type Saved,
  type Suspend,
} from "../gen/reparto/v1/worker_pb.js";
import { withMark } from "../json-string.js";
import type { LastRecord } from "../worker/steps/journal.js";
import { digestOf } from "../worker/steps/matching.js";
import { earlierOf } from "../worker/steps/polls.js";
import { JOURNAL_BYTES, RECORD_OVERHEAD } from "../worker/steps/records.js";
import type { SaveRequest } from "../worker/steps/host.js";
import { DEFAULT_LIFE_MS, msOf, type Entry } from "./entry.js";
import { firstArrival, Inboxes, taken } from "./inboxes.js";
import type { Ledger } from "./ledger.js";
import { bytesOf, deleteSignals, forget, Notes, refuseNameOfSleep } from "./notes.js";
import { checkTask, checkTimes, frameErrorOf, refusal } from "./refusals.js";
import { extendLife } from "./time-to-live.js";

const MAX_LEVELS = 16;
/** The time to live of a clean-up while its parent runs. */
const UNTIL_PARENT_ENDS_MS = 36_500 * 86_400_000;

/** The part of an assignment that has what the task has saved. */
export type SavedPart = Pick<
  AssignTask,
  "steps" | "inputs" | "signals" | "journal" | "journalOutdated" | "repeatFailed" | "repeatSteps" | "keySeed"
>;

export class Runs {
  readonly #notes: Notes;
  readonly #inboxes: Inboxes;

  constructor(
    private readonly ledger: Ledger,
    private readonly maxPayload: number,
  ) {
    this.#notes = new Notes(ledger, maxPayload);
    this.#inboxes = new Inboxes(ledger, this.#notes);
    ledger.listeners.add((entry) => entry.finished && this.#onFinished(entry));
  }

  send(request: SendSignalRequest): { signalId: string; existed: boolean } {
    const entry = this.ledger.get(request.taskId);
    const sent = this.#inboxes.put(entry, request);
    this.#wake(entry);
    return sent;
  }

  save(
    entry: Entry,
    {
      steps = [],
      children = [],
      wait,
      journal,
      receive,
      traceparent,
      failedSteps,
      poll,
      beginAgain,
      handlesChildren,
    }: SaveRequest,
  ): Saved {
    const { now } = this.ledger;
    if (poll) return create(SavedSchema, { endUs: poll.map((each) => this.#momentOf(entry, each)) });
    try {
      if (beginAgain) return this.#beginAgain(entry, beginAgain);
      for (const { name } of [...steps, ...children, ...(receive ? [receive] : [])])
        refuseNameOfSleep(entry, name);
      if (!append(entry, journal))
        throw refusal(
          Code.FailedPrecondition,
          "JOURNAL_FULL",
          `a journal has at most ${JOURNAL_BYTES} bytes`,
        );
      this.report(entry, { failedSteps });
      if (handlesChildren) entry.savedAt = this.ledger.seq;
      if (traceparent && !entry.task.metadata.traceparent)
        entry.task.metadata = { ...entry.task.metadata, traceparent };
      if (receive && this.#inboxes.take(entry, receive, this.#sleptAt(entry, receive.timeout)))
        return create(SavedSchema, {
          steps: [{ name: receive.name, received: true }],
          signals: taken(entry, receive.name),
        });
      for (const { name, value, replace, durationMs } of steps) {
        const kind = replace ? StepKind.CHECKPOINT : StepKind.STEP;
        this.#notes.store(entry, { name, value, kind }, [now - Number(durationMs), now]);
      }
      const started = children.map((child) => this.#start(entry, child));
      const digests = children.map(({ name }) => digestOfChild(entry.children.get(name)));
      if (!wait || started.some(({ error }) => error))
        return create(SavedSchema, { children: started, digests });
      if (wait.sleepName && !entry.steps.has(wait.sleepName))
        this.#notes.store(entry, { name: wait.sleepName, kind: StepKind.SLEEP }, [
          now,
          now + Number(wait.sleepMs),
        ]);
      const ready = this.#isOver(entry, wait);
      const inputs = ready ? wait.children.map((name) => inputOf(entry.children.get(name)!)) : [];
      return create(SavedSchema, {
        children: started,
        digests,
        ready,
        inputs,
        warning: ready ? "" : warningOf(entry, wait),
      });
    } catch (error) {
      return create(SavedSchema, { error: frameErrorOf(error) });
    }
  }

  /** Applies what the result of an attempt that has not succeeded says about the journal. */
  record(entry: Entry, { journal, replacesJournal }: LastRecord): void {
    if (replacesJournal)
      Object.assign(entry, {
        journal: [],
        journalBytes: 0,
        journalOutdated: false,
        anchors: [],
        repeatFailed: false,
        repeatSteps: [],
      });
    append(entry, journal);
  }

  /** See FAILED STEPS in worker.proto. */
  report(entry: Entry, { failedSteps = [], repeatedSteps = [], stepsOverlapped = false }: LastRecord): void {
    entry.stepsOverlapped ||= stepsOverlapped;
    for (const step of repeatedSteps.flatMap((name) => entry.failedSteps.get(name) ?? [])) step.kept = false;
    const seen = {
      failTime: timestampFromMs(this.ledger.now),
      attempt: entry.task.attempts.length,
      kept: true,
    };
    for (const { name, errorType, message, tries } of failedSteps) {
      entry.failedSteps.delete(name);
      entry.failurePlaces.set(name, entry.names.size);
      entry.failedSteps.set(name, create(FailedStepSchema, { name, errorType, message, tries, ...seen }));
    }
  }

  suspend(entry: Entry, waits: Suspend[]): void {
    const ends = waits.map((wait) => (wait.sleepName ? endOf(entry.steps.get(wait.sleepName)!) : Infinity));
    for (const wait of waits) extendLife(entry, Math.max(latestEndOf(entry, wait), this.ledger.now));
    this.ledger.suspend(entry, waits, Math.min(...ends));
    if (waits.length === 0)
      this.ledger.resume(entry); // it has begun again
    else this.#wake(entry);
  }

  /** Returns what the next assignment gets. */
  savedBy(entry: Entry): SavedPart {
    const { steps, children, journal, journalOutdated, repeatFailed, repeatSteps, keySeed } = entry;
    const over = [...steps.values()].filter(
      (step) => step.kind !== StepKind.SLEEP || endOf(step) <= this.ledger.now,
    );
    return {
      steps: over.map(({ name, value, kind }) =>
        create(StepSchema, {
          name,
          value,
          replace: kind === StepKind.CHECKPOINT,
          slept: kind === StepKind.SLEEP,
          received: kind === StepKind.RECEIVE || kind === StepKind.CLOSE_INBOX,
          endUs: entry.moments.get(steps.get(name)!),
        }),
      ),
      inputs: [
        ...Array.from(children.values(), (child) => ({ ...inputOf(child), digest: digestOfChild(child) })),
        ...entry.anchors.map((name) => create(InputSchema, { name })),
      ],
      signals: taken(entry),
      journal: [...journal],
      journalOutdated,
      repeatFailed,
      repeatSteps,
      keySeed,
    };
  }

  #beginAgain(entry: Entry, { payload, payloadMark, undelivered }: BeginAgain): Saved {
    if (payload.length > this.maxPayload)
      throw refusal(
        Code.InvalidArgument,
        "PAYLOAD_TOO_LARGE",
        `its ${payload.length} bytes exceed maxPayload`,
      );
    for (const child of entry.children.values()) {
      child.parent = undefined;
      if (child.task.cleanUp) this.ledger.cancel(child, "PARENT_SUCCEEDED");
      else if (!child.task.detached) this.ledger.cancel(child, "PARENT_FINISHED");
    }
    deleteSignals(entry, ({ takenBy }) => !!takenBy && !undelivered.includes(takenBy));
    forget(entry, new Set(entry.names.keys()));
    this.record(entry, { replacesJournal: true });
    entry.failedSteps.clear();
    entry.failurePlaces.clear();
    entry.stepsOverlapped = false;
    entry.laterPayload = Uint8Array.from(payload);
    const { task } = entry;
    entry.firstSavedIn = Math.min(entry.firstSavedIn, task.attempt);
    task.begunAgain++;
    task.metadata = withMark(task.metadata, payloadMark);
    Object.assign(task, {
      hasSaves: true,
      failedAttempts: 0,
      beginAgainTime: timestampFromMs(this.ledger.now),
    });
    if (entry.hasDefaultLife) task.expireTime = timestampFromMs(this.ledger.now + DEFAULT_LIFE_MS);
    return create(SavedSchema);
  }

  #start(parent: Entry, { name, task, omitResult, onAbort, ...flags }: Child) {
    const detach = flags.detach || onAbort;
    const known = parent.children.get(name);
    if (known) return { taskId: known.task.taskId };
    try {
      checkTask(task!, this.maxPayload);
      checkTimes(task!, this.ledger.now);
      if (!detach && levelOf(parent) === MAX_LEVELS)
        throw refusal(
          Code.FailedPrecondition,
          "TOO_MANY_LEVELS",
          `a run has at most ${MAX_LEVELS} levels: detach the child`,
        );
      const { taskId: parentId, key, priority } = parent.task;
      const digest = createHash("sha256").update(`${parentId} ${parent.seq} ${name}`).digest("hex");
      const taskId = `${parentId.slice(0, 104)}@child-${digest.slice(0, 16)}`;
      this.#notes.count(parent, name, bytesOf(name) + taskId.length);
      const payload = Uint8Array.from(task!.payload);
      const child = this.ledger.enqueue({
        ...task!,
        taskId,
        payload,
        key: task!.key || key,
        priority: task!.priority || priority,
        ...(onAbort && {
          after: create(AfterSchema, { taskIds: [parentId], always: true, omitResults: true }),
        }),
      });
      Object.assign(child.task, { parentId, childName: name, detached: detach, cleanUp: onAbort });
      if (onAbort) child.task.expireTime = timestampFromMs(this.ledger.now + UNTIL_PARENT_ENDS_MS);
      if (omitResult || onAbort) child.delivery = "omitted";
      child.parent = parent;
      parent.children.set(name, child);
      return { taskId };
    } catch (error) {
      const refused = frameErrorOf(error);
      return { error: { ...refused, retryAfterMs: refused.reason === "KEY_IN_USE" ? 1000n : 0n } };
    }
  }

  #isOver(entry: Entry, wait: Suspend): boolean {
    const { steps, children } = entry;
    if (wait.signal || wait.signals.length > 0) return firstArrival(entry, wait) > 0n;
    if (wait.sleepName) return endOf(steps.get(wait.sleepName)!) <= this.ledger.now;
    const ended = (name: string) => children.get(name)!.finished;
    // Children mostly end in their order, so the last one decides soonest.
    return wait.any ? wait.children.some(ended) : !wait.children.findLast((name) => !ended(name));
  }

  /** Returns when a wait has ended; 0 if it is not over, or has not begun. */
  #momentOf(entry: Entry, wait: Suspend): bigint {
    if (wait.sleepName) return this.#sleptAt(entry, wait.sleepName);
    if (wait.children.length === 0) return firstArrival(entry, wait);
    const ends = wait.children
      .map((name) => entry.children.get(name))
      .map((child) => (child?.finished ? child.endUs : 0n));
    if (wait.any) return ends.reduce(earlierOf);
    return ends.includes(0n) ? 0n : ends.reduce((a, b) => (a > b ? a : b));
  }

  #sleptAt({ steps, moments }: Entry, name: string): bigint {
    const sleep = steps.get(name);
    return sleep && endOf(sleep) <= this.ledger.now ? moments.get(sleep)! : 0n;
  }

  #wake(entry: Entry): void {
    if (entry.waits.some((wait) => this.#isOver(entry, wait))) this.ledger.resume(entry);
  }

  #onFinished(entry: Entry): void {
    for (const child of entry.children.values())
      if (!child.task.detached) this.ledger.cancel(child, "PARENT_FINISHED");
    for (const cleanUp of entry.cleanUps) {
      if (!entry.retryable) this.ledger.cancel(cleanUp, "PARENT_SUCCEEDED");
      const { expireTime, timeToLive } = cleanUp.spec;
      cleanUp.task.expireTime =
        expireTime ?? timestampFromMs(this.ledger.now + (msOf(timeToLive) || DEFAULT_LIFE_MS));
    }
    if (!entry.parent) return;
    this.#notes.deliver(entry, entry.parent);
    this.#wake(entry.parent);
  }
}

/** Returns when a wait is over at the latest, or 0 if nothing says that. */
function latestEndOf({ steps, children }: Entry, wait: Suspend): number {
  if (wait.sleepName) return endOf(steps.get(wait.sleepName)!);
  const open = wait.children.map((name) => children.get(name)!).filter(({ finished }) => !finished);
  return open.reduce((latest, { task }) => Math.max(latest, timestampMs(task.expireTime!)), 0);
}

function warningOf(entry: Entry, wait: Suspend): string {
  if (
    !wait.sleepName ||
    entry.hasDefaultLife ||
    latestEndOf(entry, wait) < timestampMs(entry.task.expireTime!)
  )
    return "";
  return `the task expires before its sleep ${quote(wait.sleepName)} ends: give it a longer timeToLive, or none`;
}

/** Returns false if the journal has no room for the record. */
function append(entry: Entry, record: Uint8Array | undefined): boolean {
  if (!record?.length) return true;
  const bytes = entry.journalBytes + record.length + RECORD_OVERHEAD;
  if (bytes > JOURNAL_BYTES) return false;
  entry.journal.push(record);
  entry.journalBytes = bytes;
  return true;
}

function digestOfChild(child: Entry | undefined): bigint {
  return child ? digestOf(child.spec.function, child.spec.payload) : 0n;
}

function levelOf({ parent, task }: Entry): number {
  return parent && !task.detached ? levelOf(parent) + 1 : 0;
}

function endOf({ endTime }: TaskStep): number {
  return timestampMs(endTime!);
}

function inputOf({ task, finished, delivery, endUs, retried }: Entry): Input {
  const { taskId, childName, state, failure, result } = task;
  const child = { taskId, name: childName, endUs: finished ? endUs : 0n, unseen: !retried };
  if (delivery === "too large") {
    const message = `its result of ${result.length} bytes does not fit beside what its parent has saved: pass omitResult`;
    const excess = { reason: "RESULT_TOO_LARGE", message };
    return create(InputSchema, { ...child, state: TaskState.FAILED, failure: excess });
  }
  return create(InputSchema, {
    ...child,
    state: finished ? state : TaskState.UNSPECIFIED,
    failure,
    result: delivery === "whole" ? Uint8Array.from(result) : undefined,
  });
}
