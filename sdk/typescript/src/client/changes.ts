// The changes of enqueued tasks, for `watch` and `watchAll`.

import { quote } from "../check.js";
import { fromCall } from "../errors.js";
import type { Task } from "../gen/reparto/v1/task_pb.js";
import { Patience } from "../liveness.js";
import { isStoreFailure, isTemporary, type Caller } from "./caller.js";
import { responsesOf } from "./streams.js";

type Watched = { taskIds: string[] } | { all: true; afterSeq: bigint };

/** Yields each change with its position, and opens the stream again whenever it breaks. */
export async function* changesOf(
  caller: Caller,
  watched: Watched,
  signal?: AbortSignal,
): AsyncIterable<{ task: Task; seq: bigint }> {
  const patience = new Patience(caller.check);
  const request = { ...watched };
  const open = (call: { signal: AbortSignal }) => caller.tasks.watchTasks(request, call);
  for (let failures = 0; ; failures++) {
    let opened = false;
    try {
      for await (const { task, seq } of responsesOf(caller, patience, open, signal)) {
        [opened, failures] = [true, 0];
        if ("all" in request) request.afterSeq = seq;
        if (task) yield { task, seq };
      }
      // A proxy may end a stream without an error.
      if (!("all" in request)) return;
      throw new Error("the stream has ended");
    } catch (thrown) {
      caller.throwIfEnded(signal);
      const error = fromCall(thrown);
      if (error.reason === "TASK_NOT_FOUND") throw error;
      if (!opened && !isTemporary(error) && !isStoreFailure(error)) throw error;
      await caller.pauseAfter(error, failures, signal);
    }
  }
}

/** Converts the option `after` of `watchAll`. */
export function seqOf(position = "0"): bigint {
  if (typeof position === "string" && /^\d{1,20}$/.test(position) && BigInt(position) < 2n ** 64n)
    return BigInt(position);
  throw new TypeError(`invalid after ${quote(position)}: pass the position of a change, or leave it out`);
}
