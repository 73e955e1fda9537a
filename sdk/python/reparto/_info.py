"""The state of an enqueued task."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any

from google.protobuf.timestamp_pb2 import Timestamp

from . import _codecs
from ._errors import Code, NoVerdict, TaskFailed
from .v1 import task_pb2 as pb


class State(enum.Enum):
    """The state of an enqueued task. UNKNOWN stands for one that a newer balancer has added."""

    UNKNOWN = 0
    SCHEDULED = 1
    QUEUED = 2
    RUNNING = 3
    SUCCEEDED = 4
    FAILED = 5
    CANCELLED = 6
    EXPIRED = 7

    @classmethod
    def _missing_(cls, value: object) -> State:
        return cls.UNKNOWN


class NoRetry(enum.Enum):
    """Why no attempt followed a failed one. UNKNOWN stands for a reason of a newer balancer."""

    UNKNOWN = 0
    NOT_REQUESTED = 1
    ATTEMPTS_USED = 2
    TIME_TO_LIVE = 3
    WORKERS_LOST = 4

    @classmethod
    def _missing_(cls, value: object) -> NoRetry:
        return cls.UNKNOWN


@dataclass(frozen=True)
class Progress:
    """How far a handler is: 0 to 100, with a text for people."""

    percent: float
    message: str = ""


@dataclass(frozen=True)
class Attempt:
    """One assignment of a task to a worker. `reason` and `message` say why it has no result.

    `stack` is where its handler has failed. Only `Client.get` reports it.
    """

    number: int
    worker_id: str
    started_at: datetime | None
    ended_at: datetime | None
    reason: str
    message: str
    stack: str = ""
    error_type: str = ""


@dataclass(frozen=True)
class TaskInfo:
    """An enqueued task at one moment. Times are in UTC. `Client.wait` returns its result.

    Attributes:
        attempts: The last 100, oldest first.
        error: What `Client.wait` raises, if the task has failed, was cancelled or has expired.
        callback_id: The ID of the task that `on_finish` asked for, once this one is done.
        after: The IDs of its dependencies. `cancel` and `retry` report the first 16.
        waiting: How many of them have no outcome yet. The task is SCHEDULED meanwhile.
        cause_id: If it was cancelled with DEPENDENCY_FAILED, the task at which that began.
        progress: The latest report of the last attempt. Only `Client.get` has it.
        no_retry: Why the last attempt was the last, if it has failed.
        owner: The principal that has enqueued it; empty if callers are not identified.
        failed_attempts: Those that count against `max_attempts`.
        lost_attempts: Those whose worker was lost.
        expire_at: When it expires if it has no outcome.
        forget_at: When the balancer deletes it, once it has its outcome.
        payload: Only from `Client.get` with `payload=True`, and if you may see it.
    """

    id: str
    function: str
    state: State
    key: str
    priority: int
    metadata: dict[str, str]
    enqueued_at: datetime | None
    run_at: datetime | None
    finished_at: datetime | None
    attempts: tuple[Attempt, ...]
    error: TaskFailed | NoVerdict | None
    callback_id: str | None
    after: tuple[str, ...] = ()
    waiting: int = 0
    cause_id: str | None = None
    progress: Progress | None = None
    no_retry: NoRetry | None = None
    owner: str = ""
    max_attempts: int = 0
    failed_attempts: int = 0
    lost_attempts: int = 0
    expire_at: datetime | None = None
    forget_at: datetime | None = None
    payload: bytes | None = field(default=None, repr=False)

    @property
    def done(self) -> bool:
        """Whether the task has its outcome."""
        return self.finished_at is not None


def info_of(task: pb.Task) -> TaskInfo:
    progress = Progress(task.progress.percent, task.progress.message)
    return TaskInfo(
        id=task.task_id,
        function=task.function,
        state=State(task.state),
        key=task.key,
        priority=task.priority,
        metadata=dict(task.metadata),
        enqueued_at=time_of(task.enqueue_time),
        run_at=time_of(task.run_at),
        finished_at=time_of(task.finish_time),
        attempts=tuple(map(_attempt, task.attempts)),
        error=error_of(task),
        callback_id=task.callback_task_id or None,
        after=tuple(task.after.task_ids),
        waiting=task.waiting.open,
        cause_id=task.cause.task_id or None,
        progress=progress if task.HasField("progress") else None,
        no_retry=NoRetry(task.no_retry) if task.no_retry else None,
        owner=task.owner,
        max_attempts=task.max_attempts,
        failed_attempts=task.failed_attempts,
        lost_attempts=task.lost_attempts,
        expire_at=time_of(task.expire_time),
        forget_at=time_of(task.forget_time),
    )


def error_of(task: pb.Task) -> TaskFailed | NoVerdict | None:
    state, message = State(task.state), task.failure.message
    if state is State.FAILED:
        last = task.attempts[-1] if task.attempts else pb.Attempt()
        where = task.task_id, last.attempt, last.worker_id
        return TaskFailed(task.failure.reason, message, *where, task.failure.error_type)
    if state is State.CANCELLED:
        message = message or "the task was cancelled"
        reason = task.failure.reason or "TASK_CANCELLED"
        return NoVerdict(Code.CANCELLED, reason, message, task_id=task.task_id)
    if state is State.EXPIRED:
        message = message or "the task's time to live has passed"
        return NoVerdict(Code.DEADLINE_EXCEEDED, "TASK_EXPIRED", message, task_id=task.task_id)
    return None


def result_of(task: pb.Task, returns: Any) -> Any:
    """Decode the result in a finished task, or raise its error."""
    if failure := error_of(task):
        raise failure
    if task.content_withheld:
        message = "the task has succeeded, but you may not see its result"
        raise NoVerdict(Code.PERMISSION_DENIED, "CONTENT_WITHHELD", message, task_id=task.task_id)
    return _codecs.decoder(returns)(task.result)


def failure_in(outcome: pb.StreamOutcome | pb.SubmitResponse) -> TaskFailed:
    reason, message = outcome.failure.reason, outcome.failure.message
    where = outcome.task_id, outcome.attempt, outcome.worker_id
    return TaskFailed(reason, message, *where, outcome.failure.error_type)


def _attempt(attempt: pb.Attempt) -> Attempt:
    times, failure = (time_of(attempt.start_time), time_of(attempt.end_time)), attempt.failure
    why = failure.reason, failure.message, failure.stack, failure.error_type
    return Attempt(attempt.attempt, attempt.worker_id, *times, *why)


def time_of(time: Timestamp) -> datetime | None:
    return time.ToDatetime().replace(tzinfo=timezone.utc) if time.seconds else None
