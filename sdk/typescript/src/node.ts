// The worker, and the fast client for Node. Both use the balancer's gRPC port.

import type { Client } from "./client/client.js";
import { grpcClient } from "./client/grpc-client.js";
import { CLIENT_NAMES } from "./client/names.js";
import type { CommonClientOptions } from "./client/options.js";
import { endpointOf, GRPC_NAMES, type GrpcOptions } from "./grpc/connection.js";
import { onlyNames } from "./names.js";
import { WORKER_NAMES } from "./worker/options.js";

export * from "./shared.js";
export {
  Cancelled,
  Fail,
  Retry,
  Snooze,
  type Context,
  type Handler,
  type RetryOptions,
  type Task,
  type WorkerContext,
  type WorkerHandler,
} from "./worker/handler.js";
export type { StartHook } from "./worker/hooks.js";
export type { Input } from "./worker/inputs.js";
export type { Middleware } from "./worker/offer.js";
export type { ErrorMatcher, HandlerOptions } from "./worker/retries.js";
export type { WorkerOptions } from "./worker/options.js";
export { ProcessDied } from "./worker/processes/child.js";
export type { ProcessOptions } from "./worker/processes/options.js";
export { sentryHooks } from "./worker/sentry.js";
export type {
  Child,
  ChildOptions,
  CleanUpOptions,
  DurableContext,
  DurableHandler,
  RunContext,
  RunHandler,
  StepKeys,
  TaskContext,
  TaskHandler,
  RunSteps,
  Signal,
  Steps,
  Stored,
  TimeoutOptions,
  Try,
  TryOptions,
  ValueSchema,
} from "./worker/steps/api.js";
export { ChildFailed, StepTimeout, Suspended, WaitTimeout } from "./worker/steps/errors.js";
export type { ErrorClass } from "./worker/steps/saved-error.js";
export { Worker, type WorkerRunOptions } from "./worker/worker.js";

export interface ClientOptions extends CommonClientOptions, GrpcOptions {}

const checkNames = onlyNames<ClientOptions>(
  "createClient",
  { ...GRPC_NAMES, ...CLIENT_NAMES },
  {},
  { ...WORKER_NAMES, signals: true },
);

/**
 * Returns a client for the balancer's gRPC port. Its calls of `submit` share one stream and travel
 * in batches. It connects with the first call, and throws if an option is invalid.
 */
export function createClient(options: ClientOptions = {}): Client {
  const endpoint = endpointOf(options);
  checkNames(options);
  return grpcClient(endpoint, options);
}
