import { create } from "@bufbuild/protobuf";
import { TaskResultSchema, type CancelTask, type TaskResult } from "../gen/reparto/v1/worker_pb.js";
import { failureOf } from "./failure.js";
import { Cancelled } from "./handler.js";
import type { Pool } from "./pool.js";

/** The pools of this process that serve a balancer, with the IDs of their workers. */
export const serving = new Map<Pool, string>();

/**
 * Stops an assignment in any pool of the worker that `own` belongs to, and resolves with the answer once its
 * handler has returned; see `CancelTask.elsewhere`.
 */
export async function cancelElsewhere(own: Pool, { taskId, token, reason }: CancelTask): Promise<TaskResult> {
  const pools = [...serving.keys()].filter((pool) => serving.get(pool) === serving.get(own));
  await Promise.all(pools.map((pool) => pool.cancelAndWait(token, reason)));
  return create(TaskResultSchema, { taskId, token, failure: failureOf(new Cancelled("CANCELLED")) });
}
