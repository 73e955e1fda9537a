// The fake keeps schedules and can trigger them. It has no calendar, so they never tick.

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { Code, type ServiceImpl } from "@connectrpc/connect";
import { quote } from "../check.js";
import {
  RunCause,
  RunStatus,
  ScheduleRunSchema,
  type PutScheduleRequest,
  type Schedule,
  type ScheduleRun,
  type ScheduleService,
  type TriggerScheduleRequest,
} from "../gen/reparto/v1/schedule_pb.js";
import type { Ledger } from "./ledger.js";
import { checkTask, invalid, refusal } from "./refusals.js";

export class ScheduleCalls {
  readonly #schedules = new Map<string, Schedule>();
  /** By ID, the `runsLeft` of the last put without a version, and of the last one with it. */
  readonly #limits = new Map<string, { usual: bigint; renewed?: bigint }>();
  /** By the IDs of the schedule and of the request. */
  readonly #triggered = new Map<string, ScheduleRun>();
  #triggeredAt = 0;

  constructor(private readonly ledger: Ledger) {}

  service(): ServiceImpl<typeof ScheduleService> {
    const noCalendar = () => {
      throw refusal(Code.Unimplemented, "FEATURE_MISSING", "the fake computes no ticks: use startBalancer");
    };
    return {
      putSchedule: (request) => ({ schedule: this.#put(request) }),
      getSchedule: ({ scheduleId }) => ({ schedule: this.#get(scheduleId) }),
      listSchedules: () => ({ schedules: [...this.#schedules.keys()].sort().map((id) => this.#get(id)) }),
      deleteSchedule: ({ scheduleId }) => (this.#schedules.delete(this.#get(scheduleId).scheduleId), {}),
      pauseSchedule: ({ scheduleId, note }) => this.#setPause(scheduleId, true, note),
      resumeSchedule: ({ scheduleId, note }) => this.#setPause(scheduleId, false, note),
      triggerSchedule: (request) => ({ run: this.#trigger(request) }),
      backfillSchedule: noCalendar,
      previewSchedule: noCalendar,
    };
  }

  #get(id: string): Schedule {
    const schedule = this.#schedules.get(id);
    if (schedule) return schedule;
    throw refusal(Code.NotFound, "SCHEDULE_NOT_FOUND", `there is no schedule ${quote(id)}`);
  }

  #put({ schedule, ifVersion, resume }: PutScheduleRequest): Schedule {
    const { scheduleId: id, task } = schedule!;
    if (!/^[\w.:-]{1,96}$/.test(id))
      throw invalid("SCHEDULE_ID", `invalid id ${quote(id)}: use up to 96 letters, digits and ._:-`);
    checkTask(task!, 64 << 10);
    const old = this.#schedules.get(id);
    if (ifVersion && ifVersion !== (old?.version ?? -1n))
      throw refusal(Code.Aborted, "SCHEDULE_CHANGED", `the schedule ${quote(id)} has changed: get it again`);
    const { paused, note } = schedule!;
    const pause = !resume && old?.paused && { paused: true, note: (paused && note) || old.note || note };
    const stored = {
      ...schedule!,
      ...pause,
      optionalRunsLeft: this.#recount(old, schedule!, ifVersion !== 0n),
      version: (old?.version ?? 0n) + 1n,
      lastRuns: old?.lastRuns ?? [],
    };
    this.#schedules.set(id, stored);
    return stored;
  }

  /** Returns the count to store. A put that repeats the times and a limit raises it only if it renews. */
  #recount(old: Schedule | undefined, next: Schedule, renews: boolean): Schedule["optionalRunsLeft"] {
    const limit = next.optionalRunsLeft.value;
    if (limit === undefined) return next.optionalRunsLeft;
    const left = old && timesOf(old) === timesOf(next) ? old.optionalRunsLeft.value : undefined;
    const given = left === undefined ? undefined : this.#limits.get(next.scheduleId);
    if (given && renews) {
      given.renewed = limit;
    } else if (given && [given.usual, given.renewed].includes(limit)) {
      given.usual = limit;
      if (left! < limit) return old!.optionalRunsLeft;
    } else {
      this.#limits.set(next.scheduleId, { usual: limit });
    }
    return next.optionalRunsLeft;
  }

  #setPause(id: string, paused: boolean, note: string) {
    const schedule = this.#get(id);
    return {
      schedule: Object.assign(schedule, {
        paused,
        note: note || schedule.note,
        version: schedule.version + 1n,
      }),
    };
  }

  #trigger({ scheduleId, requestId }: TriggerScheduleRequest): ScheduleRun {
    const { task, lastRuns } = this.#get(scheduleId);
    const request = `${scheduleId} ${requestId}`;
    const earlier = this.#triggered.get(request);
    if (earlier) return earlier;
    this.#triggeredAt = Math.max(this.ledger.now, this.#triggeredAt + 1);
    const time = new Date(this.#triggeredAt).toISOString();
    const taskId = `${scheduleId}@${time}`;
    const metadata = { ...task!.metadata, "reparto-schedule": scheduleId, "reparto-scheduled-time": time };
    const skipped = !!this.ledger.originalOf(task!);
    if (!skipped) this.ledger.enqueue({ ...task!, taskId, metadata });
    const now = timestampFromMs(this.#triggeredAt);
    const fields = {
      cause: RunCause.MANUAL,
      status: skipped ? RunStatus.SKIPPED_OVERLAP : RunStatus.ENQUEUED,
      scheduledTime: now,
      enqueueTime: now,
    };
    const run = create(ScheduleRunSchema, { ...fields, taskId: skipped ? "" : taskId });
    lastRuns.unshift(run);
    lastRuns.splice(20);
    this.#triggered.set(request, run);
    return run;
  }
}

function timesOf({ cron, timeZone, every, offset, startTime, endTime }: Schedule): string {
  const times = [every, offset, startTime, endTime].map((t) => `${t?.seconds ?? 0}.${t?.nanos ?? 0}`);
  return JSON.stringify([cron, timeZone, times]);
}
