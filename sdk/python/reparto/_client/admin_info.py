"""What `Admin` reports about functions and workers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from .._proto import admin_pb2 as pb


@dataclass(frozen=True, kw_only=True)
class FunctionInfo:
    """A function with the size of its queue.

    Attributes:
        name: The function's name.
        queued: Tasks that are due, and wait for a worker.
        limited: Those of `queued` that a rate limit or a concurrency limit holds back.
        scheduled: Tasks that wait for something else, such as a delay or a retry's backoff.
        running: Tasks that a worker holds.
        oldest_age: The longest wait of a queued task; zero if none is queued.
        paused: See `Admin.pause`.
        workers: Connected workers that offer the function, including those that shut down.
        free_slots: The free slots of those workers, which their other functions use too.
        submitted_per_second, finished_per_second: Means of the last minute.
        submitted, succeeded, failed, cancelled, expired: Counters of tasks. They restart with the
            balancer, and when the function has neither a worker nor a task.
        retried: Such a counter of the attempts after a task's first.
    """

    name: str
    queued: int
    limited: int
    scheduled: int
    running: int
    oldest_age: timedelta
    paused: bool
    workers: int
    free_slots: int
    submitted_per_second: float
    finished_per_second: float
    submitted: int
    succeeded: int
    failed: int
    cancelled: int
    expired: int
    retried: int


@dataclass(frozen=True, kw_only=True)
class RunningTask:
    """A task that a worker holds. `attempt` counts from 1."""

    id: str
    function: str
    attempt: int
    running_for: timedelta


@dataclass(frozen=True, kw_only=True)
class WorkerInfo:
    """A worker's connection to one balancer.

    Attributes:
        id, functions, slots, labels, build: What the worker has registered.
        address: Where the worker connects from.
        node: In a cluster, the balancer that the worker is connected to.
        free_slots: Slots without a task.
        stuck_slots: Slots whose handlers have not returned a second after their cancellation.
        draining: The worker shuts down, and gets no more tasks.
        paused: The worker takes no tasks for now, as while its HTTP server is not ready.
        connected_for: The age of the connection.
        last_heard_ago: The time since the worker's last message or heartbeat.
        tasks_done: Outcomes since the worker connected.
        running: At most 100 of the worker's tasks, oldest first.
        tasks_failed: Attempts that the worker has failed, and timeouts that count against it.
        failing_functions: Those of which it keeps failing tasks, while other workers succeed.
        held_slots: Slots that get no task of some function for up to 10 s after an error.
    """

    id: str
    functions: tuple[str, ...]
    slots: int
    labels: Mapping[str, str]
    build: str
    address: str
    node: str
    free_slots: int
    stuck_slots: int
    draining: bool
    connected_for: timedelta
    last_heard_ago: timedelta
    tasks_done: int
    running: tuple[RunningTask, ...]
    tasks_failed: int = 0
    failing_functions: tuple[str, ...] = ()
    held_slots: int = 0
    paused: bool = False


def function_info(wire: pb.Function) -> FunctionInfo:
    return FunctionInfo(
        name=wire.name,
        queued=wire.queued,
        limited=wire.limited,
        scheduled=wire.scheduled,
        running=wire.running,
        oldest_age=wire.oldest_age.ToTimedelta(),
        paused=wire.paused,
        workers=wire.workers,
        free_slots=wire.free_slots,
        submitted_per_second=wire.submitted_per_second,
        finished_per_second=wire.finished_per_second,
        submitted=wire.submitted,
        succeeded=wire.succeeded,
        failed=wire.failed,
        cancelled=wire.cancelled,
        expired=wire.expired,
        retried=wire.retried,
    )


def worker_info(wire: pb.Worker) -> WorkerInfo:
    return WorkerInfo(
        id=wire.worker_id,
        functions=tuple(wire.functions),
        slots=wire.slots,
        labels=dict(wire.labels),
        build=wire.build,
        address=wire.address,
        node=wire.node,
        free_slots=wire.free_slots,
        stuck_slots=wire.stuck_slots,
        draining=wire.draining,
        paused=wire.paused,
        connected_for=wire.connected_for.ToTimedelta(),
        last_heard_ago=wire.last_heard_ago.ToTimedelta(),
        tasks_done=wire.tasks_done,
        running=tuple(map(_running_task, wire.running)),
        tasks_failed=wire.tasks_failed,
        failing_functions=tuple(wire.failing_functions),
        held_slots=wire.held_slots,
    )


def _running_task(wire: pb.Running) -> RunningTask:
    return RunningTask(
        id=wire.task_id,
        function=wire.function,
        attempt=wire.attempt,
        running_for=wire.running_for.ToTimedelta(),
    )
