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
from ._backoff import Backoff
from ._client import Client
from ._codecs import Codec
from ._context import Context, current_context
from ._endpoint import TLS
from ._errors import (
    BatchRefused,
    Code,
    Fail,
    InvalidSignal,
    NoVerdict,
    ProcessDied,
    RepartoError,
    Retry,
    Snooze,
    StepTimeout,
    Suspended,
    TaskFailed,
    TaskFateUnknown,
    WaitTimeout,
    WorkerError,
)
from ._filters import TaskFilter
from ._function import Function, TaskId
from ._function_limits import Limits, Rate
from ._graphs import Step
from ._hooks import Next, PlainNext
from ._info import (
    Attempt,
    FailedStep,
    NoRetry,
    Progress,
    RetriedDependents,
    RunningStep,
    SignalInfo,
    State,
    StepInfo,
    TaskInfo,
)
from ._inputs import Input
from ._options import Callback, ClientOptions, EnqueueOptions, SubmitOptions, TaskOptions
from ._outbox import (
    OUTBOX_SQL,
    OUTBOX_SQL_NAMED,
    OUTBOX_SQL_NUMBERED,
    OutboxRow,
    outbox_chain,
    outbox_map_join,
    outbox_row,
    outbox_schema,
    outbox_signal,
)
from ._outgoing import OutgoingTask
from ._output_items import OutputItem
from ._reports import BulkResult, Change, Explanation, FailureGroup, FailureReasons
from ._results import Outcome
from ._schedule_info import ScheduleInfo, ScheduleOptions, ScheduleRun, Timing
from ._schedules import Schedules
from ._services import Services
from ._steps.children import Child, ChildFailed, ChildOptions
from ._steps.inbox import Signal
from ._steps.retries import StepOptions
from ._sync import SyncClient
from ._sync_schedules import SyncSchedules
from ._time import Duration
from ._worker import Worker

__version__ = "0.6.0.dev0"

__all__ = [
    "After",
    "Attempt",
    "Backoff",
    "BatchRefused",
    "BulkResult",
    "Callback",
    "Change",
    "Child",
    "ChildFailed",
    "ChildOptions",
    "Client",
    "ClientOptions",
    "Code",
    "Codec",
    "Context",
    "Duration",
    "EnqueueOptions",
    "Explanation",
    "Fail",
    "FailedStep",
    "FailureGroup",
    "FailureReasons",
    "Function",
    "Input",
    "InvalidSignal",
    "Limits",
    "Next",
    "NoRetry",
    "NoVerdict",
    "OUTBOX_SQL",
    "OUTBOX_SQL_NAMED",
    "OUTBOX_SQL_NUMBERED",
    "OutboxRow",
    "Outcome",
    "OutgoingTask",
    "OutputItem",
    "PlainNext",
    "ProcessDied",
    "Progress",
    "Rate",
    "RepartoError",
    "RetriedDependents",
    "Retry",
    "RunningStep",
    "ScheduleInfo",
    "ScheduleOptions",
    "ScheduleRun",
    "Schedules",
    "Services",
    "Signal",
    "SignalInfo",
    "Snooze",
    "State",
    "Step",
    "StepInfo",
    "StepOptions",
    "StepTimeout",
    "SubmitOptions",
    "Suspended",
    "SyncClient",
    "SyncSchedules",
    "TLS",
    "TaskFailed",
    "TaskFateUnknown",
    "TaskFilter",
    "TaskId",
    "TaskInfo",
    "TaskOptions",
    "Timing",
    "WaitTimeout",
    "Worker",
    "WorkerError",
    "current_context",
    "outbox_chain",
    "outbox_map_join",
    "outbox_row",
    "outbox_schema",
    "outbox_signal",
]
