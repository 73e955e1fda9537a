"""The calls of a client that inspect and change enqueued tasks."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncGenerator, Iterable
from datetime import datetime
from typing import TYPE_CHECKING, Any

from .. import _codecs, _json_string, _keywords
from .._errors import NoVerdict
from .._switches import is_on
from .._text import quote
from .._time import Duration, seconds_left
from ..v1 import task_pb2 as pb
from . import filters as _filters
from . import mistakes as _mistakes
from . import options as _options
from . import output_items as _output_items
from . import reports as _reports
from .base import _Base
from .filters import Order, TaskFilter
from .info import TaskInfo, info_of, retried_info_of, time_of
from .output_items import OutputItem, OutputKind
from .reports import BulkResult, Change, Explanation, FailureReasons
from .transport import Pages, items_of, pages

if TYPE_CHECKING:
    from typing_extensions import Unpack

_PAGE = 1000

_FAKE_ARRIVAL = 0.25  # seconds, for a test that relays in another task or thread


class _AllTasks(tuple[str, ...]):
    def __repr__(self) -> str:
        return "<all tasks>"


#: The default of `watch`. No value that a caller has looked up is this object.
ALL_TASKS = _AllTasks()


class _Default(int):
    """Tells a default from the same number that a caller has given."""


DEFAULT_ARRIVAL = _Default(30)


class _Queries(_Base):
    @_keywords.checked
    async def get(self, id: str, *, payload: bool = False, steps: bool = False) -> TaskInfo:
        """Return the state of an enqueued task, or raise `NoVerdict` (TASK_NOT_FOUND).

        Args:
            payload: Also read its payload into memory, from the blob store too.
            steps: Also list its steps and signals; together with `payload`, with their values.
        """
        view = pb.TASK_VIEW_FULL if payload else pb.TASK_VIEW_UNSPECIFIED
        call = self._transport().call
        request = pb.GetTaskRequest(task_id=id, view=view, blobs=True, steps=steps)
        task = (await call("TaskService/GetTask", request, pb.GetTaskResponse)).task
        if not payload or task.content_withheld:
            return info_of(task)
        content = task.payload
        if task.HasField("payload_blob"):
            content = await self._connect().content(id, bytes, payload=True)
        return dataclasses.replace(info_of(task), payload=content)

    @_keywords.checked
    async def wait_for_arrival(self, id: str, *, timeout: Duration = DEFAULT_ARRIVAL) -> TaskInfo:
        """Like `get`, for a task that may still be on its way, as from the outbox.

        After it, all calls find the task.

        Args:
            timeout: How long the task may take to arrive. Default: 30 s, and a quarter of a
                second for a fake, which needs the test's call of `relay` first.

        Raises:
            NoVerdict: With reason TASK_NOT_FOUND after `timeout`. The task may still arrive later.
        """
        now, limit = asyncio.get_running_loop().time, seconds_left("timeout", timeout)
        if self._stand_in and timeout is DEFAULT_ARRIVAL:
            limit = _FAKE_ARRIVAL
        began = now()
        while True:
            try:
                return await self.get(id)
            except NoVerdict as error:
                waited = now() - began
                if error.reason != "TASK_NOT_FOUND" or waited >= limit:
                    raise
            await asyncio.sleep(min(0.01 + waited / 4, 1, limit - waited))

    @_keywords.checked
    async def cancel(self, id: str) -> TaskInfo:
        """Cancel an enqueued task, unless it has finished, and return its state as `get` does."""
        call, request = self._transport().call, pb.CancelTaskRequest(task_id=id)
        return info_of((await call("TaskService/CancelTask", request, pb.CancelTaskResponse)).task)

    @_keywords.checked
    async def answer(
        self, id: str, result: object = None, *, fail: str | None = None, message: str = ""
    ) -> TaskInfo:
        """Give a manual task its outcome, and return its state as `get` does.

        The first answer wins, and repeating it succeeds.

        Args:
            result: It is encoded like a payload.
            fail, message: Instead, fail the task with this reason, such as "REJECTED".

        Raises:
            NoVerdict: With reason TASK_FINISHED if it has another outcome, TASK_WAITING if it
                waits for other tasks or its time, TASK_NOT_MANUAL or TASK_NOT_FOUND.
        """
        call, request = self._transport().call, pb.AnswerTaskRequest(task_id=id)
        if fail is None and not message:
            content = _codecs.encode(result)
            request.result = content if isinstance(content, bytes) else content.read()
            request.result_json_string = bool(_json_string.entries(result, content))
        elif isinstance(fail, str) and fail and result is None:
            request.failure.reason, request.failure.message = fail, message
        else:
            raise ValueError('invalid answer: give either a result, or a reason as fail="REJECTED"')
        return info_of((await call("TaskService/AnswerTask", request, pb.AnswerTaskResponse)).task)

    @_keywords.checked
    async def send(self, task_id: str, signal: str, value: object = None, *, id: str = "") -> str:
        """Put a signal into the inbox of an enqueued task, and return its ID once it is stored.

        The task's handler takes it with `Context.receive`. It need not wait for it yet.

        Args:
            signal: Its name, such as "message".
            value: It is encoded like a payload, and never goes to the blob store.
            id: A signal with the name and ID of an earlier one is sent once. Default: a new UUID.

        Raises:
            NoVerdict: With reason TASK_NOT_FOUND, TASK_FINISHED, INBOX_CLOSED, INBOX_FULL,
                SIGNAL_ID_CONFLICT or TASK_TAKES_NO_SIGNALS.
        """
        request = _options.signal_request(task_id, signal, _codecs.encode(value), id)
        await self._transport().call("TaskService/SendSignal", request, pb.SendSignalResponse)
        return str(request.signal_id)

    @_keywords.checked
    async def retry(
        self,
        id: str,
        *,
        include_dependents: bool = False,
        from_name: str | None = None,
        repeat: Iterable[str] = (),
        repeat_failed: bool = False,
        drop_signal: bool = False,
        dry_run: bool = False,
    ) -> TaskInfo:
        """Queue a failed, cancelled or expired task again, and return its state as `get` does.

        `TaskInfo.dependents` counts the tasks that were cancelled because of it.

        Args:
            include_dependents: Also retry the tasks that are cancelled because of this one, which
                may then have been retried before.
            from_name: The task forgets this step, sleep, receive or child and all that it has
                saved later, and does that again.
            repeat: The names of up to 100 failed steps or children that run again, although the
                handler has dealt with their errors. `TaskInfo.failed_steps` has the steps that a
                retry keeps.
            repeat_failed: Like `repeat`, for all such steps, but no child.
            drop_signal: Delete the signal that the receive `from_name` has taken, so that it
                takes the next one.
            dry_run: Change nothing, and return the task as it is with `TaskInfo.plan`.

        Raises:
            NoVerdict: With reason TASK_NOT_FINISHED if the task is in another state. That may
                also mean that the call succeeded, but its first answer was lost. With
                STEP_NOT_FOUND for an unknown name, or CLEAN_UP_BEGUN if the task has clean-ups:
                these must have ended, and the call needs `from_name`.
        """
        if from_name is not None and not (isinstance(from_name, str) and from_name):
            raise ValueError(f"invalid from_name {quote(from_name)}: give the name of a step")
        names = [] if isinstance(repeat, str) else list(repeat)
        if isinstance(repeat, str) or not all(isinstance(name, str) and name for name in names):
            raise ValueError(f"invalid repeat {quote(repeat)}: give a list of the names of steps")
        call = self._transport().call
        if drop_signal and not from_name:
            raise ValueError("drop_signal needs from_name: give the name of the receive")
        request = pb.RetryTaskRequest(
            task_id=id,
            include_dependents=include_dependents,
            from_name=from_name or "",
            repeat_steps=names,
            repeat_failed=is_on("repeat_failed", repeat_failed),
            drop_signal=is_on("drop_signal", drop_signal),
        )
        if is_on("dry_run", dry_run):
            repair = pb.RepairTaskRequest(retry=request, dry_run=True)
            repaired = await call("TaskService/RepairTask", repair, pb.RepairTaskResponse)
            return retried_info_of(repaired.retry)
        return retried_info_of(await call("TaskService/RetryTask", request, pb.RetryTaskResponse))

    @_keywords.checked
    async def run_now(self, id: str) -> TaskInfo:
        """End the delay or the backoff of a task; see `reschedule`. A queued task stays so."""
        return await self.reschedule(id, delay=0)

    @_keywords.checked
    async def reschedule(
        self,
        id: str,
        *,
        delay: Duration | None = None,
        run_at: datetime | None = None,
        time_to_live: Duration | None = None,
    ) -> TaskInfo:
        """Move a task that waits only for a delay, a debounce, a backoff or a snooze.

        Args:
            delay, run_at: The new time; give one of them.
            time_to_live: From the new time to a new deadline. Default: a deadline that you have
                set stays, and a default one moves along.

        Raises:
            NoVerdict: With reason TASK_NOT_SCHEDULED if the task is in another state, TASK_WAITING
                if it sleeps or waits for other tasks or an answer, or TASK_EXPIRES_FIRST.
        """
        call, when = self._transport().call, _options.new_time(delay, run_at, time_to_live)
        request = pb.RescheduleTaskRequest(task_id=id, **when)
        response = await call("TaskService/RescheduleTask", request, pb.RescheduleTaskResponse)
        return info_of(response.task)

    @_keywords.checked
    async def delete(self, id: str) -> None:
        """Delete a finished task before its retention has passed. Its ID is then free.

        Raises:
            NoVerdict: With reason TASK_NOT_FINISHED if the task has no outcome. TASK_NOT_FOUND
                may also mean that the call succeeded, but its first answer was lost.
        """
        call, request = self._transport().call, pb.DeleteTaskRequest(task_id=id)
        await call("TaskService/DeleteTask", request, pb.DeleteTaskResponse)

    @_keywords.checked
    async def explain(self, id: str) -> Explanation:
        """Say why an enqueued task is in its state: why it waits, for example."""
        call, request = self._transport().call, pb.ExplainTaskRequest(task_id=id)
        response = await call("TaskService/ExplainTask", request, pb.ExplainTaskResponse)
        return _reports.explanation_of(response)

    @_keywords.checked
    def output(
        self,
        id: str,
        *,
        after: str = "",
        kinds: OutputKind | Iterable[OutputKind] = (),
        follow: bool = True,
    ) -> AsyncGenerator[OutputItem, None]:
        """Yield the data, log lines and progress of an enqueued task, from its first item on.

        The loop ends when the task has its outcome, also if it has failed: `wait` then returns the
        result or raises the error. After a broken connection it continues without a repeat.

        Args:
            after: The `position` of the last item that you have.
            kinds: Only items of these kinds. Default: all.
            follow: False ends the loop after the items that exist.

        Raises:
            NoVerdict: With reason TASK_NOT_FOUND, for example.
        """
        return items_of(self._output_pages(id, after, kinds, follow))

    async def _output_pages(
        self, id: str, after: str, kinds: Iterable[str], follow: bool
    ) -> Pages[OutputItem]:
        request = _output_items.request_for(id, after, kinds, follow)
        async with contextlib.aclosing(_output_items.read(self._transport(), request)) as output:
            async for page in output:
                yield page

    @_keywords.checked
    def watch(
        self, ids: str | Iterable[str] = ALL_TASKS, *, after: int = 0
    ) -> AsyncGenerator[Change, None]:
        """Yield the changes of enqueued tasks as they happen.

        After a broken connection or a restart of the balancer it misses no outcome, but may yield
        a state twice. A task that changes faster than the loop runs comes in its latest state.

        Args:
            ids: Up to 1,000 tasks. Their current states come first, and the loop ends when all
                have their outcomes. Default: all tasks, from the first step of the loop on.
            after: Without `ids`: the `seq` of the last change that you have handled.

        Raises:
            ValueError: `ids` is None, so that a missing ID never shows the tasks of others.
        """
        return items_of(self._watch_pages(ids, after))

    async def _watch_pages(self, ids: str | Iterable[str], after: int) -> Pages[Change]:
        if ids is None:
            raise ValueError("invalid ids None: give an ID, or call watch() to watch all tasks")
        watches_all = ids is ALL_TASKS
        open_ids = dict.fromkeys([ids] if isinstance(ids, str) else ids)
        if not watches_all and not open_ids:
            return
        request = pb.WatchTasksRequest(task_ids=open_ids, all=watches_all, after_seq=after)
        stream = self._transport().stream("TaskService/WatchTasks", request, pb.WatchTasksResponse)
        async with contextlib.aclosing(stream):
            async for responses in stream:
                request.after_seq = responses[-1].seq
                changes = []
                for response in responses:
                    task = response.task
                    # A new stream repeats the outcomes.
                    is_wanted = watches_all or task.task_id in open_ids
                    if response.HasField("task") and is_wanted:
                        changes.append(Change(response.seq, info_of(task)))
                        if changes[-1].task.done or not task.state:
                            open_ids.pop(task.task_id, None)
                if changes:
                    yield changes
                if not watches_all and not open_ids:
                    return

    def list(
        self,
        *,
        order: Order = "id",
        limit: int | None = None,
        previews: bool = False,
        **filter: Unpack[TaskFilter],
    ) -> AsyncGenerator[TaskInfo, None]:
        """Yield enqueued tasks, without their metadata and attempts.

        Args:
            order: By "id", by the time at which they were "enqueued", or by that at which they
                "finished", which leaves out the others. The highest comes first.
            limit: At most so many. Default: all.
            previews: Include the beginning of each payload.
            **filter: state, function, key, owner, worker_id, reason, error_type, error_message,
                id_prefix, enqueued_from, enqueued_before, changed_before, counted_at, metadata,
                waiting, parent_id, no_parent, manual; see `TaskFilter`.
        """
        return items_of(self._list_pages(order, limit, previews, filter))

    async def _list_pages(
        self, order: Order, limit: int | None, previews: bool, filter: TaskFilter
    ) -> Pages[TaskInfo]:
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise ValueError(f"invalid limit {quote(limit)}: give a whole number from 0, or None")
        request, count = _filters.list_request(filter, order, min(limit or _PAGE, _PAGE)), 0
        if limit == 0:
            return
        method, request.previews = "TaskService/ListTasks", previews
        async for page in pages(self._transport, method, request, pb.ListTasksResponse):
            tasks = page.tasks[: None if limit is None else limit - count]
            yield [info_of(task) for task in tasks]
            count += len(tasks)
            if count == limit:
                return

    async def cancel_tasks(
        self, *, dry_run: bool = False, **filter: Unpack[TaskFilter]
    ) -> BulkResult:
        """Cancel all tasks that match and have no outcome. After an error, repeat the call.

        Args:
            dry_run: Only count them. See `BulkResult.counted_at`.
            **filter: As in `list`; at least one condition, and none that is None.
        """
        conditions = _filters.to_change(filter, "dry_run")
        request = pb.CancelTasksRequest(filter=conditions, dry_run=dry_run)
        return await self._bulk("CancelTasks", request, pb.CancelTasksResponse)

    async def retry_tasks(
        self,
        *,
        dry_run: bool = False,
        include_dependents: bool = False,
        **filter: Unpack[TaskFilter],
    ) -> BulkResult:
        """Queue all failed, cancelled and expired tasks that match again; see `cancel_tasks`.

        Args:
            dry_run: Only count them.
            include_dependents: As in `retry`.
        """
        request = pb.RetryTasksRequest(
            filter=_filters.to_change(filter, "dry_run", "include_dependents"),
            dry_run=dry_run,
            include_dependents=include_dependents,
        )
        return await self._bulk("RetryTasks", request, pb.RetryTasksResponse)

    async def reschedule_tasks(
        self,
        *,
        delay: Duration | None = None,
        run_at: datetime | None = None,
        time_to_live: Duration | None = None,
        retries_only: bool = False,
        dry_run: bool = False,
        **filter: Unpack[TaskFilter],
    ) -> BulkResult:
        """Give all scheduled tasks that match a new time; see `reschedule` and `cancel_tasks`.

        Args:
            delay: The time from now to the new time. 0 runs them now.
            retries_only: Only those of which an attempt has failed or was lost, no delayed ones.
            run_at, time_to_live: As in `reschedule`.
            dry_run: Only count them.
        """
        own = "delay", "run_at", "time_to_live", "retries_only", "dry_run"
        request = pb.RescheduleTasksRequest(
            filter=_filters.to_change(filter, *own),
            retries_only=retries_only,
            dry_run=dry_run,
            **_options.new_time(delay, run_at, time_to_live),
        )
        return await self._bulk("RescheduleTasks", request, pb.RescheduleTasksResponse)

    async def delete_tasks(
        self, *, dry_run: bool = False, **filter: Unpack[TaskFilter]
    ) -> BulkResult:
        """Delete all tasks that match and have their outcome; see `cancel_tasks`.

        Args:
            dry_run: Only count them.
        """
        conditions = _filters.to_change(filter, "dry_run")
        request = pb.DeleteTasksRequest(filter=conditions, dry_run=dry_run)
        result = await self._bulk("DeleteTasks", request, pb.DeleteTasksResponse)
        if not dry_run and not any(dataclasses.astuple(result)):
            search = _filters.list_request(filter, "id", 1)
            listing = pages(self._transport, "TaskService/ListTasks", search, pb.ListTasksResponse)
            await _mistakes.check_empty_delete(conditions, listing)
        return result

    async def failure_reasons(self, **filter: Unpack[TaskFilter]) -> FailureReasons:
        """Count the FAILED tasks that match by function and reason. The filter is as in `list`."""
        request = pb.ListFailureReasonsRequest(filter=_filters.message(filter))
        method, response = "TaskService/ListFailureReasons", pb.ListFailureReasonsResponse
        found = [page async for page in pages(self._transport, method, request, response)]
        return _reports.failure_reasons_of(found)

    async def _bulk(self, call: str, request: Any, response: type[Any]) -> BulkResult:
        matched = changed = ordered = needed = retried = left = first = refused = spared = 0
        counted_at: datetime | None = None
        async for page in pages(self._transport, f"TaskService/{call}", request, response):
            counted_at = counted_at or time_of(page.counted_at)
            matched, changed = matched + page.matched, changed + page.changed
            ordered += getattr(page, "ordered", 0)
            needed += getattr(page, "needed", 0)
            refused += getattr(page, "refused", 0)
            spared += getattr(page, "clean_ups", 0)
            if isinstance(page, pb.RetryTasksResponse):
                retried, left = retried + page.dependents.retried, left + page.dependents.left
                first += page.dependencies
        return BulkResult(
            matched, changed, ordered, needed, retried, left, first, refused, spared, counted_at
        )
