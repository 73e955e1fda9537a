// The request for a listing, and the features that it needs.

import { quote, string } from "../check.js";
import { TaskOrder, type TaskState } from "../gen/reparto/v1/task_pb.js";
import type { Caller } from "./caller.js";
import { tooOld } from "./features.js";
import { stateOf } from "./info.js";
import type { ListOptions } from "./options.js";

const ORDERS = new Map([
  ["id", TaskOrder.UNSPECIFIED],
  ["enqueued", TaskOrder.ENQUEUED],
  ["finished", TaskOrder.FINISHED],
]);

export interface ListRequest {
  state?: TaskState;
  function: string;
  filter: { key: string };
  order: TaskOrder;
  pageToken: string;
}

export function listRequest(options: ListOptions): ListRequest {
  const { state, function: name = "", key = "", order: by = "id" } = options;
  const order = ORDERS.get(by);
  if (order === undefined)
    throw new RangeError(`invalid order ${quote(by)}: pass "id", "enqueued" or "finished"`);
  const filter = { key: string("key", key) };
  return { state: state && stateOf(state), function: string("function", name), filter, order, pageToken: "" };
}

/** Rejects if the balancer would ignore a part of the request. */
export async function requireListFeatures({ filter, order }: ListRequest, caller: Caller): Promise<void> {
  if (!filter.key && !order) return;
  const features = await caller.features.get();
  const { url } = caller.settings;
  if (filter.key && !features.includes("key-filter")) throw tooOld(url, "key-filter", "the option key");
  if (order && !features.includes("task-order")) throw tooOld(url, "task-order", "the option order");
}
