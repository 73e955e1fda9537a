// What both entry points export.

export { Code } from "@connectrpc/connect";
export type { Client } from "./client/client.js";
export type { Step, StepOptions } from "./client/graphs.js";
export type { Result, TaskInfo, TaskState } from "./client/info.js";
export type {
  After,
  CallOptions,
  EnqueueOptions,
  GraphOptions,
  ListOptions,
  RunOptions,
  SubmitOptions,
  WaitOptions,
} from "./client/options.js";
export { outboxRow, outboxSql, type OutboxRow } from "./client/outbox.js";
export { defineFunction, text, type Content, type Data, type TypedFunction } from "./content.js";
export { NoVerdict, TaskFailed, TaskFateUnknown, type Reason } from "./errors.js";
export { json } from "./json.js";
export type { Logger } from "./log.js";
export type { Duration } from "./time.js";
export type { Token } from "./token.js";
