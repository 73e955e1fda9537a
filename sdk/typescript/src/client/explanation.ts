import { durationMs } from "@bufbuild/protobuf/wkt";
import type { ExplainTaskResponse } from "../gen/reparto/v1/task_pb.js";
import { dateOf, nameOfState, runningStepOf, type RunningStep, type TaskState } from "./info.js";

/** Why a task is in its state. The numbers are 0 once it has finished. */
export interface Explanation {
  id: string;
  state: TaskState;
  /** One sentence, for people. */
  text: string;
  /** The connected workers that offer the function and do not drain. */
  workers: number;
  /** Further workers that offer it, but can't take a task with inputs. */
  workersWithoutInputs: number;
  slots: number;
  freeSlots: number;
  /** The slots whose handlers go on although they were cancelled. */
  stuckSlots: number;
  /** A handler of this task is one of those. */
  stuck: boolean;
  /** What keeps the task from its queue, such as "backoff", "children" or "turn". Absent if nothing does. */
  waitsFor?: string[];
  /** An operator has paused the function. */
  paused: boolean;
  /** The task waits for a limit of its function or its key. */
  limited: boolean;
  /** About how many tasks are ahead in the queue; counted up to 10,000. */
  position: number;
  /** The first task of the key, if the function keeps an order and this task waits behind it. */
  behindId?: string;
  /** Absent if the task may run now. */
  runAt?: Date;
  /** While a worker has the task. Times are milliseconds; `lastHeardAgo` is absent if it is not connected. */
  running?: { workerId: string; attempt: number; elapsed: number; lastHeardAgo?: number };
  runningStep?: RunningStep;
  /** The dependencies that have no outcome yet, with the first 100 IDs. */
  waiting?: { count: number; ids: string[] };
  /** If it was cancelled with DEPENDENCY_FAILED, the task at which that began. */
  causeId?: string;
  /** The schedule that enqueued it, and the time of the tick or trigger. */
  schedule?: { id: string; time?: Date };
}

export function explanationOf(x: ExplainTaskResponse): Explanation {
  const { workers, workersWithoutInputs, slots, freeSlots, stuckSlots, paused, limited, workerId, attempt } =
    x;
  const elapsed = x.runningFor ? durationMs(x.runningFor) : 0;
  const lastHeardAgo = x.lastHeardAgo && durationMs(x.lastHeardAgo);
  return {
    id: x.taskId,
    state: nameOfState(x.state),
    text: x.explanation,
    ...{ workers, workersWithoutInputs, slots, freeSlots, stuckSlots, paused, limited },
    stuck: x.stuck,
    waitsFor: x.waitsFor.length > 0 ? x.waitsFor : undefined,
    position: Number(x.position),
    behindId: x.behindTaskId || undefined,
    runAt: dateOf(x.runAt),
    running: workerId ? { workerId, attempt, elapsed, lastHeardAgo } : undefined,
    runningStep: runningStepOf(x.runningStep),
    waiting: x.waiting && { count: x.waiting.open, ids: x.waiting.taskIds },
    causeId: x.cause?.taskId,
    schedule: x.scheduleId ? { id: x.scheduleId, time: dateOf(x.scheduledTime) } : undefined,
  };
}
