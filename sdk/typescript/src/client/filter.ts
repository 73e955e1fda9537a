// The conditions of a listing or a bulk call.

import { create } from "@bufbuild/protobuf";
import { quote, string, strings } from "../check.js";
import { TaskFilterSchema, type TaskFilter } from "../gen/reparto/v1/task_pb.js";
import { timestamp } from "./convert.js";
import { stateOf } from "./info.js";
import { checkNames } from "./names.js";
import type { Filter } from "./options.js";

export function filterOf(filter: Filter): TaskFilter {
  const { state, metadata } = filter;
  for (const tenant of ["key", "owner"] as const) {
    if (tenant in filter) refuseEmpty(tenant, filter[tenant]);
  }
  type Text =
    "function" | "key" | "owner" | "workerId" | "reason" | "errorType" | "idPrefix" | "after" | "parentId";
  const text = (name: Text) => string(name, filter[name] === undefined ? "" : filter[name], 1024);
  const flag = (name: "waiting" | "noParent" | "manual") => {
    if (filter[name] === undefined || filter[name] === true) return filter[name];
    throw new TypeError(`invalid ${name} ${quote(filter[name])}: pass true, or leave it out`);
  };
  return create(TaskFilterSchema, {
    state: state ? stateOf(state) : undefined,
    function: text("function"),
    key: text("key"),
    owner: text("owner"),
    workerId: text("workerId"),
    reason: text("reason"),
    errorType: text("errorType"),
    errorMessage: string("errorMessage", filter.errorMessage === undefined ? "" : filter.errorMessage, 8192),
    idPrefix: text("idPrefix"),
    enqueuedFrom: timestamp("enqueuedFrom", filter.enqueuedFrom),
    enqueuedBefore: timestamp("enqueuedBefore", filter.enqueuedBefore),
    changedBefore: timestamp("changedBefore", filter.changedBefore),
    countedAt: timestamp("countedAt", filter.countedAt),
    metadata: strings("metadata", metadata),
    waiting: flag("waiting"),
    after: text("after"),
    parentId: text("parentId"),
    noParent: flag("noParent"),
    manual: flag("manual"),
  });
}

/** Converts the filter of a call that changes tasks. */
export function filterToChange(given: Filter): TaskFilter {
  checkNames.filter(given ?? null);
  for (const [name, value] of Object.entries(given)) refuseEmpty(name, value);
  const filter = filterOf(given);
  if (given.metadata && Object.keys(filter.metadata).length === 0) throw emptyCondition("metadata", "{}");
  return filter;
}

function refuseEmpty(name: string, value: unknown): void {
  if (value === undefined)
    throw new TypeError(`the condition ${name} is undefined: pass a value, or leave it out`);
  if (value === "" || value === null || (name === "state" && !value))
    throw emptyCondition(name, quote(value));
}

/** On the wire an empty value is no condition, so it would select the tasks of all keys, for example. */
function emptyCondition(name: string, shown: string): TypeError {
  return new TypeError(`invalid ${name} ${shown}: it would select all tasks: pass a value, or leave it out`);
}
