"""The assignments of a worker, from their arrival to their answer."""

import asyncio
import contextvars
import time
from collections import OrderedDict
from typing import Iterator, Mapping, Sequence

from . import _answers
from ._context import Context, current
from ._errors import Fail
from ._executor import Executor
from ._handler import STOPPING, Handler, cancellation, failure_of
from ._settings import Settings
from ._wire import result_frame
from .v1 import worker_pb2 as pb


class Pool:
    """Runs each assignment as an asyncio task, `slots` at a time. It outlives sessions."""

    def __init__(self, settings: Settings, handlers: Mapping[str, Handler]) -> None:
        self.handlers = handlers
        self.answers = _answers.Answers()
        self._settings = settings
        self._executor = Executor(settings, handlers, self.answers)
        self._loop = asyncio.get_running_loop()
        # Each handler begins with a copy of these, not with those of the handler before it.
        self._variables = contextvars.copy_context()
        self._waiting: OrderedDict[int, Context] = OrderedDict()
        self._running: dict[int, tuple[Context, asyncio.Task[None]]] = {}
        self._progress: dict[int, pb.Progress] = {}  # written by the threads of handlers too
        self._giving_back = False

    @property
    def unfinished(self) -> int:
        return len(self._waiting) + len(self._running)

    @property
    def held(self) -> int:
        """The number of assignments without an acknowledged answer."""
        return self.unfinished + len(self.answers)

    def add(self, tasks: Sequence[pb.AssignTask]) -> None:
        """Accept the tasks of a frame. Raise ValueError if they violate the protocol."""
        # After a break, the balancer may not know all the tasks that are here.
        if self.unfinished + len(tasks) > 2 * self._settings.capacity:
            raise ValueError("it assigned far more tasks than this worker accepts")
        self._variables.run(self._admit, tasks)
        if self._giving_back:
            self.give_back()

    def cancel(self, token: int, reason: str) -> None:
        if waiting := self._waiting.pop(token, None):
            self.answers.add(token, _answers.encode(waiting._assignment, cancellation(reason)))
        elif token in self._running:
            ctx, task = self._running[token]
            if not ctx.cancelled:  # only once, so that the handler can clean up
                ctx._cancel(reason)
                if ctx._interruptible:
                    task.cancel(reason)

    def cancel_overdue(self) -> None:
        """Cancel handlers whose time is up. A periodic scan is cheaper than a timer for each."""
        for token, (ctx, _) in self._running.items():
            if not ctx.time_remaining:
                self.cancel(token, ctx._timeout_reason())

    def give_back(self) -> None:
        """Cancel all tasks, also those that arrive later, so that other workers get them."""
        self._giving_back = True
        for token in [*self._waiting, *self._running]:
            self.cancel(token, STOPPING)

    async def close(self, timeout: float) -> None:
        """Cancel the remaining handlers, and wait for them for at most `timeout` seconds."""
        self.give_back()
        try:
            if self._running:
                await asyncio.wait([task for _, task in self._running.values()], timeout=timeout)
        finally:
            self._executor.close()

    def claims(self) -> Iterator[pb.RunningTask]:
        """Yield the unfinished assignments."""
        for ctx in [*(ctx for ctx, _ in self._running.values()), *self._waiting.values()]:
            task = ctx._assignment
            yield pb.RunningTask(task_id=task.task_id, attempt=task.attempt, token=task.token)

    def take_progress(self) -> list[pb.Progress]:
        reports = [self._progress.pop(token) for token in self._progress.copy()]
        return [report for report in reports if report.token in self._running]

    def describe_current(self) -> str:
        """Name the code that the loop runs at this moment. Any thread may call it."""
        active = asyncio.current_task(self._loop)
        for ctx, task in self._running.copy().values():
            if task is active and (handler := self.handlers.get(ctx.function)):
                return f"the handler {handler.name} of {ctx.function} (task {ctx.task_id})"
        return "the code below"

    def _report(self, progress: pb.Progress) -> None:
        self._progress[progress.token] = progress

    def _admit(self, tasks: Sequence[pb.AssignTask]) -> None:
        now, report, slots = time.monotonic(), self._report, self._settings.slots
        running, waiting, loop = self._running, self._waiting, self._loop
        for task in tasks[:]:
            token, ctx = task.token, Context(task, now, report)
            if token in running or token in waiting:
                raise ValueError(f"it assigned the token {token} twice")
            if len(running) < slots:
                # Not create_task: an eager task factory would run it before it is listed.
                running[token] = ctx, asyncio.Task(self._run(token, ctx), loop=loop)
            else:
                waiting[token] = ctx

    def _start_next(self) -> None:
        token, ctx = self._waiting.popitem(last=False)
        if not ctx.time_remaining:
            ctx._cancel(ctx._timeout_reason())
        self._running[token] = ctx, asyncio.Task(self._run(token, ctx), loop=self._loop)

    async def _run(self, token: int, ctx: Context) -> None:
        task, answers = ctx._assignment, self.answers
        current.set(ctx)
        ctx._interruptible = True
        try:
            ctx.raise_if_cancelled()
            handler = self.handlers.get(task.function)
            if handler is None:
                raise Fail(f"the worker does not offer {task.function}", reason="UNKNOWN_FUNCTION")
            result: bytes | str
            if handler.is_async and not self._settings.tracing and (payload := task.payload):
                # The usual case of Executor.run, without the cost of the others.
                content = handler.encode(await handler.call(ctx, handler.decode(payload)))
                if isinstance(content, bytes) and not 0 < answers.min_blob <= len(content):
                    result = content
                else:
                    result = await self._executor.store(content, ctx)
            else:
                result = await self._executor.run(handler, ctx)
            if isinstance(result, bytes):
                answers.add(token, result_frame(task.task_id, task.attempt, token, result))
            else:
                answers.add(token, _answers.encode(task, None, ref=result))
        except BaseException as error:
            answers.add(token, _answers.encode(task, failure_of(error, ctx)))
            if isinstance(error, KeyboardInterrupt) or self._loop.is_closed():
                raise
        finally:
            del self._running[token]
            if self._waiting:
                self._variables.run(self._start_next)
