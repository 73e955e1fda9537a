"""Shares streams of WatchTasks among the callers that wait for tasks."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import time
from collections.abc import Iterable
from dataclasses import dataclass, field

from .._errors import NoVerdict
from .._threads import resolve
from .._time import backoff
from .._transport import status as _status
from .._transport import store_refusals as _store_refusals
from .._transport.channels import patiences
from .._transport.frames import SILENCE, frames
from .._transport.unary import Unary, is_temporary
from ..v1 import task_pb2 as pb

log = logging.getLogger("reparto")

_PATH = "/reparto.v1.TaskService/WatchTasks"
_IDS = 1000  # in one watch
_WATCHES = 16
_GATHER = 0.02  # seconds for which new IDs are collected
_TURN = 1.0  # seconds for which a watch stays open while other IDs have none
_FINAL = (
    pb.TASK_STATE_SUCCEEDED,
    pb.TASK_STATE_FAILED,
    pb.TASK_STATE_CANCELLED,
    pb.TASK_STATE_EXPIRED,
)


@dataclass(eq=False)
class _Watch:
    ids: set[str]
    opened_at: float = field(default_factory=time.monotonic)
    has_response: bool = False  # on its current stream
    task: asyncio.Task[None] = field(init=False)


class Watches:
    """A stream's IDs are fixed, so new IDs get a new watch. That takes over those watches that
    are no larger. So there are few streams, and each ID is sent only log n times.
    """

    def __init__(self, unary: Unary) -> None:
        self._unary = unary
        self._loop = asyncio.get_running_loop()
        self._waiters: dict[str, set[asyncio.Future[pb.Task | None]]] = {}
        self._line: dict[str, None] = {}  # the IDs without a watch, in order
        self._watch_of: dict[str, _Watch] = {}
        self._open: list[_Watch] = []  # oldest first
        self._tasks: set[asyncio.Task[None]] = set()  # also those of closed watches
        self._timer: asyncio.TimerHandle | None = None
        unary.channels.on_hang = self._reopen

    async def finished(self, task_id: str) -> pb.Task | None:
        """Return a task once it has its outcome, or without a state if it does not exist.

        Return None if the balancer refuses the watch.
        """
        if self._unary.channels.closed:
            raise _status.closed()
        if task_id not in self._waiters:
            self._waiters[task_id] = set()
            self._queue([task_id])
        waiters, future = self._waiters[task_id], self._loop.create_future()
        waiters.add(future)
        try:
            task: pb.Task | None = await future
            return task
        finally:
            waiters.discard(future)
            if not waiters and self._waiters.get(task_id) is waiters:
                self._release(task_id, None)

    async def close(self, error: NoVerdict) -> None:
        for task_id, waiters in list(self._waiters.items()):
            for future in waiters:
                if not future.done():
                    future.set_exception(_status.for_task(error, task_id))
            self._release(task_id, None)
        if self._timer:
            self._timer.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _release(self, task_id: str, task: pb.Task | None) -> None:
        for future in self._waiters.pop(task_id, ()):
            resolve(future, task)
        self._line.pop(task_id, None)
        if watch := self._watch_of.pop(task_id, None):
            watch.ids.remove(task_id)
            if not watch.ids:
                self._close(watch)

    def _queue(self, ids: Iterable[str]) -> None:
        self._line.update(dict.fromkeys(ids))
        if self._line and not self._timer:
            self._timer = self._loop.call_later(_GATHER, self._assign)

    def _assign(self) -> None:
        """Open watches for the IDs in the line, as far as the limit allows."""
        while self._line:
            ids = set(itertools.islice(self._line, _IDS))
            for watch in sorted(self._open, key=lambda each: len(each.ids)):
                worthwhile = len(watch.ids) <= len(ids) or len(self._open) >= _WATCHES
                if worthwhile and len(ids) + len(watch.ids) <= _IDS:
                    ids |= self._close(watch)
            if len(self._open) >= _WATCHES:
                if time.monotonic() - self._open[0].opened_at < _TURN:
                    break
                self._queue(self._close(self._open[0]))
            self._start(_Watch(ids))
        self._timer = None
        self._queue(())

    def _start(self, watch: _Watch) -> None:
        for task_id in watch.ids:
            self._line.pop(task_id, None)
            self._watch_of[task_id] = watch
        self._open.append(watch)
        watch.task = self._loop.create_task(self._run(watch))
        self._tasks.add(watch.task)
        watch.task.add_done_callback(self._tasks.discard)

    def _close(self, watch: _Watch) -> set[str]:
        """End a watch, and return its IDs."""
        self._open.remove(watch)
        watch.task.cancel()
        ids, watch.ids = watch.ids, set()
        for task_id in ids:
            del self._watch_of[task_id]
        return ids

    def _reopen(self) -> None:
        for watch in self._open[:]:
            self._queue(self._close(watch))

    async def _run(self, watch: _Watch) -> None:
        """Open a stream after another for a watch, until it is closed."""
        waits, limits, since = backoff(2), patiences(), time.monotonic()
        while True:
            try:
                error = await self._follow(watch, next(limits))
            except NoVerdict as problem:
                error = problem
            passes = is_temporary(error) or error.reason == _store_refusals.REASON
            if not (passes or watch.has_response and error.reason == "TOKEN_EXPIRED"):
                break
            if watch.has_response:
                limits, since = patiences(), time.monotonic()
            wait = self._unary.next_wait(waits, error)
            self._unary.log_retry("TaskService/WatchTasks", error, since, wait)
            await asyncio.sleep(wait)
            await self._unary.channels.move()
        log.info("TaskService/WatchTasks: %s; polling instead", error)
        for task_id in list(watch.ids):
            self._release(task_id, None)

    async def _follow(self, watch: _Watch, patience: float) -> NoVerdict:
        """Run one stream, and return or raise why it has ended."""
        watch.has_response = False
        await self._unary.check_release()
        request = pb.WatchTasksRequest(task_ids=watch.ids).SerializeToString()
        silences = itertools.chain([patience], itertools.repeat(SILENCE))
        stream = frames(self._unary.channels, _PATH, request, silences)
        async with contextlib.aclosing(stream):
            async for arrived in stream:
                watch.has_response = True
                for frame in arrived:
                    self._report(watch, pb.WatchTasksResponse.FromString(frame).task)
        return _status.broken("the balancer ended the stream")

    def _report(self, watch: _Watch, task: pb.Task) -> None:
        has_ended = task.state in _FINAL or not task.state
        # A closed watch may report an outcome from before a retry.
        if has_ended and task.task_id in watch.ids:
            self._release(task.task_id, task)
