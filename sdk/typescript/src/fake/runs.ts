// The steps and children of the fake's tasks.

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import {
  InputSchema,
  StepKind,
  TaskState,
  TaskStepSchema,
  type Input,
  type TaskStep,
} from "../gen/reparto/v1/task_pb.js";
import {
  SavedSchema,
  StepSchema,
  type AssignTask,
  type Child,
  type Saved,
  type Suspend,
} from "../gen/reparto/v1/worker_pb.js";
import type { LastRecord } from "../worker/steps/journal.js";
import { digestOf } from "../worker/steps/matching.js";
import { JOURNAL_BYTES, RECORD_OVERHEAD } from "../worker/steps/records.js";
import { MAX_NAMES } from "../worker/steps/names.js";
import type { SaveRequest } from "../worker/steps/host.js";
import type { Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { checkTask, checkTimes, frameErrorOf, refusal } from "./refusals.js";

const MAX_LEVELS = 16;
/** What a balancer counts for each name, beside its own bytes. */
const NAME_OVERHEAD = 24;

export class Runs {
  constructor(
    private readonly ledger: Ledger,
    private readonly maxPayload: number,
  ) {
    ledger.listeners.add((entry) => entry.finished && this.#onFinished(entry));
  }

  save(entry: Entry, { steps = [], children = [], wait, journal }: SaveRequest): Saved {
    const { now } = this.ledger;
    try {
      if (!append(entry, journal))
        throw refusal(
          Code.FailedPrecondition,
          "JOURNAL_FULL",
          `a journal has at most ${JOURNAL_BYTES} bytes`,
        );
      for (const { name, value, replace, durationMs } of steps) {
        const kind = replace ? StepKind.CHECKPOINT : StepKind.STEP;
        this.#store(entry, { name, value, kind }, [now - Number(durationMs), now]);
      }
      const started = children.map((child) => this.#start(entry, child));
      const digests = children.map(({ name }) => digestOfChild(entry.children.get(name)));
      if (!wait || started.some(({ error }) => error))
        return create(SavedSchema, { children: started, digests });
      if (wait.sleepName && !entry.steps.has(wait.sleepName))
        this.#store(entry, { name: wait.sleepName, kind: StepKind.SLEEP }, [now, now + Number(wait.sleepMs)]);
      const ready = this.#isOver(entry, wait);
      const inputs = ready ? wait.children.map((name) => inputOf(entry.children.get(name)!)) : [];
      return create(SavedSchema, { children: started, digests, ready, inputs });
    } catch (error) {
      return create(SavedSchema, { error: frameErrorOf(error) });
    }
  }

  /** Applies what the result of an attempt that has not succeeded says about the journal. */
  record(entry: Entry, { journal, replacesJournal }: LastRecord): void {
    if (replacesJournal) Object.assign(entry, { journal: [], journalBytes: 0 });
    append(entry, journal);
  }

  suspend(entry: Entry, waits: Suspend[]): void {
    const ends = waits.map((wait) => (wait.sleepName ? endOf(entry.steps.get(wait.sleepName)!) : Infinity));
    this.ledger.suspend(entry, waits, Math.min(...ends));
    this.#wake(entry);
  }

  /** Returns what the next assignment gets. */
  savedBy({ steps, children, journal }: Entry): Pick<AssignTask, "steps" | "inputs" | "journal"> {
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
        }),
      ),
      inputs: Array.from(children.values(), (child) => ({ ...inputOf(child), digest: digestOfChild(child) })),
      journal: [...journal],
    };
  }

  #store(
    entry: Entry,
    step: Pick<TaskStep, "name" | "kind"> & { value?: Uint8Array },
    span: [number, number],
  ): void {
    const size = step.value?.length ?? 0;
    const earlier = entry.steps.get(step.name);
    this.#admit(entry, earlier ? size - earlier.value.length : bytesOf(step.name) + size, !earlier);
    const [startTime, endTime] = span.map(timestampFromMs);
    const attempt = entry.task.attempts.length;
    entry.steps.set(
      step.name,
      create(TaskStepSchema, { ...step, attempt, startTime, endTime, valueBytes: BigInt(size) }),
    );
    entry.savedAt = this.ledger.seq;
  }

  /** Counts what a task saves, or throws if that does not fit. */
  #admit(entry: Entry, bytes: number, isNew: boolean): void {
    if (bytes > 0 && entry.bytes + bytes > this.maxPayload)
      throw refusal(
        Code.FailedPrecondition,
        "NOTES_TOO_LARGE",
        `its payload, steps and results exceed maxPayload, ${this.maxPayload} bytes`,
      );
    if (isNew) addName(entry);
    entry.namedBytes += bytes;
  }

  #start(parent: Entry, { name, task, detach }: Child) {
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
      this.#admit(parent, bytesOf(name) + taskId.length, true);
      const payload = Uint8Array.from(task!.payload);
      const child = this.ledger.enqueue({
        ...task!,
        taskId,
        payload,
        key: task!.key || key,
        priority: task!.priority || priority,
      });
      Object.assign(child.task, { parentId, childName: name, detached: detach });
      child.parent = parent;
      parent.children.set(name, child);
      return { taskId };
    } catch (error) {
      return { error: frameErrorOf(error) };
    }
  }

  #isOver({ steps, children }: Entry, wait: Suspend): boolean {
    if (wait.sleepName) return endOf(steps.get(wait.sleepName)!) <= this.ledger.now;
    const ended = (name: string) => children.get(name)!.finished;
    // Children mostly end in their order, so the last one decides soonest.
    return wait.any ? wait.children.some(ended) : !wait.children.findLast((name) => !ended(name));
  }

  #wake(entry: Entry): void {
    if (entry.waits.some((wait) => this.#isOver(entry, wait))) this.ledger.resume(entry);
  }

  #onFinished(entry: Entry): void {
    for (const child of entry.children.values())
      if (!child.task.detached) this.ledger.cancel(child, "PARENT_FINISHED");
    if (entry.parent) this.#wake(entry.parent);
  }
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

function bytesOf(name: string): number {
  return NAME_OVERHEAD + Buffer.byteLength(name);
}

function addName(entry: Entry): void {
  const { steps, children, task } = entry;
  if (steps.size + children.size === MAX_NAMES)
    throw refusal(
      Code.FailedPrecondition,
      "TOO_MANY_STEPS",
      `the task has ${MAX_NAMES} names: continue in a detached child`,
    );
  if (!task.hasSaves) entry.firstSavedIn = task.attempt;
  Object.assign(task, { hasSaves: true, failedAttempts: 0 });
}

function levelOf({ parent, task }: Entry): number {
  return parent && !task.detached ? levelOf(parent) + 1 : 0;
}

function endOf({ endTime }: TaskStep): number {
  return timestampMs(endTime!);
}

function inputOf({ task: { taskId, childName, state, failure, result }, finished }: Entry): Input {
  return create(InputSchema, {
    taskId,
    name: childName,
    state: finished ? state : TaskState.UNSPECIFIED,
    failure,
    result: Uint8Array.from(result),
  });
}
