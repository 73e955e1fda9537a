import { timestampDate } from "@bufbuild/protobuf/wkt";
import { createClient, type Client as Service } from "@connectrpc/connect";
import { integer, string } from "../check.js";
import type { Caller } from "../client/caller.js";
import { Client } from "../client/client.js";
import { timestamp } from "../client/convert.js";
import { checkNames } from "../client/names.js";
import type { CallOptions } from "../client/options.js";
import type { Data } from "../content.js";
import { flag } from "../flag.js";
import { Overlap as WireOverlap, ScheduleService } from "../gen/reparto/v1/schedule_pb.js";
import { newId } from "../ids.js";
import { onlyNames, type Names } from "../names.js";
import type { Time } from "../time.js";
import { enumOf, infoOf, runOf, scheduleOf, timingOf } from "./convert.js";
import type { Overlap, Schedule, ScheduleInfo, ScheduleRun, Timing } from "./schedule.js";

export interface PutScheduleOptions extends CallOptions {
  /** Also ends a pause, unless the definition has `paused`. By default a paused schedule stays so. */
  resume?: boolean;
  /** The call rejects with SCHEDULE_CHANGED unless the schedule has this `version`, or is new. */
  ifVersion?: number | "new";
}

export interface PauseOptions extends CallOptions {
  /** Replaces the note of the schedule. */
  note?: string;
}

export interface TriggerOptions extends CallOptions {
  /** What happens if an earlier run has not finished. Default: the `overlap` of the schedule. */
  overlap?: Overlap;
  /** A second call with the same one returns the run of the first. At most 64 bytes. Default: a UUIDv7. */
  requestId?: string;
}

export interface BackfillOptions extends CallOptions {
  /** The start of the period, which includes both ends. */
  from: Time;
  /** The end of the period. Default: now. */
  to?: Time;
  /** With "allow", all tasks are enqueued at once, and otherwise one after another. Default: as the schedule. */
  overlap?: Overlap;
}

export interface PreviewOptions extends CallOptions {
  /** The ticks are after this time. Default: now. */
  from?: Time;
  /** How many ticks to return, 1 to 1,000. Default: 5. */
  count?: number;
}

/**
 * Manages the schedules of a client's balancer. Calls reject like those of the client, and with SCHEDULE_NOT_FOUND
 * for an unknown ID.
 *
 * ```ts
 * await new Schedules(client).put({ id: "nightly", cron: "30 2 * * *", task: { function: "report" } });
 * ```
 */
export class Schedules {
  readonly #caller: Caller;
  readonly #service: Service<typeof ScheduleService>;

  constructor(client: Client) {
    this.#caller = Client.callerOf(client);
    this.#service = createClient(ScheduleService, this.#caller.transport);
  }

  /** Creates a schedule, or replaces its whole definition. The caller becomes the owner of its tasks. */
  async put<Read = Data, In = Read>(
    definition: Schedule<Read, In>,
    options: PutScheduleOptions = {},
  ): Promise<ScheduleInfo> {
    check("put", options, { signal: true, resume: true, ifVersion: true });
    const { signal, resume, ifVersion } = options;
    const schedule = await scheduleOf(definition);
    const request = { schedule, resume: flag("resume", resume), ifVersion: versionOf(ifVersion) };
    const response = await this.#caller.call({ signal, task: schedule.task, single: true }, (call) =>
      this.#service.putSchedule(request, call),
    );
    return infoOf(response.schedule!);
  }

  /** Returns a schedule with its next ticks and its last runs. */
  async get(id: string, options: CallOptions = {}): Promise<ScheduleInfo> {
    checkNames.whole(options);
    const request = { scheduleId: string("id", id) };
    const { signal } = options;
    const { schedule } = await this.#caller.call({ signal }, (call) =>
      this.#service.getSchedule(request, call),
    );
    return infoOf(schedule!);
  }

  /** Yields the schedules that you may read, by ID and without their payloads. */
  async *list(options: CallOptions = {}): AsyncIterable<ScheduleInfo> {
    checkNames.whole(options);
    const { signal } = options;
    const request = { pageSize: 100, pageToken: "" };
    do {
      const page = await this.#caller.call({ signal }, (call) => this.#service.listSchedules(request, call));
      yield* page.schedules.map((schedule) => infoOf(schedule, true));
      request.pageToken = page.nextPageToken;
    } while (request.pageToken);
  }

  /** Deletes a schedule. Its tasks continue. SCHEDULE_NOT_FOUND may also mean that a first answer was lost. */
  async delete(id: string, options: CallOptions = {}): Promise<void> {
    checkNames.whole(options);
    const request = { scheduleId: string("id", id) };
    const { signal } = options;
    await this.#caller.call({ signal, single: true }, (call) => this.#service.deleteSchedule(request, call));
  }

  /** Stops the ticks, and discards the runs that wait. Tasks that are enqueued continue. */
  pause(id: string, options: PauseOptions = {}): Promise<ScheduleInfo> {
    return this.#setPause("pauseSchedule", id, options);
  }

  /** Ends a pause. Its ticks are not caught up. */
  resume(id: string, options: PauseOptions = {}): Promise<ScheduleInfo> {
    return this.#setPause("resumeSchedule", id, options);
  }

  /** Adds a run now, also to a paused schedule. It may be skipped or wait: check its `status`. */
  async trigger(id: string, options: TriggerOptions = {}): Promise<ScheduleRun> {
    check("trigger", options, { signal: true, overlap: true, requestId: true });
    const { signal } = options;
    const request = {
      scheduleId: string("id", id),
      overlap: enumOf("overlap", WireOverlap, options.overlap),
      requestId: string("requestId", options.requestId || newId(), 64),
    };
    const { run } = await this.#caller.call({ signal }, (call) =>
      this.#service.triggerSchedule(request, call),
    );
    return runOf(run!);
  }

  /** Adds a run for each tick of a past period, and returns their number. A tick whose task exists is left out. */
  async backfill(id: string, options: BackfillOptions): Promise<number> {
    check("backfill", options ?? null, { signal: true, from: true, to: true, overlap: true });
    const request = {
      scheduleId: string("id", id),
      fromTime: timestamp("from", options.from),
      toTime: timestamp("to", options.to),
      overlap: enumOf("overlap", WireOverlap, options.overlap),
    };
    const policy = { signal: options.signal, single: true };
    return (await this.#caller.call(policy, (call) => this.#service.backfillSchedule(request, call))).runs;
  }

  /** Returns the next ticks, without jitter. It stores nothing. */
  async preview(timing: Timing, options: PreviewOptions = {}): Promise<Date[]> {
    check("preview", options, { signal: true, from: true, count: true });
    const { signal, from, count = 5 } = options;
    const request = {
      schedule: timingOf(timing),
      fromTime: timestamp("from", from),
      count: integer("count", count, 1, 1000),
    };
    const { times } = await this.#caller.call({ signal }, (call) =>
      this.#service.previewSchedule(request, call),
    );
    return times.map(timestampDate);
  }

  async #setPause(method: "pauseSchedule" | "resumeSchedule", id: string, options: PauseOptions) {
    check("this call", options, { signal: true, note: true });
    const request = { scheduleId: string("id", id), note: string("note", options.note ?? "", 1024) };
    const { schedule } = await this.#caller.call(
      { signal: options.signal, single: true },
      async (call) => await this.#service[method](request, call),
    );
    return infoOf(schedule!);
  }
}

function check<Options>(owner: string, options: Options, names: Names<Options>): void {
  onlyNames(owner, names)(options);
}

function versionOf(version: PutScheduleOptions["ifVersion"]): bigint {
  if (version === undefined) return 0n;
  return version === "new" ? -1n : BigInt(integer("ifVersion", version, 1, Number.MAX_SAFE_INTEGER));
}
