"""The assignments of a worker, from their arrival to their answer."""

import asyncio
import contextlib
import contextvars
import logging
import sys
import time
from collections import OrderedDict
from typing import ClassVar, Iterable, Iterator, Mapping, Sequence

from .. import _call_waits, _unfit
from .._errors import ProcessDied
from .._processes.pool import Processes
from .._raised import is_a
from .._threads import Threads, resolve
from .._transport.standing import Standing
from .._transport.wire import result_frame
from ..v1 import worker_pb2 as pb
from . import answers as _answers
from . import failure_log
from . import capture as _capture
from . import exits as _exits
from .context import Context, current, needs_revision
from .executor import Executor, current_executor
from .exits import from_signal
from .failure import STOPPING, cancellation, failure_of, is_snooze, log_error
from .failure_log import FAILED
from .handler import Handler
from .handler_clients import HandlerClients
from .handover import Handover
from .hooks import Hooks
from .isolation import reuse_check
from .output import Outputs
from .own_calls import OwnCalls
from .programs import Stopping
from .settings import Settings
from .stops import StopReports

log = logging.getLogger("reparto")

_OUTLIVING = 5.0  # seconds after its cancellation from which a handler is logged


class Pool:
    """Runs assignments, `slots` at a time. It outlives sessions.

    An asyncio task costs more than all other work for an assignment. So those that get a slot in
    the same turn of the loop form a batch, and one asyncio task calls their handlers in order.
    Once a handler suspends or changes that task, the rest of the batch get one each. A task with a
    plain handler leaves its batch for a thread, and joins another when the handler has returned.
    """

    serving: ClassVar[set["Pool"]] = set()  # those of the process that are installed

    def __init__(
        self,
        settings: Settings,
        handlers: Mapping[str, Handler],
        outputs: Outputs | None = None,
        threads: Threads | None = None,
    ) -> None:
        """A child process brings its own `outputs`, and the `threads` for plain handlers."""
        self.handlers = handlers
        self.answers = _answers.Answers()
        self._settings = settings
        self._executor = Executor(settings, handlers, self.answers, threads)
        self._handover = Handover(settings, handlers, self._executor, self._join_batch)
        self.processes = Processes(settings, handlers, self.answers) if settings.limits else None
        self._clients = HandlerClients(settings.client_address, settings.client_options)
        self._loop = asyncio.get_running_loop()
        # Each handler begins with a copy of these, not with those of the handler before it.
        self._variables = contextvars.copy_context()
        self._variables.run(current_executor.set, self._executor)
        self.own_calls = OwnCalls(handlers, settings.slots)
        self._variables.run(_call_waits.observer.set, self.own_calls.begin)
        self._waiting: OrderedDict[int, Context] = OrderedDict()
        self._running: dict[int, Context] = {}  # those with a slot
        self._batch: list[Context] = []  # those of them that begin in the next turn of the loop
        self._idle: asyncio.Future[None] | None = None  # for `close`
        self.outputs = outputs or Outputs(self._running, self.answers)
        self._cancelled: dict[Context, float] = {}  # when; only those that may still run
        self._outliving: set[Context] = set()  # those of them that have been logged
        self._giving_back = False
        self._stopping = Stopping()
        # A child process may be killed within a hook, so its parent reports its stops.
        hooks = settings.hooks if outputs is None else Hooks()
        self._stops = StopReports(hooks, self._variables.copy(), kills=bool(self.processes))

    @property
    def unfinished(self) -> int:
        return len(self._waiting) + len(self._running)

    def unfinished_functions(self) -> list[str]:
        """Return the functions of the tasks that wait or run, in ascending order."""
        contexts = [*self._waiting.values(), *self._running.values()]
        return sorted({ctx._assignment.function for ctx in contexts})

    @property
    def held(self) -> int:
        """The number of assignments without an acknowledged answer."""
        return self.unfinished + len(self.answers)

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Catch the exits of handlers during the block, and their log records if that is wanted."""
        with contextlib.ExitStack() as stack:
            self.serving.add(self)
            stack.callback(self.serving.discard, self)
            stack.enter_context(_exits.caught(self._catch_exit))
            if self._settings.capture_logs:
                stack.enter_context(_capture.captured(self.outputs))
            yield

    def add(
        self,
        tasks: Sequence[pb.AssignTask],
        received: float | None = None,
        standing: Standing | None = None,
    ) -> None:
        """Accept the tasks of a frame. Raise ValueError if they violate the protocol."""
        # After a break, the balancer may not know all the tasks that are here.
        if self.unfinished + len(tasks) > 2 * self._settings.capacity:
            raise ValueError("it assigned far more tasks than this worker accepts")
        self._admit(tasks, received or time.monotonic(), standing)
        if self._giving_back:
            self.give_back()

    def cancel(self, token: int, reason: str) -> None:
        if waiting := self._waiting.pop(token, None):
            self.answers.add(token, _answers.encode(waiting._assignment, cancellation(reason)))
        elif (ctx := self._running.get(token)) and not ctx._reason:
            ctx._cancel(reason)  # only once, so that the handler can clean up
            self._cancelled[ctx] = time.monotonic()
            self._stops.note_stop(ctx)
            self.outputs.cancel(token)
            if reason == "ATTEMPT_TIMEOUT" and ctx in self._executor.storing:
                return  # the work is done, and its late result counts
            if ctx._task:
                ctx._interrupt()
            elif ctx._interruptible:
                self._handover.withdraw(ctx)
        elif ctx and reason != "ATTEMPT_TIMEOUT":  # it may wait for the save of a late step
            ctx._exclusive = False
            self.outputs.cancel(token)

    def cancel_soon(self, token: int, reason: str) -> None:
        """Like `cancel`, but any thread may call it."""
        self._loop.call_soon_threadsafe(self.cancel, token, reason)

    def runs(self, worker_id: str, token: int) -> bool:
        """Whether an assignment is here without an answer. Any thread may call it."""
        unfinished = token in self._waiting or token in self._running
        return unfinished and worker_id == self._settings.id and not self._loop.is_closed()

    def running(self, token: int) -> Context | None:
        """Return the context of an assignment that has a slot."""
        return self._running.get(token)

    def cancel_overdue(self) -> None:
        """Cancel handlers whose time is up. A periodic scan is cheaper than a timer for each."""
        for token, ctx in self._running.items():
            if not ctx.time_remaining:
                self.cancel(token, ctx._timeout_reason())

    def log_outliving(self) -> None:
        """Log once each handler that ignores its cancellation, and once more when it returns."""
        now, found = time.monotonic(), []
        for ctx, since in list(self._cancelled.items()):
            if self._running.get(ctx._assignment.token) is not ctx:
                del self._cancelled[ctx]
                if ctx in self._outliving:
                    self._outliving.remove(ctx)
                    message = "the handler of task %s (%s) returned %.0f s after its attempt ended"
                    log.info(message, ctx.task_id, ctx.function, now - since)
            elif now - since >= _OUTLIVING and ctx not in self._outliving:
                self._outliving.add(ctx)
                found.append(ctx)
        for ctx in found:
            log.warning(
                "the handler of task %s (%s) still runs %.0f s after its attempt ended (%s); "
                "such handlers hold %d of %d slots: make it stop when it is cancelled",
                *(ctx.task_id, ctx.function, now - self._cancelled[ctx], ctx._reason),
                *(len(self._outliving), self._settings.slots),
            )

    def log_deadlock(self) -> None:
        """Log it if all slots wait for this worker itself."""
        self.own_calls.check(self._running.values())

    def _catch_exit(self, ctx: Context, error: BaseException) -> bool:
        """Fail a task because code that its handler started has exited; see _exits.Catcher."""
        if ctx._sink is not self.outputs:
            return False
        fails = self._running.get(token := ctx._assignment.token) is ctx and not ctx._reason
        if fails:
            message = f"{FAILED}: code that it started has exited"
        else:
            message = "code that task %s of %s started has exited"
        log_error(error, message, ctx.task_id, ctx.function)
        if fails:
            ctx._exit = error
            self.cancel(token, "PANIC")
        return True

    def give_back(self) -> None:
        """Cancel all tasks, also those that arrive later, so that other workers get them."""
        self._giving_back = True
        for token in [*self._waiting, *self._running]:
            self.cancel(token, STOPPING)

    def give_back_unstarted(self) -> None:
        """Cancel the tasks whose handlers have not begun: their session has ended."""
        for token, ctx in [*self._waiting.items(), *self._running.items()]:
            if ctx._standing:
                self.cancel(token, STOPPING)

    def note_stop(self) -> None:
        """Record that the worker drains, perhaps for a signal that handlers' programs got too."""
        self._stopping.begin()
        if self.processes:
            self.processes.note_stop()

    async def close(self, timeout: float) -> None:
        """Cancel the remaining handlers, and wait for them for at most `timeout` seconds."""
        self.give_back()
        try:
            if self._running:
                self._idle = self._loop.create_future()
                await asyncio.wait([self._idle], timeout=timeout)
        finally:
            self._executor.close()
            if self.processes:
                await self.processes.close()
            await self._stops.close()
            await self._clients.close()

    def claims(self) -> Iterator[pb.RunningTask]:
        """Yield the unfinished assignments."""
        for ctx in [*self._running.values(), *self._waiting.values()]:
            task = ctx._assignment
            yield pb.RunningTask(task_id=task.task_id, attempt=task.attempt, token=task.token)

    def describe_current(self) -> str:
        """Name the code that the loop runs at this moment. Any thread may call it."""
        active = asyncio.current_task(self._loop)
        for ctx in self._running.copy().values():
            if active and ctx._task is active and (handler := self.handlers.get(ctx.function)):
                return f"the handler {handler.name} of {ctx.function} (task {ctx.task_id})"
        return "the code below"

    def _admit(self, tasks: Sequence[pb.AssignTask], now: float, standing: Standing | None) -> None:
        slots = self._settings.slots
        clients, outputs, report = self._clients, self.outputs, self.outputs.progress
        running, waiting, batch = self._running, self._waiting, self._batch
        for task in tasks[:]:
            token = task.token
            if token in running or token in waiting:
                raise ValueError(f"it assigned the token {token} twice")
            ctx = Context(task, now, report, clients, outputs)
            ctx._standing = standing
            if len(running) < slots:
                if not batch:
                    self._schedule_batch()
                running[token] = ctx
                batch.append(ctx)
            else:
                waiting[token] = ctx

    def _admit_next(self) -> None:
        token, ctx = self._waiting.popitem(last=False)
        if not ctx.time_remaining:
            ctx._cancel(ctx._timeout_reason())
        self._running[token] = ctx
        self._join_batch(ctx)

    def _join_batch(self, ctx: Context) -> None:
        if not self._batch:
            self._schedule_batch()
        self._batch.append(ctx)

    def _schedule_batch(self) -> None:
        """Queue three steps for the next turn of the loop. The iterator sees later additions."""
        batch = iter(self._batch)
        self._loop.call_soon(self._close_batch)
        # Not create_task: an eager task factory would run it before the batch is filled.
        self._variables.run(lambda: asyncio.Task(self._run(batch), loop=self._loop))
        self._loop.call_soon(self._split, batch, context=self._variables)

    def _close_batch(self) -> None:
        self._batch = []

    def _split(self, rest: Iterable[Context]) -> None:
        for ctx in rest:
            ctx._task = asyncio.Task(self._run((ctx,), ctx), loop=self._loop)

    async def _run(self, batch: Iterable[Context], only: Context | None = None) -> None:
        """Call handlers in order. `only` is set if this asyncio task was made for that one."""
        answers, with_output, direct = self.answers, self.outputs.tasks, self._executor.direct
        most = self._settings.max_payload or sys.maxsize
        handover = self._handover
        this = only._task if only else asyncio.current_task(self._loop)
        reusable = None if only else reuse_check(self._loop)
        for ctx in batch:
            task = ctx._assignment
            token = task.token
            current.set(ctx)
            ctx._task, ctx._interruptible = this, True
            handler = self.handlers.get(task.function)
            returned = unready = False
            if handler and task.takes_saves:
                ctx._encode_payload = handler.encode_payload
                ctx._policy, ctx._exclusive = handler.policy, handler.exclusive
                unready = bool(task.next_page) or needs_revision(task)
            if handler and not handler.is_async and not unready:
                if handover.begin(handler, ctx):
                    ctx._task = None
                    continue
                returned = ctx in handover.outcomes
            try:
                if ctx._reason and not returned:
                    ctx.raise_if_cancelled()
                if handler is None:
                    message = f"the worker does not offer {task.function}"
                    raise _unfit.sdk_fail(message, reason="UNKNOWN_FUNCTION")
                if unready:
                    await ctx._prepare()
                usual = handler.is_async and direct and not task.inputs
                if returned or usual and 0 < len(payload := task.payload) <= most:
                    # The usual case of Executor.run, without the cost of the others.
                    try:
                        if returned:
                            result = await handover.result(ctx)
                        else:
                            is_raw = handler.takes_bytes
                            value = payload if is_raw else handler.decode(payload, task)
                            if ctx._standing and not ctx._standing.sure():
                                await ctx._standing.wait()
                            ctx._standing = None
                            result = await handler.call(ctx, value)
                    except BaseException as error:
                        await ctx._finish(error)
                        raise
                    if ctx._run:
                        await ctx._finish(None)
                    if ctx._reason:
                        ctx._raise_if_void()
                    if type(result) is not bytes or handler.returns is not bytes:
                        result = handler.encode_for(task, result)
                    is_plain = type(result) is bytes and not ctx._run
                    if is_plain and not self._executor.uploads(len(result), ctx):
                        frame = result_frame(task.task_id, task.attempt, token, result)
                    else:
                        frame = _answers.frame_for(ctx, await self._executor.store(result, ctx))
                elif self.processes:
                    frame = await self.processes.run(handler, ctx)
                else:
                    frame = _answers.frame_for(ctx, await self._executor.run(handler, ctx))
                frame = self.outputs.finish(token, frame) if with_output else frame
                if len(frame) > answers.max_result:
                    self._log_excess(handler, ctx, frame)
                answers.add(token, frame)
                if ctx._reason:
                    self._stops.note_end(ctx, None)
            except BaseException as error:
                await self._fail(handler, ctx, error)
                if from_signal(error) or self._loop.is_closed():
                    raise
            finally:
                ctx._task = None
                del self._running[token]
                if self._waiting:
                    self._admit_next()
                elif self._idle and not self._running:
                    resolve(self._idle, None)
            if not reusable or not reusable():
                break

    def _log_excess(self, handler: Handler, ctx: Context, frame: bytes) -> None:
        _, failure = self.answers.fit(frame)
        if failure:
            failure_log.write(ctx, handler, failure.reason, failure.message, final=True)

    async def _fail(self, handler: Handler | None, ctx: Context, error: BaseException) -> None:
        ended = ctx._will_resume() or self._loop.is_closed()
        if not ctx._reason and not ended:
            with contextlib.suppress(asyncio.CancelledError):  # the context has the reason
                if await self._stopping.explains(error):
                    ctx._cancel(STOPPING)
        failure, token = failure_of(error, ctx, handler), ctx._assignment.token
        is_stopped = bool(ctx._reason) and not ctx._exit
        if is_stopped and not ended:
            self._stops.note_end(ctx, error)
        with self._stops.ignoring(ctx):
            if not (is_snooze(failure) or is_stopped or ended):
                await self._settings.hooks.report(ctx, ctx._exit or error)
            if self.processes and is_a(error, ProcessDied):
                ctx._interruptible = False
                await self._settings.hooks.report_lost(ctx, error)
        self.answers.add(token, self.outputs.finish(token, _answers.frame_for(ctx, failure)))
