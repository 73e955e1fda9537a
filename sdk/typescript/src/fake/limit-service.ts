import { clone, create, merge } from "@bufbuild/protobuf";
import { reflect } from "@bufbuild/protobuf/reflect";
import { Code, type ConnectRouter } from "@connectrpc/connect";
import {
  AdminService,
  FunctionLimitsSchema,
  type FunctionLimits,
  type UpdateFunctionLimitsRequest,
} from "../gen/reparto/v1/admin_pb.js";
import { fromWire } from "../limits/convert.js";
import { invalid, refusal } from "./refusals.js";

/** Adds the calls of `Limits`. The fake keeps the limits, and does not apply them. */
export function serveLimits(router: ConnectRouter): ConnectRouter {
  const byFunction = new Map<string, FunctionLimits | undefined>();
  return router
    .rpc(AdminService.method.setFunctionLimits, (request) => {
      if (request.limits) checkCombination(request.limits);
      byFunction.set(request.function, request.limits);
      return {};
    })
    .rpc(AdminService.method.updateFunctionLimits, (request) => {
      const limits = updated(byFunction.get(request.function) ?? create(FunctionLimitsSchema), request);
      checkCombination(limits);
      byFunction.set(request.function, limits);
      return { limits };
    })
    .rpc(AdminService.method.getFunctionLimits, (request) => ({ limits: byFunction.get(request.function) }));
}

/** Refuses limits that exclude each other, as a balancer does. */
function checkCombination(limits: FunctionLimits): void {
  const { keyOrder, keyDebounce, keyDebounceMax, onLimit } = fromWire(limits);
  if (keyDebounceMax && !keyDebounce)
    throw invalid("LIMITS", "key_debounce_max is set without a debounce: give key_debounce too");
  const rules: string[] = [];
  if (keyOrder === "strict") rules.push("key_order");
  if (keyDebounce) rules.push("key_debounce");
  if (onLimit === "keep-first" || onLimit === "keep-latest") rules.push(`on_limit ${onLimit}`);
  if (rules.length > 1)
    throw invalid("LIMITS", `${rules.join(" and ")} exclude each other: keep one of them`);
}

/** Applies a request of the SDK, which lists each limit that it names in `remove`, also those with a new value. */
function updated(present: FunctionLimits, request: UpdateFunctionLimitsRequest): FunctionLimits {
  const inForce = fromWire(present);
  const limits = clone(FunctionLimitsSchema, present);
  const unnamed: string[] = [];
  for (const field of FunctionLimitsSchema.fields) {
    if (request.remove.includes(field.name)) reflect(FunctionLimitsSchema, limits).clear(field);
    else if (field.localName in inForce) unnamed.push(field.name);
  }
  if (request.refuseUnnamed && unnamed.length > 0) {
    const problem = `the new limits of ${request.function} would remove ${unnamed.join(", ")}, which they don't name`;
    const remedy = "update the limits to keep the others, or ask to replace them all";
    throw refusal(Code.FailedPrecondition, "LIMITS_NOT_NAMED", `${problem}: ${remedy}`, {
      limits: unnamed.join(),
    });
  }
  if (request.limits) merge(FunctionLimitsSchema, limits, request.limits);
  return limits;
}
