// The names that a schedule and its task may have.

import { onlyNames, type Names } from "../names.js";
import type { Schedule, ScheduledTask, ScheduleStatus, Timing } from "./schedule.js";

const SCHEDULE: Names<Schedule> = {
  id: true,
  task: true,
  cron: true,
  every: true,
  offset: true,
  fromStart: true,
  timeZone: true,
  startAt: true,
  endAt: true,
  jitter: true,
  overlap: true,
  catchUp: true,
  catchUpWindow: true,
  paused: true,
  note: true,
  pauseAfterFailures: true,
  runsLeft: true,
};

const STATUS: Names<ScheduleStatus> = {
  version: true,
  nextTimes: true,
  lastRuns: true,
  owner: true,
  fromFile: true,
  waitingRuns: true,
  failures: true,
  pausedByFailures: true,
  problem: true,
};

const SECOND = "pass it in the second argument";
const IN_TASK = "pass task: { function, input }";
const ZONE = "did you mean timeZone?";
const BY_SCHEDULE = "the schedule sets the ID and the time of each task";

export const checkSchedule = /* @__PURE__ */ onlyNames<Timing>(
  "a schedule",
  SCHEDULE,
  {
    keepPaused: SECOND,
    ifVersion: SECOND,
    function: IN_TASK,
    input: IN_TASK,
    pattern: "did you mean cron?",
    tz: ZONE,
    zone: ZONE,
    limit: "did you mean runsLeft?",
  },
  STATUS,
);

export const checkTask = /* @__PURE__ */ onlyNames<ScheduledTask<unknown>>(
  "the task of a schedule",
  {
    function: true,
    input: true,
    metadata: true,
    key: true,
    priority: true,
    maxAttempts: true,
    attemptTimeout: true,
    timeToLive: true,
    retention: true,
    failedRetention: true,
    backoff: true,
    onFinish: true,
  },
  {
    payload: "did you mean input?",
    data: "did you mean input?",
    inputOmitted: "its payload would be lost: read the schedule with get, or pass a new task",
    id: BY_SCHEDULE,
    runAt: BY_SCHEDULE,
    delay: BY_SCHEDULE,
    expiresAt: "use timeToLive",
    after: "let the task's handler enqueue the graph",
  },
);
