import { fromJsonString } from "@bufbuild/protobuf";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import type { Graph } from "../client/graphs.js";
import type { OutboxRow } from "../client/outbox.js";
import { EnqueueTaskSchema } from "../gen/reparto/v1/task_pb.js";

/** Removes the rows from the outbox of a test's database, and returns them for `FakeClient.relay`. */
export const takeOutboxSql = `
WITH taken AS (DELETE FROM reparto_outbox.task WHERE refusal IS NULL RETURNING *)
SELECT function, payload, (options || jsonb_build_object('task_id', id))::text AS options
FROM taken ORDER BY seq`;

/** The same for its signals. Run it after `takeOutboxSql`. */
export const takeOutboxSignalsSql = `
WITH taken AS (DELETE FROM reparto_outbox.signal WHERE refusal IS NULL RETURNING *)
SELECT 'signal' AS function, value AS payload,
  jsonb_build_object('task_id', task_id, 'signal', name, 'signal_id', signal_id)::text AS options
FROM taken ORDER BY seq`;

/** An `OutboxRow`, its `args`, or a row from `takeOutboxSql`. */
export type RelayedRow =
  OutboxRow | OutboxRow["args"] | { function: string; payload: Uint8Array; options: string };

export interface RelayedSignal {
  taskId: string;
  name: string;
  id: string;
  value: Uint8Array;
}

/** Returns the tasks and the signals among rows, each in their order. */
export function readRows(rows: Iterable<RelayedRow>): { tasks: Graph[number][]; signals: RelayedSignal[] } {
  const tasks: Graph[number][] = [];
  const signals: RelayedSignal[] = [];
  for (const row of rows) {
    const args = argsOf(row);
    const fields = JSON.parse(args[2]) as { task_id: string; signal?: string; signal_id: string };
    if (fields.signal === undefined) tasks.push(taskOf(args));
    else signals.push({ taskId: fields.task_id, name: fields.signal, id: fields.signal_id, value: args[1] });
  }
  return { tasks, signals };
}

function argsOf(row: RelayedRow): OutboxRow["args"] {
  if ("args" in row) return row.args;
  return Array.isArray(row) ? row : [row.function, row.payload, row.options];
}

function taskOf([name, payload, options]: OutboxRow["args"]): Graph[number] {
  return {
    task: { ...fromJsonString(EnqueueTaskSchema, options), function: name, age: durationFromMs(0) },
    payload,
  };
}
