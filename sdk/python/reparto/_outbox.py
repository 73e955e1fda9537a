"""Tasks for the outbox in an application's own PostgreSQL."""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING

from google.protobuf.json_format import MessageToDict

from . import _options
from ._function import AnyFunction, target_of
from ._options import EnqueueOptions

if TYPE_CHECKING:
    from typing_extensions import Unpack

#: The statement for `OutboxRow.args`, with the placeholders of psycopg.
OUTBOX_SQL = "SELECT reparto_outbox.enqueue_bytes(%s, %s, %s)"

_MAX_PAYLOAD = 3 << 20


@dataclass(frozen=True)
class OutboxRow:
    """A task for `OUTBOX_SQL`.

    Attributes:
        id: The task's ID. The balancer knows it a moment after the commit.
        args: The function, the payload, and the options as JSON.
    """

    id: str
    args: tuple[str, bytes, str]


def outbox_row(
    function: AnyFunction, payload: object = b"", **options: Unpack[EnqueueOptions]
) -> OutboxRow:
    """Encode a task that exists if your transaction commits, and only then::

        cursor.execute(reparto.OUTBOX_SQL, reparto.outbox_row("receipt", order, key="acme").args)

    The arguments are those of `Client.enqueue`; `delay` counts from the statement. If the program
    uses OpenTelemetry, the task continues the current trace. The statement checks the values, and
    fails the transaction if one is invalid.

    Raises:
        TypeError, ValueError: The task can't be encoded, or its payload exceeds 3 MiB.
    """
    target = target_of(function)
    target.complete(options)
    task, content = _options.enqueue_task(target.name, options), target.encode(payload)
    if not isinstance(content, bytes):
        content = content.read(_MAX_PAYLOAD + 1)
    if len(content) > _MAX_PAYLOAD:
        raise ValueError("the payload exceeds 3 MiB: store it in your own table, and pass its key")
    task.metadata.update(_trace_context())
    task.function, task.fresh_id = "", False
    encoded = json.dumps(MessageToDict(task, preserving_proto_field_name=True))
    return OutboxRow(task.task_id, (target.name, content, encoded))


def _trace_context() -> dict[str, str]:
    carrier: dict[str, str] = {}
    if "opentelemetry.trace" in sys.modules:  # otherwise there is no span
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        TraceContextTextMapPropagator().inject(carrier)
    return carrier
