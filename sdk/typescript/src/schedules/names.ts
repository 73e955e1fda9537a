// The names that a schedule and its task may have.

import { STEP } from "../client/names.js";
import { onlyNames, type Names } from "../names.js";
import type { Schedule, ScheduleStatus, Timing } from "./schedule.js";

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
    resume: SECOND,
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

function taskNames(): object {
  const { id, runAt, delay, expiresAt, after, ...options } = STEP; // as ScheduledTask omits them
  return { function: true, input: true, ...options };
}

export const checkTask = /* @__PURE__ */ onlyNames<object>(
  "the task of a schedule",
  /* @__PURE__ */ taskNames(),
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
