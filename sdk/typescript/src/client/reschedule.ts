// A new time for tasks that wait only for their time.

import { timestampDate } from "@bufbuild/protobuf/wkt";
import { string } from "../check.js";
import { flag } from "../flag.js";
import { onlyNames } from "../names.js";
import { unlessPassed, type Duration, type Time } from "../time.js";
import { pagesOf } from "./bulk.js";
import type { Caller } from "./caller.js";
import { duration, timestamp } from "./convert.js";
import { filterToChange } from "./filter.js";
import { infoOf, type TaskInfo } from "./info.js";
import type { BulkOptions, CallOptions, Filter } from "./options.js";

/** Pass either `delay` or `runAt`. */
export interface RescheduleOptions extends CallOptions {
  /** The time from the call to the new time. 0 means now. */
  delay?: Duration;
  /** The new time. One in the past means now. */
  runAt?: Time;
  /** From the new time to a new deadline. Default: one that you have set stays, and a default one moves along. */
  timeToLive?: Duration;
}

export interface RescheduleTasksOptions extends RescheduleOptions, BulkOptions {
  /** Only the tasks of which an attempt has failed or was lost, and no delayed ones. Default: false. */
  retriesOnly?: boolean;
}

/** What `rescheduleTasks` has done. */
export interface RescheduleResult {
  /** The scheduled tasks that the filter selected, and that can get the new time. */
  matched: number;
  /** Those of them that have got it. Others have started or ended meanwhile. */
  changed: number;
  /** The other scheduled tasks. `reschedule` says why it refuses one. */
  refused: number;
  /** When a dry run began. Add it to the filter to change only the tasks that the dry run has counted. */
  countedAt?: Date;
}

const NAMES = { signal: true, delay: true, runAt: true, timeToLive: true } as const;
const checkOne = onlyNames<RescheduleOptions>("reschedule", NAMES);
const checkAll = onlyNames<RescheduleTasksOptions>("rescheduleTasks", {
  ...NAMES,
  dryRun: true,
  retriesOnly: true,
});

export async function reschedule(caller: Caller, id: string, options: RescheduleOptions): Promise<TaskInfo> {
  checkOne(options);
  const request = { taskId: string("id", id), ...newTimeOf(options) };
  const { task } = await caller.call({ taskId: id, signal: options.signal, single: true }, (call) =>
    caller.tasks.rescheduleTask(request, call),
  );
  return infoOf(task!);
}

export async function rescheduleTasks(
  caller: Caller,
  given: Filter,
  options: RescheduleTasksOptions,
): Promise<RescheduleResult> {
  const filter = filterToChange(given);
  checkAll(options);
  const newTime = newTimeOf(options);
  const { dryRun, retriesOnly, signal } = options;
  const request = {
    filter,
    ...newTime,
    dryRun: flag("dryRun", dryRun),
    retriesOnly: flag("retriesOnly", retriesOnly),
    pageToken: "",
  };
  const total: RescheduleResult = { matched: 0, changed: 0, refused: 0 };
  const send = () =>
    caller.call({ signal, single: true }, (call) => caller.tasks.rescheduleTasks(request, call));
  for await (const page of pagesOf(request, send)) {
    total.matched += Number(page.matched);
    total.changed += Number(page.changed);
    total.refused += Number(page.refused);
    if (page.countedAt) total.countedAt = timestampDate(page.countedAt);
  }
  return total;
}

function newTimeOf({ delay, runAt, timeToLive }: RescheduleOptions = {}) {
  if ((delay === undefined) === (runAt === undefined))
    throw new TypeError("invalid new time: pass either delay or runAt; a delay of 0 means now");
  return {
    delay: duration("delay", unlessPassed(delay)),
    runAt: timestamp("runAt", runAt),
    timeToLive: duration("timeToLive", timeToLive),
  };
}
