// The fake's answers to the calls that give tasks a new time.

import { timestampMs, type Timestamp } from "@bufbuild/protobuf/wkt";
import { Code, type ConnectError } from "@connectrpc/connect";
import { quote } from "../check.js";
import { nameOfState } from "../client/info.js";
import type { Reason } from "../errors.js";
import {
  TaskState,
  type RescheduleTaskRequest,
  type RescheduleTasksRequest,
} from "../gen/reparto/v1/task_pb.js";
import { isSpared } from "./clean-ups.js";
import { changedAfterCount, checkFilter, timeOfCount } from "./counts.js";
import { msOf, type Entry } from "./entry.js";
import type { Ledger } from "./ledger.js";
import { detailed, select } from "./queries.js";
import { checkTimes, refusal } from "./refusals.js";

/** In milliseconds. A `timeToLive` of 0 sets no new deadline. */
interface NewTime {
  now: number;
  at: number;
  timeToLive: number;
}

export function rescheduleTask(
  ledger: Ledger,
  request: RescheduleTaskRequest,
): { task: ReturnType<typeof detailed> } {
  const to = newTimeOf(request, ledger.now);
  const entry = ledger.get(request.taskId);
  if (entry.task.state !== TaskState.QUEUED || to.at > to.now) {
    const obstacle = obstacleOf(entry, to);
    if (obstacle) throw obstacle;
    ledger.reschedule(entry, to.at, to.timeToLive);
  }
  return { task: detailed(entry) };
}

export function rescheduleTasks(
  ledger: Ledger,
  request: RescheduleTasksRequest,
): Record<"matched" | "changed" | "refused", bigint> & { countedAt?: Timestamp } {
  const { filter, dryRun, retriesOnly } = request;
  const to = newTimeOf(request, ledger.now);
  checkFilter(filter);
  const isRetry = ({ task }: Entry) => task.failedAttempts > 0 || task.stepBackoff;
  const selected = select(ledger, filter)
    .filter((entry) => entry.task.state === TaskState.SCHEDULED && (!retriesOnly || isRetry(entry)))
    .filter((entry) => !changedAfterCount(filter, entry));
  const mayExpireCleanUp = (entry: Entry) => to.timeToLive > 0 && isSpared(entry, filter);
  const matched = selected.filter((entry) => !obstacleOf(entry, to) && !mayExpireCleanUp(entry));
  const changed = dryRun ? [] : matched;
  for (const entry of changed) ledger.reschedule(entry, to.at, to.timeToLive);
  return {
    matched: BigInt(matched.length),
    changed: BigInt(changed.length),
    refused: BigInt(selected.length - matched.length),
    countedAt: dryRun ? timeOfCount(ledger, filter) : undefined,
  };
}

function newTimeOf(request: RescheduleTaskRequest | RescheduleTasksRequest, now: number): NewTime {
  checkTimes(request, now);
  const at = request.runAt ? timestampMs(request.runAt) : now + msOf(request.delay);
  return { now, at: Math.max(at, now), timeToLive: msOf(request.timeToLive) };
}

function obstacleOf({ task, open, waits, hasDefaultLife }: Entry, to: NewTime): ConnectError | undefined {
  const refuse = (reason: Reason, why: string) =>
    refusal(Code.FailedPrecondition, reason, `can't move the task ${quote(task.taskId)}: ${why}`);
  if (task.state !== TaskState.SCHEDULED)
    return refuse("TASK_NOT_SCHEDULED", `it is ${nameOfState(task.state)}`);
  const awaitsAnswer = task.manual && (!task.runAt || timestampMs(task.runAt) <= to.now);
  const isSuspended = waits.length > 0 && !task.stepBackoff;
  if (open.size > 0 || isSuspended || awaitsAnswer)
    return refuse("TASK_WAITING", "it waits for more than its time");
  if (!to.timeToLive && !hasDefaultLife && to.at >= timestampMs(task.expireTime!))
    return refuse("TASK_EXPIRES_FIRST", "it would expire first: pass a new timeToLive too");
  return undefined;
}
