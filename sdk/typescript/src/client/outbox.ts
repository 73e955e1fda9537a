import { toJsonString } from "@bufbuild/protobuf";
import { string } from "../check.js";
import { encode, type Data, type TypedFunction } from "../content.js";
import { EnqueueTaskSchema } from "../gen/reparto/v1/task_pb.js";
import { newId } from "../ids.js";
import { marked } from "../json-string.js";
import { onlyNames } from "../names.js";
import { tracingOf, type Tracing } from "../tracing.js";
import { enqueueTask, payloadOf } from "./convert.js";
import { chain, mapJoin, type Graph, type Step } from "./graphs.js";
import { checkNames } from "./names.js";
import type { EnqueueOptions } from "./options.js";

const MAX_PAYLOAD = 3 << 20;
const checkSignalNames = onlyNames<{ id?: string }>("outboxSignal", { id: true });

/** Enqueues a task inside a transaction of your own PostgreSQL. Its arguments are `OutboxRow.args`. */
export const outboxSql = "SELECT reparto_outbox.enqueue_bytes($1, $2, $3)";

export interface OutboxRow {
  /** The task's ID. The balancer knows it a moment after the commit: see `Client.waitForArrival`. */
  id: string;
  /** The function, the payload, and the options as JSON. */
  args: [string, Uint8Array, string];
}

/**
 * Encodes a task that exists if your transaction commits, and only then. It needs no client. The arguments are
 * those of `enqueue`; `delay` counts from the statement. The statement checks the values that this function does
 * not, and fails the transaction if one is invalid. With `tracing`, the task continues the active trace.
 *
 * ```ts
 * await tx.query(outboxSql, outboxRow(receipt, order, { key: "acme" }).args);
 * ```
 */
export function outboxRow<Read = Data, In = Read>(
  fn: string | TypedFunction<Read, unknown, In>,
  input: NoInfer<In>,
  options: Omit<EnqueueOptions, "signal"> & {
    /** Lets the task continue the active trace. */
    tracing?: Tracing;
  } = {},
): OutboxRow {
  const tracing = tracingOf(options?.tracing);
  checkNames.enqueue(tracing ? ({ ...options, tracing: undefined } as EnqueueOptions) : options);
  const task = enqueueTask(fn, options);
  const payload = payloadOf(fn, input);
  return rowOf({ task: marked(task, fn, payload), payload }, tracing);
}

export interface OutboxGraphOptions {
  /** The ID of the last task, after which the others are named. */
  id?: string;
  /** Lets the tasks continue the active trace. */
  tracing?: Tracing;
}

/**
 * Encodes the tasks of `Client.chain`. Execute the statement for each row, in their order and in one
 * transaction. The last row has the ID to wait for.
 */
export function outboxChain<Read = Data, In = Read>(
  steps: readonly [Step<Read, In>, ...Step<unknown>[]] | readonly Step[],
  { tracing, ...options }: OutboxGraphOptions = {},
): OutboxRow[] {
  checkNames.graph(options);
  return chain(steps, options.id).map((node) => rowOf(node, tracingOf(tracing)));
}

/** Like `outboxChain`, for the tasks of `Client.mapJoin`. */
export function outboxMapJoin<Read = Data, JoinRead = Data, In = Read, JoinIn = JoinRead>(
  each: Step<Read, In>,
  items: Iterable<NoInfer<In>>,
  join: Step<JoinRead, JoinIn>,
  { tracing, ...options }: OutboxGraphOptions = {},
): OutboxRow[] {
  checkNames.graph(options);
  return mapJoin(each, items, join, options.id).map((node) => rowOf(node, tracingOf(tracing)));
}

/**
 * Encodes a signal that is sent if your transaction commits, and only then. The arguments are those of `send`.
 * It arrives after the tasks and signals with this task ID that are in the outbox before it.
 *
 * ```ts
 * await tx.query(outboxSql, outboxSignal("order-7", "paid", json(receipt)).args);
 * ```
 */
export function outboxSignal(
  taskId: string,
  name: string,
  value: Data = "",
  options: {
    /** A signal with the name and ID of an earlier one arrives once. Default: a new ID. */
    id?: string;
  } = {},
): OutboxRow {
  checkSignalNames(options);
  const fields = {
    task_id: string("taskId", taskId),
    signal: string("name", name),
    signal_id: string("id", options.id ?? "") || newId(),
  };
  return { id: taskId, args: ["signal", bytesOf(encode("payload", value)), JSON.stringify(fields)] };
}

function bytesOf(payload: Uint8Array | Blob): Uint8Array {
  if (payload instanceof Blob)
    throw new TypeError("invalid payload: a Blob can't be read here: pass its bytes");
  if (payload.length > MAX_PAYLOAD)
    throw new RangeError("the payload exceeds 3 MiB: store it in your own table, and pass its key");
  return payload;
}

function rowOf({ task, payload }: Graph[number], tracing: Tracing | undefined): OutboxRow {
  if (tracing) task.metadata = tracing.inject(task.metadata);
  const rest = { ...task, function: "", freshId: false };
  const encoded = toJsonString(EnqueueTaskSchema, rest, { useProtoFieldName: true });
  return { id: task.taskId, args: [task.function, bytesOf(payload), encoded] };
}
