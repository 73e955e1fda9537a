"""Enqueues Django's tasks, and reads their results."""

from __future__ import annotations

import asyncio
import contextvars
import json
import re
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime
from datetime import timezone as zones
from typing import Any, cast

from asgiref.sync import sync_to_async
from django.db import connections, transaction

from .._client import options as _options
from .._client import rules as _rules
from .._client.background import outcome_of
from .._client.graphs import Step
from .._errors import Code, NoVerdict
from . import _arguments, _checks, _commit, _functions, _provisional, _result, _sharing
from ._call import PATH, Call, step_of
from ._caller import Found, Stored
from ._configured import Configured
from ._framework import InvalidTask, TaskResultDoesNotExist, base, signals
from ._outbox import Outbox, Row
from ._result import TaskResult
from ._task import Task


class Backend(Configured):
    """Sends tasks to a balancer. Its calls raise `NoVerdict` as those of `Client` do."""

    task_class = Task
    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def enqueue(
        self, task: base.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> TaskResult:
        result, step = self._new(task, args, kwargs)
        if self._outbox:
            self._add_to(self._outbox, result, step)
        elif not (self._waits_for_commit and self._defer(result, step)):
            _note(result, outcome_of(self._send(result, step)))
            self._announce(result)
        return result

    async def aenqueue(
        self, task: base.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> TaskResult:
        if self._outbox:
            return cast(TaskResult, await super().aenqueue(task, args, kwargs))
        result, step = self._new(task, args, kwargs)
        # Only the thread that has the caller's connections knows their transactions.
        if not (self._waits_for_commit and await sync_to_async(self._defer)(result, step)):
            _note(result, await asyncio.wrap_future(self._send(result, step)))
            await signals.task_enqueued.asend(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        id = _checked_id(result_id)
        row = self._outbox.find(id) if self._outbox else None
        return self._result_of(id, outcome_of(self._caller.find(id, row)), row)

    async def aget_result(self, result_id: str) -> TaskResult:
        id = _checked_id(result_id)
        row = await sync_to_async(self._outbox.find)(id) if self._outbox else None
        found = await asyncio.wrap_future(self._caller.find(id, row))
        # It may import the module of the task, whose code may use the database.
        return cast(TaskResult, await sync_to_async(self._result_of)(id, found, row))

    def validate_task(self, task: base.Task) -> None:
        super().validate_task(task)
        _sharing.note(task)  # Django calls this method at each definition

    def check(self, **kwargs: Any) -> list[Any]:
        return list(_checks.problems(self))

    @property
    def _waits_for_commit(self) -> bool:
        return self.config.enqueue_on_commit

    def _expect(self, id: str) -> None:
        """Called before a wait for a task. The backend for tests runs it then."""

    def _wait_for_arrival(self, id: str, end: float | None) -> None:
        if self._outbox:
            self._outbox.wait_until_relayed(
                id, end, lambda row: outcome_of(self._caller.find(id, row))
            )

    def _prepare(
        self,
        task: base.Task,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        now: datetime | None = None,
    ) -> tuple[Call, Step[bytes]]:
        self.validate_task(task)
        call = Call.of(task, args, kwargs, now)
        try:
            step = step_of(self.config, task, call)
        except ImportError as error:
            raise InvalidTask(str(error)) from None
        if not step.options.get("manual"):  # the function of a manual task is never called
            _arguments.check(task, args, kwargs)
        return call, step

    def _function_of(self, task: base.Task, *, may_share: bool) -> str:
        function = _functions.of_task(self.config, task)
        is_shared = function == _functions.of_queue(self.config, task.queue_name)
        if is_shared and not may_share:
            raise ValueError(
                f"the task {task.module_path} shares a function with other tasks of its queue: "
                f"to give it its own, {_sharing.cure(self.config, task)}. "
                f"The name {function!r} addresses all of those tasks"
            )
        return function

    def _new(
        self, task: base.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> tuple[TaskResult, Step[bytes]]:
        """The result has an ID only if the caller has chosen one."""
        now = datetime.now(zones.utc)
        call, step = self._prepare(task, args, kwargs, now)
        return _result.new(task, step.options.get("id") or "", call, now), step

    def _send(
        self, result: TaskResult, step: Step[bytes], after: list[str] | None = None
    ) -> Future[Stored]:
        """`after` has the dependencies of a deferred task, as its transaction knew them."""
        after = after or _provisional.dependencies(step)
        if after:
            call, step = _provisional.redirect(step, after)
            _result.update(result, args=call.args, kwargs=call.kwargs)
        return self._caller.store(step, with_time=_has_chosen_id(result))

    def _defer(self, result: TaskResult, step: Step[bytes]) -> bool:
        """Send the task after the open transactions, and report whether there are any."""
        if not (databases := _commit.open_transactions()):
            return False
        after = _provisional.dependencies(step)
        step.options["id"] = id = self._check(
            _provisional.redirect(step, after)[1] if after else step
        )
        _result.update(result, id=_provisional.id_for(step, id), _uncommitted=True)
        variables = contextvars.copy_context()  # for middleware and traces

        def send(unsent: set[str]) -> None:
            _result.update(result, _uncommitted=False)
            _provisional.note_commit(id)
            missing = unsent.intersection(after)
            unsent.add(id)
            if missing:  # their IDs may be those of other tasks
                message = f"its dependency {min(missing)} was not enqueued"
                raise NoVerdict(Code.NOT_FOUND, "DEPENDENCY_NOT_FOUND", message, task_id=id)
            _note(result, outcome_of(variables.run(self._send, result, step, after)))
            unsent.remove(id)
            self._announce(result)

        _commit.after(databases, send, f"task {id} of {step.function}")
        return True

    def _check(self, step: Step[bytes]) -> str:
        """Refuse an invalid option while the transaction can roll back. Return the task's ID."""
        task = _options.enqueue_task(step.function, step.options)
        try:
            _rules.check_all(task)
        except NoVerdict:
            # Middleware runs at the commit, and may correct the option.
            options = step.options.copy()
            self.client._client._prepare(step.function, options)
            _rules.check_all(_options.enqueue_task(step.function, options))
        return str(task.task_id)

    def _add_to(self, outbox: Outbox, result: TaskResult, step: Step[bytes]) -> None:
        self.client._client._prepare(step.function, step.options)  # its middleware
        _provisional.refuse_in_outbox(_provisional.dependencies(step))
        id = outbox.add(step)
        row = outbox.find(id) if _has_chosen_id(result) else None
        _note(result, Stored(_provisional.id_for(step, id), row.created_at if row else None))
        if connections[outbox.database].in_atomic_block:
            _result.update(result, _uncommitted=True)
            transaction.on_commit(lambda: self._announce(result), outbox.database)
        else:
            self._announce(result)

    def _announce(self, result: TaskResult) -> None:
        _provisional.note_commit(result.id)
        _result.update(result, _uncommitted=False)
        signals.task_enqueued.send(type(self), task_result=result)

    def _result_of(self, id: str, found: Found | None, row: Row | None) -> TaskResult:
        if found:
            return self._of_balancer(found)
        if not row:
            raise TaskResultDoesNotExist(id)
        task, call = self._decode(id, row.function, row.noted_name, row.payload)
        result = _result.new(task, id, call, row.created_at)
        if row.refusal:
            _result.refuse(result, row.refusal)
        return result

    def _of_balancer(self, found: Found) -> TaskResult:
        info = found.info
        if info.payload is None:
            message = f"the task belongs to {info.owner}: its result needs the right payloads"
            raise NoVerdict(Code.PERMISSION_DENIED, "CONTENT_WITHHELD", message, task_id=info.id)
        task, call = self._decode(info.id, info.function, info.metadata.get(PATH), info.payload)
        result = _result.new(task, info.id, call, info.enqueued_at)
        _result.update_from(result, info)
        if found.value is not None:
            _result.update(result, _return_value=json.loads(found.value))
        return result

    def _decode(
        self, id: str, function: str, noted_name: str | None, payload: bytes
    ) -> tuple[base.Task, Call]:
        try:
            call = Call.loads(payload)
            task = _functions.find(_functions.name_in(self.config, function, noted_name))
        except (ImportError, ValueError) as error:  # it is the task of another program
            raise TaskResultDoesNotExist(id) from error
        return call.applied_to(task, self.alias), call


def _checked_id(given: object) -> str:
    if not re.fullmatch(r"[\w.:@-]{1,128}", id := str(given), re.ASCII):
        raise TaskResultDoesNotExist(given)
    return id


def _has_chosen_id(result: TaskResult) -> bool:
    """The payload of such a task has no time; see `Call.of`."""
    return bool(getattr(result.task, "options", {}).get("id"))


def _note(result: TaskResult, stored: Stored) -> None:
    if isinstance(result.id, _provisional.ProvisionalId):
        result.id.original = stored.id
    _result.update(result, id=stored.id)
    if stored.enqueued_at:
        _result.update(result, enqueued_at=_result.local(stored.enqueued_at))
