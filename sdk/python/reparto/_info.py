"""The state of an enqueued task."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from datetime import datetime, timezone

from google.protobuf.timestamp_pb2 import Timestamp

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


@dataclass(frozen=True)
class Attempt:
    """One assignment of a task to a worker. `reason` and `message` say why it has no result."""

    number: int
    worker_id: str
    started_at: datetime | None
    ended_at: datetime | None
    reason: str
    message: str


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

    @property
    def done(self) -> bool:
        """Whether the task has its outcome."""
        return self.finished_at is not None


def info_of(task: pb.Task) -> TaskInfo:
    return TaskInfo(
        id=task.task_id,
        function=task.function,
        state=State(task.state),
        key=task.key,
        priority=task.priority,
        metadata=dict(task.metadata),
        enqueued_at=_time(task.enqueue_time),
        run_at=_time(task.run_at),
        finished_at=_time(task.finish_time),
        attempts=tuple(map(_attempt, task.attempts)),
        error=error_of(task),
        callback_id=task.callback_task_id or None,
        after=tuple(task.after.task_ids),
        waiting=task.waiting.open,
        cause_id=task.cause.task_id or None,
    )


def error_of(task: pb.Task) -> TaskFailed | NoVerdict | None:
    state, message = State(task.state), task.failure.message
    if state is State.FAILED:
        last = task.attempts[-1] if task.attempts else pb.Attempt()
        return TaskFailed(task.failure.reason, message, task.task_id, last.attempt, last.worker_id)
    if state is State.CANCELLED:
        message = message or "the task was cancelled"
        reason = task.failure.reason or "TASK_CANCELLED"
        return NoVerdict(Code.CANCELLED, reason, message, task_id=task.task_id)
    if state is State.EXPIRED:
        message = message or "the task's time to live has passed"
        return NoVerdict(Code.DEADLINE_EXCEEDED, "TASK_EXPIRED", message, task_id=task.task_id)
    return None


def failure_in(outcome: pb.StreamOutcome | pb.SubmitResponse) -> TaskFailed:
    reason, message = outcome.failure.reason, outcome.failure.message
    return TaskFailed(reason, message, outcome.task_id, outcome.attempt, outcome.worker_id)


def _attempt(attempt: pb.Attempt) -> Attempt:
    times, failure = (_time(attempt.start_time), _time(attempt.end_time)), attempt.failure
    return Attempt(attempt.attempt, attempt.worker_id, *times, failure.reason, failure.message)


def _time(time: Timestamp) -> datetime | None:
    return time.ToDatetime().replace(tzinfo=timezone.utc) if time.seconds else None
