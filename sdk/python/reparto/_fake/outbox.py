"""Reads the rows of an outbox for a fake."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from google.protobuf.json_format import Parse

from .._client.outbox import OutboxRow
from ..v1 import task_pb2 as pb

#: Removes the rows from the outbox of a test's database, and returns them for a fake's `relay`.
TAKE_OUTBOX_SQL = """
WITH taken AS (DELETE FROM reparto_outbox.task WHERE refusal IS NULL RETURNING *)
SELECT function, payload, (options || jsonb_build_object('task_id', id))::text AS options
FROM taken ORDER BY seq
"""
#: The same for its signals. Run it after `TAKE_OUTBOX_SQL`.
TAKE_OUTBOX_SIGNALS_SQL = """
WITH taken AS (DELETE FROM reparto_outbox.signal WHERE refusal IS NULL RETURNING *)
SELECT 'signal' AS function, value AS payload,
    jsonb_build_object('task_id', task_id, 'signal', name, 'signal_id', signal_id)::text AS options
FROM taken ORDER BY seq
"""


def request_of(row: Any) -> pb.EnqueueTask | pb.SendSignalRequest:
    if isinstance(row, OutboxRow):
        row = row.args
    elif isinstance(row, Mapping):
        row = row["function"], row["payload"], row["options"]
    function, payload, options = row
    if "signal" in (fields := json.loads(options)):
        return pb.SendSignalRequest(name=fields.pop("signal"), value=bytes(payload), **fields)
    task = pb.EnqueueTask(function=function)
    Parse(options, task)
    task.payload = bytes(payload)
    task.age.SetInParent()
    return task
