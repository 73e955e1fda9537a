import { create } from "@bufbuild/protobuf";
import { durationFromMs, durationMs, timestampDate, type Duration } from "@bufbuild/protobuf/wkt";
import { integer, quote, string } from "../check.js";
import { duration, enqueueTask, payloadOf, timestamp } from "../client/convert.js";
import { dateOf, nameOf, nameOfState } from "../client/info.js";
import { flag } from "../flag.js";
import * as wire from "../gen/reparto/v1/schedule_pb.js";
import type { EnqueueTask } from "../gen/reparto/v1/task_pb.js";
import { marked } from "../json-string.js";
import { milliseconds } from "../time.js";
import { checkSchedule, checkTask } from "./names.js";
import type { Schedule, ScheduledTask, ScheduleInfo, ScheduleRun, Timing } from "./schedule.js";

export function timingOf(timing: Timing): wire.Schedule {
  checkSchedule(timing ?? null);
  const { cron = [], timeZone = "" } = timing;
  const startTime = timestamp("startAt", timing.startAt);
  return create(wire.ScheduleSchema, {
    cron: [cron].flat().map((expression) => string("cron", expression, 1024)),
    every: duration("every", timing.every),
    offset: flag("fromStart", timing.fromStart)
      ? durationFromMs(offsetFromStart(timing))
      : duration("offset", timing.offset),
    timeZone: string("timeZone", timeZone),
    startTime,
    endTime: timestamp("endAt", timing.endAt),
    jitter: duration("jitter", timing.jitter),
  });
}

function offsetFromStart({ every, offset, startAt }: Timing): number {
  const interval = milliseconds("every", every);
  if (!interval || !startAt) throw new TypeError("fromStart needs every and startAt: pass both");
  if (offset !== undefined) throw new TypeError("both fromStart and offset are set: pass one of them");
  const { seconds, nanos } = timestamp("startAt", startAt)!;
  const start = (Number(seconds) + (nanos > 0 ? 1 : 0)) * 1000;
  return ((start % interval) + interval) % interval;
}

export async function scheduleOf(given: Schedule<unknown>): Promise<wire.Schedule> {
  const schedule = timingOf(given);
  const { note = "", pauseAfterFailures = 0, runsLeft } = given;
  schedule.scheduleId = string("id", given.id);
  schedule.overlap = enumOf("overlap", wire.Overlap, given.overlap);
  schedule.catchUp = enumOf("catchUp", wire.CatchUp, given.catchUp);
  schedule.catchUpWindow = duration("catchUpWindow", given.catchUpWindow);
  schedule.paused = flag("paused", given.paused);
  schedule.note = string("note", note, 1024);
  schedule.pauseAfterFailures = integer("pauseAfterFailures", pauseAfterFailures, 0, 2 ** 31 - 1);
  if (runsLeft !== undefined) {
    const value = BigInt(integer("runsLeft", runsLeft, 0, Number.MAX_SAFE_INTEGER));
    schedule.optionalRunsLeft = { case: "runsLeft", value };
  }
  schedule.task = await taskOf(given.task);
  return schedule;
}

async function taskOf(given: ScheduledTask<unknown>): Promise<EnqueueTask> {
  checkTask(given ?? null);
  const task = { ...enqueueTask(given.function, given), taskId: "", freshId: false };
  if (given.input === undefined) return task;
  const payload = payloadOf(given.function, given.input);
  return {
    ...marked(task, given.function, payload),
    payload: payload instanceof Blob ? new Uint8Array(await payload.arrayBuffer()) : payload,
  };
}

/** Returns the value of an enum for a name such as "queue-one", and 0 without a name. */
export function enumOf(option: string, names: Record<number, string>, name: string | undefined): number {
  if (name === undefined) return 0;
  const values = Object.keys(names).map(Number).filter(Boolean);
  const value = values.find((value) => nameOf(names, value) === name);
  if (value) return value;
  const known = values.map((value) => `"${nameOf(names, value)}"`).join(", ");
  throw new RangeError(`invalid ${option} ${quote(name)}: pass one of ${known}`);
}

export function infoOf(s: wire.Schedule, listed = false): ScheduleInfo {
  const { cron, paused, fromFile, waitingRuns, failures, pausedByFailures, pauseAfterFailures } = s;
  const runsLeft = s.optionalRunsLeft.value;
  return {
    id: s.scheduleId,
    ...{ cron, paused, fromFile, waitingRuns, failures, pausedByFailures, pauseAfterFailures },
    every: msOf(s.every),
    offset: msOf(s.offset),
    timeZone: s.timeZone || undefined,
    startAt: dateOf(s.startTime),
    endAt: dateOf(s.endTime),
    jitter: msOf(s.jitter),
    task: taskInfoOf(s.task, listed || s.contentWithheld),
    overlap: (s.overlap ? nameOf(wire.Overlap, s.overlap) : "skip") as ScheduleInfo["overlap"],
    catchUp: (s.catchUp ? nameOf(wire.CatchUp, s.catchUp) : "last") as ScheduleInfo["catchUp"],
    catchUpWindow: msOf(s.catchUpWindow),
    note: s.note || undefined,
    runsLeft: runsLeft === undefined ? undefined : Number(runsLeft),
    version: Number(s.version),
    nextTimes: s.nextTimes.map(timestampDate),
    lastRuns: s.lastRuns.map(runOf),
    owner: s.owner || undefined,
    problem: s.problem || undefined,
  };
}

/** A schedule that the balancer can't read has no task. */
function taskInfoOf(task: EnqueueTask | undefined, omitted: boolean): ScheduleInfo["task"] {
  if (!task) return { function: "", inputOmitted: true };
  const { backoff, onFinish, optionalText: text } = task;
  const input = text.case ? new TextEncoder().encode(text.value) : task.payload;
  return {
    function: task.function,
    ...(omitted ? { inputOmitted: true } : { input }),
    metadata: task.metadata,
    key: task.key || undefined,
    manual: task.manual || undefined,
    unique: task.unique || undefined,
    uniqueUntilStart: task.uniqueUntilStart || undefined,
    priority: task.priority || undefined,
    maxAttempts: task.maxAttempts || undefined,
    attemptTimeout: msOf(task.attemptTimeout),
    timeToLive: msOf(task.timeToLive),
    retention: msOf(task.retention),
    failedRetention: msOf(task.failedRetention),
    backoff: backoff && {
      initial: msOf(backoff.initial),
      multiplier: backoff.multiplier || undefined,
      maximum: msOf(backoff.maximum),
      jitter: backoff.jitter || undefined,
    },
    onFinish: onFinish && { function: onFinish.function, metadata: onFinish.metadata },
  };
}

export function runOf(run: wire.ScheduleRun): ScheduleRun {
  return {
    time: timestampDate(run.scheduledTime!),
    cause: nameOf(wire.RunCause, run.cause) as ScheduleRun["cause"],
    status: nameOf(wire.RunStatus, run.status) as ScheduleRun["status"],
    taskId: run.taskId || undefined,
    taskState: run.taskState ? nameOfState(run.taskState) : undefined,
    enqueuedAt: dateOf(run.enqueueTime),
    skipped: Number(run.skipped),
    message: run.message || undefined,
  };
}

function msOf(value: Duration | undefined): number | undefined {
  return (value && durationMs(value)) || undefined;
}
