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

/** An `OutboxRow`, its `args`, or a row from `takeOutboxSql`. */
export type RelayedRow =
  OutboxRow | OutboxRow["args"] | { function: string; payload: Uint8Array; options: string };

export function taskOf(row: RelayedRow): Graph[number] {
  if ("args" in row) row = row.args;
  const [name, payload, options] = Array.isArray(row) ? row : [row.function, row.payload, row.options];
  return {
    task: { ...fromJsonString(EnqueueTaskSchema, options), function: name, age: durationFromMs(0) },
    payload,
  };
}
