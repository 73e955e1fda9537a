"""Warns of calls that succeed, but will not do what the caller probably expects."""

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import AsyncIterator

from .._errors import NoVerdict
from .._function import Target
from .._log_limit import LogLimit
from .._wait_for import wait_for
from ..v1 import task_pb2 as pb

log = logging.getLogger("reparto")

#: The states of a task that has ended without success.
ENDINGS: dict[int, str] = {
    pb.TASK_STATE_FAILED: "has failed",
    pb.TASK_STATE_CANCELLED: "was cancelled",
    pb.TASK_STATE_EXPIRED: "has expired",
}
_UNFINISHED = pb.TASK_STATE_SCHEDULED, pb.TASK_STATE_QUEUED, pb.TASK_STATE_RUNNING
_SEARCH_SECONDS = 5

_limit = LogLimit()
# The tasks that this process has created recently, newest first. A task of a job that returns no
# result is listed as (task ID, job name), and any other task as (task ID, ""). `check_pipe` uses
# the list to warn if a new task takes its payload from a task that returns no result.
_recent: deque[tuple[str, str]] = deque(maxlen=1000)


def check_existing(task: pb.EnqueueTask, state: int) -> None:
    """Warn if `task` won't run, since an earlier task with its ID has ended without success."""
    if state in ENDINGS:
        _warn(
            ("ended", task.function),
            f"task {task.task_id} of {task.function} will not run, since the task with this ID "
            f"{ENDINGS[state]}: use a new ID, delete that task first, or retry it",
        )


def check_pipe(target: Target, task: pb.EnqueueTask) -> None:
    """Warn if a new task takes its payload from the result of a job that returns no result.

    Also remember the new task, for the same check of later tasks.
    """
    if task.HasField("after") and task.after.pipe and target.takes_payload:
        sources = list(task.after.task_ids)
        job = next((name for id, name in _recent.copy() if id in sources), "")
        if job:
            _warn(
                ("pipe", job, task.function),
                f"task {task.task_id} of {task.function} will get an empty payload, since the job "
                f"{job} before it has no result: harmless if this task reads no payload; otherwise "
                "declare that job's result, or give this task a payload of its own",
            )
    lacks_result = target.is_job and target.returns is type(None)
    _recent.appendleft((task.task_id, target.name if lacks_result else ""))


async def check_empty_delete(
    filter: pb.TaskFilter, listing: AsyncIterator[pb.ListTasksResponse]
) -> None:
    """After a bulk delete has deleted nothing, warn if its filter matches unfinished tasks."""
    if filter.state in _UNFINISHED or filter.waiting:
        _warn_of_delete(filter.function, filter.function and f" of {filter.function}")
    elif not filter.state:
        # This search only serves a warning, so its failure must not fail the delete. For example,
        # the caller may lack the permission to list tasks.
        with contextlib.suppress(NoVerdict, asyncio.TimeoutError):
            task = await wait_for(_first(listing), _SEARCH_SECONDS)
            if task and task.state in _UNFINISHED:
                _warn_of_delete(task.function, f", such as {task.task_id} of {task.function}")


async def _first(listing: AsyncIterator[pb.ListTasksResponse]) -> pb.Task | None:
    async for page in listing:
        if page.tasks:
            task: pb.Task = page.tasks[0]
            return task
    return None


def _warn_of_delete(function: str, which: str) -> None:
    _warn(
        ("delete", function),
        f"delete_tasks has deleted nothing, since it selects only unfinished tasks{which}: "
        "stop them with cancel_tasks",
    )


def _warn(kind: tuple[str, ...], message: str) -> None:
    count = _limit.admit(kind)
    if count is not None:
        log.warning("%s%s", message, count)
