"""The state of an enqueued task."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone
from typing import Any, Literal

from google.protobuf.timestamp_pb2 import Timestamp

from .. import _codecs
from .._errors import Code, NoVerdict, TaskFailed
from .._json_string import of_result
from ..v1 import task_pb2 as pb
from .retry_plan import RetryPlan, plan_of

_STEP_KINDS = {
    pb.STEP_KIND_STEP: "step",
    pb.STEP_KIND_CHECKPOINT: "checkpoint",
    pb.STEP_KIND_SLEEP: "sleep",
    pb.STEP_KIND_RECEIVE: "receive",
    pb.STEP_KIND_CLOSE_INBOX: "close_inbox",
}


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

    `stack` is where its handler has failed. Only `Client.get` reports it. `answered_by` is the
    principal that has answered a manual task. `step` is the call whose error has ended it.
    """

    number: int
    worker_id: str
    started_at: datetime | None
    ended_at: datetime | None
    reason: str
    message: str
    stack: str = ""
    error_type: str = ""
    answered_by: str = ""
    step: str = ""


@dataclass(frozen=True)
class StepInfo:
    """A step, a checkpoint, a sleep or a receive of a task.

    Attributes:
        attempt: The attempt that has saved it.
        ended_at: That of a sleep may be in the future.
        size: The bytes of its value.
        value: As it is stored. Empty without `payload=True` and the right payloads.
    """

    name: str
    kind: Literal["step", "checkpoint", "sleep", "receive", "close_inbox", "unknown"]
    attempt: int
    started_at: datetime | None
    ended_at: datetime | None
    size: int
    value: bytes = field(repr=False)


@dataclass(frozen=True)
class SignalInfo:
    """A signal in the inbox of a task.

    Attributes:
        sent_by: The sender's principal; empty if callers are not identified.
        taken_by: The name under which the handler has taken it; empty if it is unread.
        size, value: As in `StepInfo`.
    """

    name: str
    id: str
    sent_at: datetime | None
    sent_by: str
    taken_by: str
    size: int
    value: bytes = field(repr=False)


@dataclass(frozen=True)
class FailedStep:
    """A step whose error the handler has caught.

    Attributes:
        tries: How many calls of its function have failed.
        failed_at, attempt: When the balancer learned of it, and in which attempt.
        kept: Later attempts get the same error, and don't call the step.
    """

    name: str
    error_type: str
    message: str
    tries: int
    failed_at: datetime | None
    attempt: int
    kept: bool


@dataclass(frozen=True)
class RunningStep:
    """A step that has not ended, with the number of its try, and the error of the try before."""

    name: str
    try_number: int
    last_error: str = ""


@dataclass(frozen=True)
class RetriedDependents:
    """The tasks that were cancelled with DEPENDENCY_FAILED because of a retried one.

    Attributes:
        retried: How many were retried with it.
        left: How many stay cancelled.
        incomplete: More may be left.
        continue_ids: A `retry` of each with `include_dependents` continues with those that are
            left, or says why it can't.
    """

    retried: int = 0
    left: int = 0
    incomplete: bool = False
    continue_ids: tuple[str, ...] = ()


@dataclass(frozen=True)
class TaskInfo:
    """An enqueued task at one moment. Times are in UTC. `Client.wait` returns its result.

    Attributes:
        attempts: The last 100, oldest first.
        error: What `Client.wait` raises, if the task has failed, was cancelled or has expired.
        callback_id: The ID of the task that `on_finish` asked for, once this one is done.
        after: The IDs of its dependencies. `cancel` and `retry` report the first 16.
        waiting: For how many of them, or of its children, it waits. It is SCHEDULED meanwhile.
        cause_id: If it was cancelled with DEPENDENCY_FAILED, the task at which that began.
        progress: The latest report of the last attempt. Only from `get` and `list`.
        no_retry: Why the last attempt was the last, if it has failed.
        owner: The principal that has enqueued it; empty if callers are not identified.
        failed_attempts: Those that count against `max_attempts`.
        lost_attempts: Those whose worker was lost.
        expire_at: When it expires if it has no outcome.
        forget_at: When the balancer deletes it, once it has its outcome.
        payload: Only from `Client.get` with `payload=True`, and if you may see it.
        manual: It gets its outcome from `Client.answer`.
        unique, unique_until_start: As in `EnqueueOptions`, until `Client.retry` removes them.
        parent_id, child_name, detached: The task whose handler has started it, and how.
        children: How many children it has in each state. Only from `Client.get`.
        steps: What its handler has saved, oldest first. Only from `Client.get` with `steps=True`.
        has_saves: Its handler has saved a step, slept or started a child.
        attempt, started_at: The number of the last attempt, and when that began.
        payload_preview: The first 128 bytes. Only from `Client.list` with `previews=True`.
        dependents: Only from `Client.retry`, if tasks were cancelled because of this one.
        signals: Those that were sent to it, oldest first. Only from `Client.get` with `steps=True`.
        unread_signals: How many of them its handler has not taken.
        awaited_signals: The names of the signals for which it waits. Only from `Client.get`.
        clean_up: It comes from `Context.on_abort`.
        running_step: The step that its handler has been in for a while. Only from `Client.get`.
        failed_step: The name of the step or other call whose error has failed it, if any.
        failed_steps: Those whose errors its handler has caught, oldest first. Only from
            `Client.get` with `steps=True`, and from `Client.retry`.
        begun_again, begun_again_at: How often its handler has called `begin_again`, and when it
            last did. `payload`, `steps` and `signals` are those since then.
        maybe_undone: The steps and children that still count as done, although a clean-up may
            have undone them. Only from `Client.retry`.
        new_keys: The steps and children that have run, and that `from_name` repeats with new
            idempotency keys. Only from `Client.retry`, like the next two.
        kept_children: The names of those that stay failed, since the handler has gone on.
        retried_ancestors: The IDs of the tasks that were retried with a child, its parent first.
        step_backoff: A step waits for its next try. The last of `attempts` has the step's error.
        plan: What `Client.retry` has done to a run, or would do. A dry run always has it.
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
    manual: bool = False
    parent_id: str | None = None
    child_name: str = ""
    detached: bool = False
    children: dict[State, int] = field(default_factory=dict)
    steps: tuple[StepInfo, ...] = ()
    has_saves: bool = False
    attempt: int = 0
    started_at: datetime | None = None
    payload_preview: bytes = field(default=b"", repr=False)
    dependents: RetriedDependents | None = field(default=None, compare=False)
    signals: tuple[SignalInfo, ...] = ()
    unread_signals: int = 0
    awaited_signals: tuple[str, ...] = ()
    clean_up: bool = False
    running_step: RunningStep | None = None
    failed_step: str = ""
    failed_steps: tuple[FailedStep, ...] = ()
    begun_again: int = 0
    begun_again_at: datetime | None = None
    maybe_undone: tuple[str, ...] = ()
    unique: str = ""
    unique_until_start: bool = False
    new_keys: tuple[str, ...] = ()
    kept_children: tuple[str, ...] = ()
    retried_ancestors: tuple[str, ...] = ()
    step_backoff: bool = False
    plan: RetryPlan | None = None

    @property
    def done(self) -> bool:
        """Whether the task has its outcome."""
        return self.finished_at is not None


def retried_info_of(response: pb.RetryTaskResponse) -> TaskInfo:
    info, counts = info_of(response.task), response.dependents
    info = replace(
        info,
        maybe_undone=tuple(response.maybe_undone),
        new_keys=tuple(response.new_keys),
        kept_children=tuple(response.kept_children),
        retried_ancestors=tuple(response.retried_ancestors),
        plan=plan_of(response.plan) if response.HasField("plan") else None,
    )
    if not response.HasField("dependents"):
        return info
    ids = tuple(counts.continue_task_ids)
    dependents = RetriedDependents(counts.retried, counts.left, counts.incomplete, ids)
    return replace(info, dependents=dependents)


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
        manual=task.manual,
        unique=task.unique,
        unique_until_start=task.unique_until_start,
        parent_id=task.parent_id or None,
        child_name=task.child_name,
        detached=task.detached,
        children={State(count.state): count.tasks for count in task.children},
        steps=tuple(map(_step, task.steps)),
        has_saves=task.has_saves,
        attempt=task.attempt,
        started_at=time_of(task.start_time),
        payload_preview=task.payload_preview,
        signals=tuple(map(_signal, task.signals)),
        unread_signals=task.unread_signals,
        awaited_signals=tuple(task.awaited_signals),
        clean_up=task.clean_up,
        running_step=running_step_of(task.running_step),
        step_backoff=task.step_backoff,
        failed_step=task.failure.step,
        failed_steps=tuple(map(_failed_step, task.failed_steps)),
        begun_again=task.begun_again,
        begun_again_at=time_of(task.begin_again_time),
    )


def error_of(task: pb.Task) -> TaskFailed | NoVerdict | None:
    state, message = State(task.state), task.failure.message
    if state is State.FAILED:
        last = task.attempts[-1] if task.attempts else pb.Attempt()
        where = task.task_id, last.attempt, last.worker_id
        return TaskFailed(
            task.failure.reason, message, *where, task.failure.error_type, task.failure.step
        )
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
    return _codecs.decode_result(returns, of_result(task.result, task.result_json_string))


def failure_in(outcome: pb.StreamOutcome | pb.SubmitResponse) -> TaskFailed:
    reason, message = outcome.failure.reason, outcome.failure.message
    where = outcome.task_id, outcome.attempt, outcome.worker_id
    return TaskFailed(reason, message, *where, outcome.failure.error_type, outcome.failure.step)


def _attempt(attempt: pb.Attempt) -> Attempt:
    times, failure = (time_of(attempt.start_time), time_of(attempt.end_time)), attempt.failure
    why = failure.reason, failure.message, failure.stack, failure.error_type
    return Attempt(
        attempt.attempt, attempt.worker_id, *times, *why, attempt.answered_by, failure.step
    )


def _step(step: pb.TaskStep) -> StepInfo:
    kind: Any = _STEP_KINDS.get(step.kind, "unknown")
    times = time_of(step.start_time), time_of(step.end_time)
    return StepInfo(step.name, kind, step.attempt, *times, step.value_bytes, step.value)


def _failed_step(step: pb.FailedStep) -> FailedStep:
    when = time_of(step.fail_time), step.attempt
    return FailedStep(step.name, step.error_type, step.message, step.tries, *when, step.kept)


def _signal(signal: pb.TaskSignal) -> SignalInfo:
    history = time_of(signal.send_time), signal.sent_by, signal.taken_by
    return SignalInfo(signal.name, signal.signal_id, *history, signal.value_bytes, signal.value)


def running_step_of(step: pb.StepTry) -> RunningStep | None:
    return RunningStep(step.name, step.try_number, step.last_error) if step.name else None


def time_of(time: Timestamp) -> datetime | None:
    return time.ToDatetime().replace(tzinfo=timezone.utc) if time.seconds else None
