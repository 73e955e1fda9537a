// Listings of enqueued tasks.

import { integer, quote } from "../check.js";
import { flag } from "../flag.js";
import { TaskOrder } from "../gen/reparto/v1/task_pb.js";
import type { Caller } from "./caller.js";
import { filterOf } from "./filter.js";
import { infoOf, type TaskInfo } from "./info.js";
import type { ListOptions } from "./options.js";

const ORDERS = new Map([
  ["id", TaskOrder.UNSPECIFIED],
  ["enqueued", TaskOrder.ENQUEUED],
  ["finished", TaskOrder.FINISHED],
]);

export async function* listOf(caller: Caller, options: ListOptions): AsyncIterable<TaskInfo> {
  const { signal, order: by = "id" } = options;
  const order = ORDERS.get(by);
  if (order === undefined)
    throw new RangeError(`invalid order ${quote(by)}: pass "id", "enqueued" or "finished"`);
  const pageSize = integer("pageSize", options.pageSize ?? 100, 1, 1000);
  const filter = filterOf(options);
  // Every balancer reads these two beside the filter.
  const request = {
    state: filter.state,
    function: filter.function,
    filter,
    order,
    pageSize,
    previews: flag("previews", options.previews),
    pageToken: "",
  };
  do {
    const page = await caller.call({ signal }, (call) => caller.tasks.listTasks(request, call));
    yield* page.tasks.map(infoOf);
    request.pageToken = page.nextPageToken;
  } while (request.pageToken);
}
