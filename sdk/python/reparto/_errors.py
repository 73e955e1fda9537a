"""Exceptions: those that the SDK raises, and those that handlers raise."""

from __future__ import annotations

import enum
from typing import Mapping, Sequence

from . import _keywords
from ._time import Duration, seconds_left


class Code(enum.IntEnum):
    """A status code of gRPC."""

    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16

    @classmethod
    def _missing_(cls, value: object) -> Code:
        return cls.UNKNOWN


class RepartoError(Exception):
    """The base of the errors that clients and workers raise."""


class TaskFailed(RepartoError):
    """The task has failed: its handler raised an exception, or no attempts are left.

    Attributes:
        reason: The handler's own reason, or one of reason.proto such as "PANIC".
        message: A text for people.
        task_id: The ID of the task.
        attempt: The number of the last attempt, from 1.
        worker_id: The worker of that attempt, if any.
        error_type: The class of what the handler raised, such as "KeyError"; it may be empty.
        step: The name of the handler's step or other call whose error this is; it may be empty.
    """

    def __init__(
        self,
        reason: str,
        message: str,
        task_id: str = "",
        attempt: int = 0,
        worker_id: str = "",
        error_type: str = "",
        step: str = "",
    ) -> None:
        super().__init__(reason, message)
        self.reason = reason
        self.message = message
        self.task_id = task_id
        self.attempt = attempt
        self.worker_id = worker_id
        self.error_type = error_type
        self.step = step

    def __str__(self) -> str:
        return f"task {self.task_id} failed: {self.reason}: {self.message}"


class NoVerdict(RepartoError):
    """There is neither a result nor a failure: the task was refused or expired, for example.

    Attributes:
        code: The gRPC status.
        reason: One of reason.proto, such as "QUEUE_FULL"; empty for an error of the transport.
        message: A text for people.
        retry_after: Seconds after which another try may succeed, if the balancer named them.
        task_id: The ID of the task, if it has one.
        metadata: Details, as reason.proto describes them for each reason.
    """

    def __init__(
        self,
        code: Code,
        reason: str,
        message: str,
        *,
        retry_after: float | None = None,
        task_id: str = "",
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(code, reason, message)
        self.code = code
        self.reason = reason
        self.message = message
        self.retry_after = retry_after
        self.task_id = task_id
        self.metadata = dict(metadata or {})

    def __str__(self) -> str:
        return f"{self.reason or self.code.name}: {self.message}"


class TaskFateUnknown(NoVerdict):
    """The connection broke after the task was sent, so the task may have run, or not.

    To avoid this error, submit with `idempotent=True`, or use `Client.run`. After `enqueue`,
    it is safe to enqueue the task again with `id=error.task_id`.
    """


class BatchRefused(NoVerdict):
    """`Client.enqueue_many` has not stored all its tasks. Code and reason are the first error's.

    Attributes:
        results: For each task, in order: its ID if it is stored, or else its error.
    """

    results: Sequence[str | NoVerdict] = ()

    @classmethod
    def of(cls, results: Sequence[str | NoVerdict]) -> BatchRefused:
        errors = [each for each in results if isinstance(each, NoVerdict)]
        first = errors[0]
        message = (
            f"{len(errors)} of {len(results)} tasks failed, first {first.task_id}: {first.message}"
        )
        refused = cls(
            first.code,
            first.reason,
            message,
            retry_after=first.retry_after,
            task_id=first.task_id,
            metadata=first.metadata,
        )
        refused.results = results
        return refused


class WorkerError(RepartoError):
    """A worker has ended because the balancer refused it, or has left tasks unanswered."""


@_keywords.checked
class Fail(Exception):
    """Raise this in a handler to fail the task, without another attempt.

    The client gets `TaskFailed` with this message and reason. By convention a reason is in
    capitals. The SDK cuts the reason at 128 bytes and the message at 8 KiB.

    Args:
        reason: The reason of the failure, by which clients and operators tell failures apart.
    """

    reason = "HANDLER_ERROR"  # for a subclass with its own constructor

    def __init__(self, message: str = "", *, reason: str = "HANDLER_ERROR") -> None:
        super().__init__(message)
        self.reason = reason


class WaitTimeout(Fail):
    """The `timeout` of a wait has passed. The children that it has waited for continue.

    Once the handler has acted on it, later passes get it too. Unless the handler catches it, the
    task fails with WAIT_TIMEOUT.
    """

    def __init__(self, message: str = "") -> None:
        super().__init__(message, reason="WAIT_TIMEOUT")


class StepTimeout(Fail):
    """The last try of a step has reached its `timeout`.

    Unless the handler catches it, the task fails with STEP_TIMEOUT. Name this class in the task's
    `retry_on` to ask for another attempt.
    """

    def __init__(self, message: str = "") -> None:
        super().__init__(message, reason="STEP_TIMEOUT")


class InvalidSignal(Fail):
    """The value of a signal is not of the wanted type. The signal is taken all the same.

    Unless the handler catches it, the task fails with STEP_VALUE_INVALID.
    """

    def __init__(self, message: str = "") -> None:
        super().__init__(message, reason="STEP_VALUE_INVALID")


@_keywords.checked
class Retry(Exception):
    """Raise this in a handler to ask for another attempt.

    That attempt begins `after` this time, or by default after the balancer's backoff. If the
    task has no attempts left, it fails as with `Fail`.

    Args:
        after: The wait before the next attempt. 0: the task's backoff.
        reason: As for `Fail`.
    """

    after: float = 0  # for a subclass with its own constructor
    reason = "HANDLER_ERROR"

    def __init__(
        self, message: str = "", *, after: Duration = 0, reason: str = "HANDLER_ERROR"
    ) -> None:
        super().__init__(message)
        self.after = seconds_left("after", after, passed=0.001)  # 0 selects the backoff
        self.reason = reason


class Snooze(Exception):
    """Raise this in a handler to run the task again `after` this time, without using an attempt.

    It is no error: nothing is logged, and no error hook is called. If the task would expire
    before that time, it fails with reason SNOOZED.
    """

    def __init__(self, after: Duration) -> None:
        self.after = seconds_left("after", after)
        super().__init__(self.after)


class Suspended(BaseException):
    """Unwinds a handler that waits, or that begins again. It runs again after that.

    It is no error, and `except Exception` does not catch it. If a handler does catch it, the task
    is suspended all the same: further steps raise it again, and the result is void.
    """


class ProcessDied(RepartoError):
    """The process of a handler has crashed, or was ended because it used too much memory.

    The attempt fails. Name this class in `retry_on` to ask for another; error hooks get it too.

    Attributes:
        reason: "PROCESS_DIED" or "MEMORY_EXCEEDED".
        stack: Where a crashed handler was, if Python could still tell.
    """

    def __init__(self, message: str = "", *, reason: str = "PROCESS_DIED", stack: str = "") -> None:
        super().__init__(message)
        self.reason = reason
        self.stack = stack
