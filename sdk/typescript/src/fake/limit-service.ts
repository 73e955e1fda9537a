import type { ConnectRouter } from "@connectrpc/connect";
import { AdminService, type FunctionLimits } from "../gen/reparto/v1/admin_pb.js";

/** Adds the calls of `Limits`. The fake keeps the limits, and does not apply them. */
export function serveLimits(router: ConnectRouter): ConnectRouter {
  const byFunction = new Map<string, FunctionLimits | undefined>();
  return router
    .rpc(AdminService.method.setFunctionLimits, (request) => {
      byFunction.set(request.function, request.limits);
      return {};
    })
    .rpc(AdminService.method.getFunctionLimits, (request) => ({ limits: byFunction.get(request.function) }));
}
