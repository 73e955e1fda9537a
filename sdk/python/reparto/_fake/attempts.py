"""Runs an attempt at a fake's task with the code of a real worker."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import time
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any, cast

from .. import _json_string, _unfit
from .._client.client import Client
from .._client.outgoing import ClientMiddleware
from .._client.sync import SyncClient
from .._client.transport import Transport
from .._steps.saves import Answer, answered
from .._worker import capture as _capture
from .._worker.answers import Answers, too_large
from .._worker.context import Context, current
from .._worker.executor import Executor, current_executor
from .._worker.exits import from_signal
from .._worker.failure import cancellation, failure_of, is_snooze
from .._worker.handler_clients import HandlerClients
from .._worker.output import warn_if_no_output
from .._worker.worker import Worker
from ..v1 import task_pb2 as pb
from ..v1 import worker_pb2
from . import saves
from .limits import backoff, default_limit, has_own_limit, moved_time_to_live
from .pipe import Pipe
from .replay import ReplayCheck
from .tasks import Record, Tasks, backoffs, wake

WORKER_ID = "fake"


class LentClients(HandlerClients):
    """The clients of a handler, which reach the fake."""

    def __init__(self, transport: Transport, middleware: Sequence[ClientMiddleware] = ()) -> None:
        super().__init__("localhost:9090", {"middleware": middleware})
        self._transport = transport

    def client(self) -> Client:
        (client := super().client())._stand_in = self._transport
        return client

    def sync(self) -> SyncClient:
        (client := super().sync())._client._stand_in = self._transport
        return client


class Attempt:
    """Begins at once, in an asyncio task of its own: a caller that leaves does not cancel it."""

    skips_pauses = True

    def __init__(self, tasks: Tasks, record: Record, worker: Worker, transport: Transport) -> None:
        self._tasks, self._record, self._settings = tasks, record, worker._settings
        self._handler = worker._handlers[record.task.function]
        self._clients = LentClients(transport, self._settings.client_options["middleware"])
        self._items = 0
        task = record.task
        self._entry = task.attempts.add(attempt=len(task.attempts) + 1, worker_id=WORKER_ID)
        self._entry.start_time.GetCurrentTime()
        task.attempt = self._entry.attempt
        task.start_time.CopyFrom(self._entry.start_time)
        if task.has_saves:
            record.continued.add(task.attempt)
        saves.add_to(assignment := _assignment(record), tasks, record)
        self._ctx = Context(assignment, time.monotonic(), self._report, self._clients, self)
        self._check: ReplayCheck | None = None
        if tasks.checks_replay:
            self._check = ReplayCheck(assignment, self._next_assignment, self._clients, self._call)
            self._ctx._observer = self._check
        task.state, record.ctx, record.delayed = pb.TASK_STATE_RUNNING, self._ctx, False
        task.ClearField("progress")
        tasks.changed(record)
        # As in a worker, the handler does not see the context variables of the caller.
        self._ctx._task = contextvars.Context().run(lambda: asyncio.create_task(self._run()))

    def contact(self, ctx: Context) -> Answer | None:
        return answered(None) if ctx._reason or self._record.ctx is not ctx else None

    def save(self, ctx: Context, save: worker_pb2.Save) -> Answer:
        with self._tasks.lock:
            if not ctx._may_send(save) or self._record.ctx is not ctx or self._record.done:
                return answered(None)
            saved = saves.apply(self._tasks, self._record, save)
        if self._check and not (save.poll or save.HasField("begin_again")):
            self._check.add_point()
        return answered(saved)

    def emit(self, ctx: Context, item: pb.OutputItem) -> Future[None] | None:
        warn_if_no_output(ctx)
        if self._record.pipe:
            return self._pass_on(self._record.pipe, item.data)
        lives = self._record.task.begun_again
        step = f"{item.step}~life/{lives + 1}" if item.step and lives else item.step
        self._append(data=item.data, step=step, begins=item.begins)
        return None

    def _pass_on(self, pipe: Pipe, data: bytes) -> Future[None] | None:
        with self._tasks.lock:
            if self._record.ctx is not self._ctx or self._record.done:
                return None
            wake(self._record.waiters)
            return pipe.add(data)

    def log(self, ctx: Context, line: str) -> None:
        self._append(log=line)

    def _report(self, report: worker_pb2.Progress) -> None:
        self._append(progress=pb.TaskProgress(percent=report.percent, message=report.message))

    def _append(self, **content: Any) -> None:
        with self._tasks.lock:
            if (record := self._record).ctx is self._ctx and not record.done:
                self._items += 1
                item = pb.OutputItem(attempt=self._ctx.attempt, number=self._items, **content)
                record.items.append(item)
                if item.HasField("progress"):
                    record.task.progress.CopyFrom(item.progress)
                wake(record.waiters)

    def _next_assignment(self) -> worker_pb2.AssignTask:
        with self._tasks.lock:
            saves.add_to(assignment := _assignment(self._record), self._tasks, self._record)
        assignment.attempt += 1
        return assignment

    async def _run(self) -> None:
        ctx, outcome = self._ctx, cast(bytes | pb.Failure, b"")
        current.set(ctx)
        try:
            outcome = await self._call_real()
            if ctx._reason:
                await self._settings.hooks.report_stop(ctx, None)
        except BaseException as error:
            outcome = failure_of(error, ctx, self._handler)
            if ctx._reason:
                await self._settings.hooks.report_stop(ctx, error)
            elif not (is_snooze(outcome) or ctx._will_resume()):
                await self._settings.hooks.report(ctx, error)
            if from_signal(error) and isinstance(error, KeyboardInterrupt):
                raise
        finally:
            ctx._task = None
            try:
                await self._check_replay(isinstance(outcome, bytes))
                await self._clients.close()
            finally:
                with self._tasks.lock:
                    self._conclude(outcome)

    async def _check_replay(self, succeeded: bool) -> None:
        ctx, record = self._ctx, self._record
        if not self._check or ctx._reason:
            return
        if problem := await self._check.problem(record.begun if succeeded else ()):
            message = f"check_replay: task {ctx.task_id} of {ctx.function}: {problem}"
            with self._tasks.lock:
                self._tasks.mismatch = self._tasks.mismatch or message
                failure = pb.Failure(reason="PANIC", message=message, error_type="AssertionError")
                if not record.done:
                    self._tasks.finish(record, pb.TASK_STATE_FAILED, failure)
        # After a failure, the handler may take another course.
        record.begun = [*record.begun, *self._check.begun] if ctx._suspension() else []

    async def _call_real(self) -> bytes:
        ctx = self._ctx
        await ctx._prepare()
        with contextlib.ExitStack() as stack:
            if self._settings.capture_logs:
                stack.enter_context(_capture.captured(self))
            loop, stop = asyncio.get_running_loop(), self._record.stop
            stack.callback(loop.call_later(ctx.time_remaining, stop, ctx._timeout_reason()).cancel)
            result = await self._call(ctx)
        return result

    async def _call(self, ctx: Context) -> bytes:
        limits = Answers()
        limits.max_result = most = self._tasks.max_payload
        executor = Executor(self._settings, {ctx.function: self._handler}, limits)
        current_executor.set(executor)
        with contextlib.closing(executor):
            ctx._interruptible = True
            ctx.raise_if_cancelled()
            result = await executor.run(self._handler, ctx)
        if len(result) > most:
            raise _unfit.sdk_fail(too_large(len(result), most), reason="RESULT_TOO_LARGE")
        return cast(bytes, result)

    def _conclude(self, outcome: bytes | pb.Failure) -> None:
        tasks, record, task = self._tasks, self._record, self._record.task
        record.ctx = None
        reason = self._ctx._reason
        is_final = self._ctx.last_attempt and not self._ctx._is_awaited()
        if reason == "DEADLINE" or reason == "ATTEMPT_TIMEOUT" and is_final:
            outcome = cancellation(reason)  # a balancer has ended the task before a late result
        self._entry.end_time.GetCurrentTime()
        if isinstance(outcome, pb.Failure):
            self._entry.failure.CopyFrom(outcome)
        if last := self._ctx._last_record():
            saves.end_journal(record, last)
        if record.done:
            tasks.changed(record)
        elif isinstance(outcome, bytes):
            task.result = bytes(outcome)
            task.result_json_string = type(outcome) is _json_string.JsonString
            tasks.finish(record, pb.TASK_STATE_SUCCEEDED)
        elif waits := self._ctx._suspension():
            self._entry.failure.reason = "SUSPENDED"
            for step, wait in list(backoffs(waits).items())[:1]:
                failure = self._entry.failure
                failure.step, failure.error_type = step, wait.error_type
                failure.message = wait.error_message
            tasks.suspend(record, waits)
        elif self._ctx._will_resume():  # it has begun again
            self._entry.failure.reason = "SUSPENDED"
            tasks.queue(record)
        elif self._ctx._reason in ("TASK_CANCELLED", "PARENT_FINISHED", "WORKER_STOPPING"):
            tasks.queue(record)  # it was retried meanwhile, or the fake is closed
        elif self._ctx._reason == "DEADLINE":
            tasks.finish(record, pb.TASK_STATE_EXPIRED, pb.Failure(reason="TASK_EXPIRED"))
        else:
            self._retry_or_fail(outcome)

    def _retry_or_fail(self, failure: pb.Failure) -> None:
        record, task = self._record, self._record.task
        if is_snooze(failure):
            failure.reason = self._entry.failure.reason = "SNOOZED"
        else:
            task.failed_attempts += 1
        pause = failure.retry_after_ms / 1000 or backoff(record.request, task.failed_attempts)
        record.skipped += pause
        may_move = not record.submitted and not has_own_limit(record.request)
        if may_move and pause >= default_limit(record.request):
            record.time_to_live = moved_time_to_live(record.skipped)
        if not failure.retry:
            task.no_retry = pb.NO_RETRY_NOT_REQUESTED
        elif task.failed_attempts >= task.max_attempts or record.pipe and record.pipe.has_begun:
            task.no_retry = pb.NO_RETRY_ATTEMPTS_USED
        elif record.skipped >= record.time_to_live:
            task.no_retry = pb.NO_RETRY_TIME_TO_LIVE
        else:
            record.delayed = failure.reason == "SNOOZED"
            self._tasks.queue(record)
            return
        self._tasks.finish(record, pb.TASK_STATE_FAILED, failure)


def _assignment(record: Record) -> worker_pb2.AssignTask:
    task, request = record.task, record.request
    is_piped = request.after.pipe and not task.begun_again
    assignment = worker_pb2.AssignTask(
        task_id=task.task_id,
        function=task.function,
        payload=record.dependencies[0].task.result if is_piped else record.payload,
        attempt=len(task.attempts),
        last_attempt=task.failed_attempts + 1 >= task.max_attempts,
        counted_attempt=task.failed_attempts + 1,
        enqueue_time_us=0 if record.submitted else task.enqueue_time.ToMicroseconds(),
        metadata=dict(task.metadata),
        key=task.key,
        priority=task.priority,
        time_remaining_ms=round(1000 * (record.time_to_live - record.skipped)),
        attempt_remaining_ms=request.attempt_timeout.ToMilliseconds(),
        takes_output=not record.submitted or record.pipe is not None,
    )
    if is_piped:
        assignment.metadata.update(_json_string.entries_of_result(record.dependencies[0].task))
    for dependency in () if request.after.pipe else record.dependencies:
        done = dependency.task
        result = b"" if request.after.omit_results else done.result
        added = assignment.inputs.add(
            task_id=done.task_id, state=done.state, result=result, failure=done.failure
        )
        added.result_json_string = bool(result) and done.result_json_string
    return assignment
