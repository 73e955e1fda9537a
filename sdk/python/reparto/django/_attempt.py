"""Runs one attempt at a Django task, with Django's signals."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import json
import logging
import uuid
from collections.abc import Awaitable, Callable
from datetime import datetime
from datetime import timezone as zones
from typing import Any

from asgiref.sync import async_to_sync
from django.db import InterfaceError, OperationalError
from django.tasks import Task, TaskContext
from django.tasks import TaskResultStatus as Status
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json

from .._context import Context, current
from .._errors import Fail, NoVerdict, Retry
from .._failure import ends_task, failure_of
from .._handler import Handler
from .._retry_policy import RetryPolicy
from .._stack import stack_of
from .._threads import post
from . import _functions, _result
from ._call import PATH, Call
from ._configured import Configured
from ._result import TaskError, TaskResult

#: Marks an exception that Django's own receiver of task_finished has logged.
_LOGGED = "_reparto_logged"


def is_no_repeat(record: logging.LogRecord) -> bool:
    """A filter for the worker's log."""
    return not (record.exc_info and getattr(record.exc_info[1], _LOGGED, False))


class Attempts:
    """Runs the tasks of all functions of one worker. Any number of threads may call `run`."""

    def __init__(self, backend: Configured, tasks: list[Task], worker_id: str) -> None:
        self._backend, self._worker_id = backend, worker_id
        self._tasks = {task.module_path: task for task in tasks}
        self.policy = RetryPolicy(self._retries)
        self._handler = Handler(self.run, policy=self.policy)

    def run(self, ctx: Context, payload: bytes) -> bytes:
        result, sender = self._begin(ctx, payload), type(self._backend)
        if ctx._observer and ctx._observer.is_rehearsal:
            _call(ctx, result)
            return b""
        task_started.send_robust(sender, task_result=result)
        try:
            value = normalize_json(_settled_call(ctx, result))
            ctx.raise_if_cancelled()
            encoded = json.dumps(value, separators=(",", ":")).encode()
        except BaseException as error:
            if ends_task(failure_of(error, ctx, self._handler, quiet=True), ctx):
                path = f"{type(error).__module__}.{type(error).__qualname__}"
                result.errors.append(
                    TaskError(exception_class_path=path, traceback=stack_of(error))
                )
                _result.update(result, status=Status.FAILED, finished_at=timezone.now())
                task_finished.send_robust(sender, task_result=result)  # they read sys.exc_info
                vars(error)[_LOGGED] = logging.getLogger("django.tasks").isEnabledFor(logging.ERROR)
            raise
        _result.update(result, status=Status.SUCCESSFUL, finished_at=timezone.now())
        _result.update(result, _return_value=value)
        task_finished.send_robust(sender, task_result=result)
        return encoded

    def _task(self, ctx: Context) -> Task:
        try:
            return self._tasks.get(ctx.function) or _functions.find(ctx.metadata.get(PATH, ""))
        except ImportError as error:  # during a deploy, the next worker may have it
            raise Retry("can't import the task", reason="UNKNOWN_FUNCTION") from error

    def _retries(self, error: BaseException) -> bool:
        if isinstance(error, OperationalError | InterfaceError):
            return True
        options = self._backend.config.options_of(self._task(current.get()))
        return RetryPolicy(options["retry_on"]).matches(error)

    def _begin(self, ctx: Context, payload: bytes) -> TaskResult:
        task = self._task(ctx)
        try:
            call = Call.loads(payload)
            call.fill(ctx.inputs)
            task = call.applied_to(task, self._backend.alias)
        except (ValueError, TypeError, LookupError) as error:
            message = f"invalid payload for {task.module_path}: {error}"
            raise Fail(message, reason="INVALID_PAYLOAD") from None
        result, now = _result.new(task, ctx.task_id, call, _time_in(ctx.task_id)), timezone.now()
        if ctx.attempt > 1 or not result.enqueued_at:
            with contextlib.suppress(NoVerdict):  # the worker may lack the right to see the task
                _result.update_from(result, self._backend.client.get(ctx.task_id))
        # Django counts the attempts by this list.
        workers = [""] * ctx.attempt + result.worker_ids[:-1] + [self._worker_id]
        _result.update(
            result,
            status=Status.RUNNING,
            enqueued_at=result.enqueued_at or now,
            started_at=result.started_at or now,
            last_attempted_at=now,
            worker_ids=workers[-ctx.attempt :],
        )
        return result


def _settled_call(ctx: Context, result: TaskResult) -> Any:
    """Raise what will end the attempt, so that Django's signals report the same."""
    try:
        value = _call(ctx, result)
    except BaseException as error:
        ctx._settle(error)
        raise
    ctx._settle(None)
    return value


def _call(ctx: Context, result: TaskResult) -> Any:
    task, kwargs = result.task, result.kwargs
    args = [TaskContext(task_result=result), *result.args] if task.takes_context else result.args
    if inspect.iscoroutinefunction(task.func):
        # Its queries then run in this thread, which closes their connections.
        return async_to_sync(_until_cancelled)(ctx, lambda: task.func(*args, **kwargs))
    return task.func(*args, **kwargs)


async def _until_cancelled(ctx: Context, start: Callable[[], Awaitable[Any]]) -> Any:
    running = asyncio.current_task()  # a further task would count as a branch of the handler
    assert running

    def interrupt() -> None:
        if running and ctx._on_cancel:
            running.cancel()

    ctx._on_cancel = functools.partial(post, running.get_loop(), interrupt)
    try:
        ctx.raise_if_cancelled()
        return await start()
    finally:
        ctx._on_cancel = None


def _time_in(id: str) -> datetime | None:
    """Return the time in a UUIDv7, which saves a first attempt its call to the balancer."""
    with contextlib.suppress(ValueError):
        if (parsed := uuid.UUID(id)).version == 7:
            return datetime.fromtimestamp((parsed.int >> 80) / 1000, zones.utc)
    return None
