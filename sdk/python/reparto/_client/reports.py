"""What the calls about many tasks return, and `Client.explain`."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta

from ..v1 import task_pb2 as pb
from .info import RunningStep, State, TaskInfo, running_step_of, time_of


@dataclass(frozen=True)
class Change:
    """A new state of a task.

    Attributes:
        seq: Pass it to `Client.watch` as `after` to continue behind this change.
        task: Without metadata. If there is no such task, its state is UNKNOWN.
    """

    seq: int
    task: TaskInfo


@dataclass(frozen=True)
class BulkResult:
    """The counts of `cancel_tasks`, `retry_tasks`, `reschedule_tasks` or `delete_tasks`.

    Attributes:
        matched: Tasks that the filter has selected, and whose state allows the change.
        changed: Those of them that the call has changed.
        ordered: Tasks that `retry_tasks` has left out, because their function keeps the tasks of
            a key in order. Retry these one by one.
        needed: Tasks that `delete_tasks` has left out, because dependents still need them.
        dependents: Tasks that were cancelled because of the retried ones, and were retried too.
        dependents_left: Those that stay cancelled.
        dependencies: Further tasks that were retried, because the others need them.
        refused: Other tasks that `retry_tasks` has left out: those with a dependency that it can't
            retry, children that are not detached, and those that you may not submit. `retry`
            retries such a task, or says why it can't. From `reschedule_tasks`: those for which
            `reschedule` would raise an error. From the others: those that an end user may not
            change.
        clean_ups: Clean-ups, with their children, that `cancel_tasks` or `delete_tasks` has left
            out. These calls remove one that has yet to do its work only if you give `function`.
        counted_at: When a dry run began, by the balancer's clock. Pass it on as the condition
            `counted_at` to change only the tasks that the dry run has counted.
    """

    matched: int = 0
    changed: int = 0
    ordered: int = 0
    needed: int = 0
    dependents: int = 0
    dependents_left: int = 0
    dependencies: int = 0
    refused: int = 0
    clean_ups: int = 0
    counted_at: datetime | None = field(default=None, compare=False)


@dataclass(frozen=True)
class FailureGroup:
    """The FAILED tasks of one function with one reason and type of error, and the latest of them.

    `error_type` is "-" for failures without a type.
    """

    function: str
    reason: str
    tasks: int
    last_time: datetime | None
    last_task_id: str
    last_message: str
    error_type: str = ""


@dataclass(frozen=True)
class FailureReasons:
    """The groups of FAILED tasks, largest first, and how many are in groups too small to list."""

    groups: tuple[FailureGroup, ...]
    other_tasks: int


@dataclass(frozen=True)
class Explanation:
    """Why a task is in its state. Most fields are set only while it has no outcome.

    Attributes:
        text: One sentence, for people.
        workers, slots, free_slots, stuck_slots: Of the connected workers that offer the function.
        workers_without_inputs: Further workers, which can't take a task with dependencies.
        paused: The function is paused.
        limited: The task waits for a limit of its function or its key.
        position: About how many tasks are ahead, up to 10,000.
        behind_id: The task of the same key that must finish first.
        worker_id, attempt, running_for, last_heard_ago: Of the running attempt and its worker.
        schedule_id, scheduled_time: The schedule that has enqueued the task, and the tick.
        waiting, waiting_for: How many dependencies have no outcome, and the first 100 of them.
        cause_id: As in `TaskInfo`.
        stuck: An attempt ended at least a second ago, and its handler has not returned.
        waits_for: What keeps the task from its queue, such as "backoff", "children" or "signal".
        running_step: As in `TaskInfo`.
    """

    id: str
    state: State
    text: str
    workers: int
    slots: int
    free_slots: int
    stuck_slots: int
    workers_without_inputs: int
    paused: bool
    limited: bool
    position: int
    behind_id: str | None
    run_at: datetime | None
    worker_id: str
    attempt: int
    running_for: timedelta | None
    last_heard_ago: timedelta | None
    schedule_id: str | None
    scheduled_time: datetime | None
    waiting: int
    waiting_for: tuple[str, ...]
    cause_id: str | None
    stuck: bool = False
    waits_for: tuple[str, ...] = ()
    running_step: RunningStep | None = None


def explanation_of(r: pb.ExplainTaskResponse) -> Explanation:
    return Explanation(
        id=r.task_id,
        state=State(r.state),
        text=r.explanation,
        workers=r.workers,
        slots=r.slots,
        free_slots=r.free_slots,
        stuck_slots=r.stuck_slots,
        stuck=r.stuck,
        workers_without_inputs=r.workers_without_inputs,
        waits_for=tuple(r.waits_for),
        running_step=running_step_of(r.running_step),
        paused=r.paused,
        limited=r.limited,
        position=r.position,
        behind_id=r.behind_task_id or None,
        run_at=time_of(r.run_at),
        worker_id=r.worker_id,
        attempt=r.attempt,
        running_for=r.running_for.ToTimedelta() if r.HasField("running_for") else None,
        last_heard_ago=r.last_heard_ago.ToTimedelta() if r.HasField("last_heard_ago") else None,
        schedule_id=r.schedule_id or None,
        scheduled_time=time_of(r.scheduled_time),
        waiting=r.waiting.open,
        waiting_for=tuple(r.waiting.task_ids),
        cause_id=r.cause.task_id or None,
    )


def failure_reasons_of(pages: list[pb.ListFailureReasonsResponse]) -> FailureReasons:
    parts: dict[tuple[str, str, str], list[pb.FailureReason]] = {}
    for page in pages:
        for part in page.reasons:
            parts.setdefault((part.function, part.reason, part.error_type), []).append(part)
    groups = sorted(map(_group, parts.values()), key=lambda g: (-g.tasks, g.function, g.reason))
    return FailureReasons(tuple(groups), sum(page.other_tasks for page in pages))


def _group(parts: list[pb.FailureReason]) -> FailureGroup:
    last = max(parts, key=lambda part: int(part.last_time.ToNanoseconds()))
    tasks, time = sum(part.tasks for part in parts), time_of(last.last_time)
    return FailureGroup(
        last.function,
        last.reason,
        tasks,
        time,
        last.last_task_id,
        last.last_message,
        last.error_type,
    )
