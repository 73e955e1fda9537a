"""Enqueues Django's tasks, and reads their results."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, TypeVar, cast

from asgiref.sync import sync_to_async
from django import tasks
from django.db import connections, transaction
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued
from django.utils import timezone

from .._errors import Code, NoVerdict
from .._graphs import Step
from .._info import State
from . import _checks, _functions, _result
from ._call import PATH, Call, step_of
from ._configured import Configured
from ._result import TaskResult
from ._task import Task

T = TypeVar("T")


class Backend(Configured):
    """Sends tasks to a balancer. Its calls raise `NoVerdict` as those of `Client` do."""

    task_class = Task
    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def enqueue(
        self, task: tasks.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> TaskResult:
        call, step = self._prepare(task, args, kwargs)
        result = _result.new(task, self._store(step), call, timezone.now())
        if self._outbox and connections[self._outbox.database].in_atomic_block:
            _result.update(result, _uncommitted=True)
            transaction.on_commit(lambda: self._announce(result), self._outbox.database)
        else:
            self._announce(result)
        return result

    async def aenqueue(
        self, task: tasks.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> TaskResult:
        if self._outbox:
            return cast(TaskResult, await super().aenqueue(task, args, kwargs))
        call, step = self._prepare(task, args, kwargs)
        result = _result.new(task, await self._in_thread(self._store, step), call, timezone.now())
        await task_enqueued.asend(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        if not re.fullmatch(r"[\w.:@-]{1,128}", id := str(result_id), re.ASCII):
            raise TaskResultDoesNotExist(result_id)
        if self._outbox and (row := self._outbox.find(id)):
            result = self._decode(id, row.path, row.payload, row.created_at)
            if row.refusal:
                _result.refuse(result, row.refusal)
            return result
        try:
            return self._read(id)
        except NoVerdict as error:
            if error.code is Code.NOT_FOUND:
                raise TaskResultDoesNotExist(result_id) from None
            raise

    async def aget_result(self, result_id: str) -> TaskResult:
        return await self._in_thread(self.get_result, result_id)

    def check(self, **kwargs: Any) -> list[Any]:
        return list(_checks.problems(self))

    def _expect(self, id: str) -> None:
        """Called before a wait for a task. The backend for tests runs it then."""

    async def _in_thread(self, function: Callable[[Any], T], argument: object) -> T:
        """Only a call that uses the database must wait for the thread that has the connection."""
        return cast(T, await sync_to_async(function, thread_sensitive=bool(self._outbox))(argument))

    def _prepare(
        self, task: tasks.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> tuple[Call, Step[bytes]]:
        self.validate_task(task)
        call = Call.of(task, args, kwargs)
        try:
            return call, step_of(self.config, task, call)
        except ImportError as error:
            raise InvalidTask(str(error)) from None

    def _store(self, step: Step[bytes]) -> str:
        if not self._outbox:
            return self.client.enqueue(step.function, step.payload, **step.options)
        self.client._client._prepare(step.function, step.options)  # its middleware
        return self._outbox.add(step)

    def _announce(self, result: TaskResult) -> None:
        _result.update(result, _uncommitted=False)
        task_enqueued.send(type(self), task_result=result)

    def _read(self, id: str) -> TaskResult:
        info = self.client.get(id, payload=True)
        if info.payload is None:
            message = f"the task belongs to {info.owner}: its result needs the right payloads"
            raise NoVerdict(Code.PERMISSION_DENIED, "CONTENT_WITHHELD", message, task_id=id)
        path = info.metadata.get(PATH, info.function)
        result = self._decode(id, path, info.payload, info.enqueued_at)
        _result.update_from(result, info)
        if info.state is State.SUCCEEDED:
            _result.update(result, _return_value=json.loads(self.client.wait(id)))
        return result

    def _decode(self, id: str, path: str, payload: bytes, at: datetime | None) -> TaskResult:
        try:
            call, task = Call.loads(payload), _functions.find(path)
        except (ImportError, ValueError) as error:  # it is the task of another program
            raise TaskResultDoesNotExist(id) from error
        return _result.new(call.applied_to(task, self.alias), id, call, at)
