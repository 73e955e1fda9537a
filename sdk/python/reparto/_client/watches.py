"""Shares streams of WatchTasks among the callers that wait for tasks."""

from __future__ import annotations

import asyncio
import itertools
import logging
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

import grpc

from .._errors import NoVerdict
from .._threads import post, resolve
from .._time import backoff
from .._transport import status as _status
from .._transport import store_refusals as _store_refusals
from .._transport.channels import patiences
from .._transport.unary import Unary, is_temporary
from ..v1 import task_pb2 as pb

log = logging.getLogger("reparto")

_PATH = "/reparto.v1.TaskService/WatchTasks"
_IDS = 1000  # in one watch
_WATCHES = 16
_GATHER = 0.02  # seconds for which new IDs are collected
_TURN = 1.0  # seconds for which a watch stays open while other IDs have none
_SILENCE = 45.0  # the balancer sends something every 15 s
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
    heard_at: float = 0.0  # 0 until its current stream has a response; the reader sets it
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
            if not (passes or watch.heard_at and error.reason == "TOKEN_EXPIRED"):
                break
            if watch.heard_at:
                limits, since = patiences(), time.monotonic()
            wait = self._unary.next_wait(waits, error)
            self._unary.log_retry("TaskService/WatchTasks", error, since, wait)
            await asyncio.sleep(wait)
            await self._unary.channels.move()
        log.info("TaskService/WatchTasks: %s; polling instead", error)
        for task_id in list(watch.ids):
            self._release(task_id, None)

    async def _follow(self, watch: _Watch, patience: float) -> NoVerdict:
        """Run one stream, and return why it has ended."""
        channels, watch.heard_at = self._unary.channels, 0.0
        await self._unary.check_release()
        request = pb.WatchTasksRequest(task_ids=watch.ids).SerializeToString()
        ended: asyncio.Future[grpc.RpcError | None] = self._loop.create_future()
        with channels.use() as channel:
            call = channel.unary_stream(_PATH)(request, metadata=channels.endpoint.headers())
            try:
                args = watch, call, ended
                threading.Thread(None, self._read, "reparto-watch", args, daemon=True).start()
                await asyncio.wait([ended], timeout=patience)
                if not ended.done() and not watch.heard_at:
                    await channels.check()
                while not ended.done():
                    left = watch.heard_at + _SILENCE - time.monotonic()
                    if not watch.heard_at or left <= 0:
                        return _status.broken("the balancer does not answer")
                    await asyncio.wait([ended], timeout=left)
            finally:
                call.cancel()
                if watch.heard_at:
                    channels.worked.add(_PATH)
        if rpc := ended.result():
            return channels.error_of(rpc, _PATH)
        return _status.broken("the balancer ended the stream")

    def _read(self, watch: _Watch, call: Any, ended: asyncio.Future[Any]) -> None:
        error = None
        try:
            for frame in call:
                watch.heard_at = time.monotonic()
                task = pb.WatchTasksResponse.FromString(frame).task
                if task.task_id and (task.state in _FINAL or not task.state):
                    post(self._loop, self._report, watch, task)
        except grpc.RpcError as rpc:
            error = rpc
        finally:
            post(self._loop, resolve, ended, error)

    def _report(self, watch: _Watch, task: pb.Task) -> None:
        if task.task_id in watch.ids:  # a closed watch may report an outcome from before a retry
            self._release(task.task_id, task)
