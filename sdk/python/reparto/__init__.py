"""Clients and workers for the Reparto task balancer.

A worker offers functions::

    worker = Worker("localhost:9090")

    @worker.task("sum")
    async def add(numbers: list[int]) -> int:
        return sum(numbers)

    worker.run()

A client calls them::

    async with Client("localhost:9090") as client:
        total = await client.submit("sum", [1, 2, 3], returns=int)

The SDK logs to the logger "reparto".
"""

from ._after import After
from ._client import Client
from ._codecs import Codec
from ._context import Context, current_context
from ._endpoint import TLS
from ._errors import (
    Code,
    Fail,
    NoVerdict,
    RepartoError,
    Retry,
    TaskFailed,
    TaskFateUnknown,
    WorkerError,
)
from ._graphs import Step
from ._hooks import Next
from ._info import Attempt, State, TaskInfo
from ._inputs import Input
from ._options import Backoff, Callback, ClientOptions, EnqueueOptions, SubmitOptions, TaskOptions
from ._outbox import OUTBOX_SQL, OutboxRow, outbox_row
from ._services import Services
from ._sync import SyncClient
from ._time import Duration
from ._worker import Worker

__version__ = "0.1.0"

__all__ = [
    "After",
    "Attempt",
    "Backoff",
    "Callback",
    "Client",
    "ClientOptions",
    "Code",
    "Codec",
    "Context",
    "Duration",
    "EnqueueOptions",
    "Fail",
    "Input",
    "Next",
    "NoVerdict",
    "OUTBOX_SQL",
    "OutboxRow",
    "RepartoError",
    "Retry",
    "Services",
    "State",
    "Step",
    "SubmitOptions",
    "SyncClient",
    "TLS",
    "TaskFailed",
    "TaskFateUnknown",
    "TaskInfo",
    "TaskOptions",
    "Worker",
    "WorkerError",
    "current_context",
    "outbox_row",
]
