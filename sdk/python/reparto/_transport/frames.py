"""Reads the frames of one call that streams, for an event loop.

On a channel of grpc.aio, an asyncio task reads them. On any other, each call has a thread, since
grpcio's public API can only block until a frame has come. The channel option
SingleThreadedUnaryStream would halve that cost, but leaks 20 kB for each call that is cancelled.
"""

import abc
import asyncio
import contextlib
import threading
from collections.abc import AsyncGenerator, Iterator
from typing import Any

import grpc

from .._threads import Mailbox, resolve
from . import aio as _aio
from . import status as _status
from .channels import Channels

SILENCE = 45.0  # the balancer sends something every 15 s
# The bytes that are read before the consumer has asked for them. More would hide a slow
# consumer's progress from the balancer, which ends a stream that makes none.
_READ_AHEAD = 16 << 10


async def frames(
    channels: Channels, path: str, request: bytes, silences: Iterator[float]
) -> AsyncGenerator[list[bytes], None]:
    """Make a call, and yield all frames that have come since the last time; at least one.

    `silences` has how long to wait each time.
    """
    with channels.use() as channel:
        headers = channels.endpoint.headers()
        reader: _Reader
        if isinstance(channel, _aio.Channel):
            reader = _TaskReader(channel.stream(path, request, headers))
        else:
            call = channel.unary_stream(path)(request, metadata=headers)
            reader = _ThreadReader(call, channels.mailbox)
        try:
            reader.start()
            while True:
                await reader.wait(next(silences))
                if not reader.has_news():
                    await channels.check()
                if not reader.has_news():
                    raise _status.broken("the balancer does not answer")
                if not (arrived := reader.take()):
                    break
                channels.worked.add(path)
                yield arrived
            if isinstance(reader.error, grpc.RpcError):
                raise channels.error_of(reader.error, path)
            if reader.error:
                raise reader.error
        finally:
            reader.close()


class _Reader(abc.ABC):
    """Reads a call's frames ahead of their consumer, up to `_READ_AHEAD`."""

    def __init__(self, call: Any) -> None:
        #: Why the call has failed. It is set before the end is reported.
        self.error: Exception | None = None
        self._call = call
        self._frames: list[bytes] = []
        self._size = 0  # of `_frames`
        self._has_ended = False
        self._arrival: asyncio.Future[None] | None = None  # what `wait` waits for

    @abc.abstractmethod
    def start(self) -> None:
        """Begin to read."""

    @abc.abstractmethod
    def take(self) -> list[bytes]:
        """Return the frames that have come, which makes room for more."""

    @abc.abstractmethod
    def close(self) -> None:
        """Cancel the call, and stop reading."""

    def has_news(self) -> bool:
        """Report whether frames have come, or the call has ended."""
        return bool(self._frames) or self._has_ended

    async def wait(self, seconds: float) -> None:
        """Return when there is news, or the time is over."""
        if self.has_news():
            await asyncio.sleep(0)  # a fast stream must not keep the loop from its other tasks
            return
        loop = asyncio.get_running_loop()
        self._arrival = loop.create_future()
        timer = loop.call_later(seconds, resolve, self._arrival, None)
        try:
            await self._arrival
        finally:
            timer.cancel()

    def _wake(self) -> None:
        if self._arrival and self.has_news():  # the loop may have taken the frames already
            resolve(self._arrival, None)


class _TaskReader(_Reader):
    """Reads a call of grpc.aio in an asyncio task. `aio.Channel` says why it drops the call."""

    def __init__(self, call: Any) -> None:
        super().__init__(call)
        self._has_room = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(self._end)

    def take(self) -> list[bytes]:
        taken, self._frames, self._size = self._frames, [], 0
        self._has_room.set()
        return taken

    def close(self) -> None:
        _aio.cancel(self._call)
        if self._task:
            _aio.cancel(self._task)
        self._call = self._task = None

    async def _run(self) -> None:
        try:
            # Unlike the iterator, `read` drops the frames that are left when the status has come.
            async with contextlib.aclosing(aiter(self._call)) as arriving:
                async for frame in arriving:
                    self._frames.append(frame)
                    self._size += len(frame)
                    self._wake()
                    if self._size >= _READ_AHEAD:
                        self._has_room.clear()
                        await self._has_room.wait()
        except Exception as error:
            # If the task is cancelled after the status OK, grpcio 1.51 raises UnboundLocalError.
            self.error = error.with_traceback(None)

    def _end(self, task: asyncio.Task[None]) -> None:
        self._has_ended = True
        self._wake()


class _ThreadReader(_Reader):
    """Only the call's thread calls `_run` and `_add`, and only the loop calls the other methods."""

    def __init__(self, call: Any, mailbox: Mailbox) -> None:
        super().__init__(call)
        self._mailbox = mailbox
        self._lock = threading.Lock()  # guards `_frames`, `_size` and `_has_ended`
        self._has_room = threading.Condition(self._lock)

    def start(self) -> None:
        threading.Thread(None, self._run, "reparto-stream", daemon=True).start()

    def has_news(self) -> bool:
        with self._lock:
            return super().has_news()

    def take(self) -> list[bytes]:
        with self._lock:
            if self._size >= _READ_AHEAD:
                self._has_room.notify()
            taken, self._frames, self._size = self._frames, [], 0
        return taken

    def close(self) -> None:
        self._call.cancel()
        with self._lock:
            self._has_ended = True
            self._has_room.notify()

    def _run(self) -> None:
        try:
            for frame in self._call:
                self._add(frame)
        except grpc.RpcError as error:
            self.error = error
        with self._lock:
            self._has_ended = True
        self._mailbox.post(self._wake)

    def _add(self, frame: bytes) -> None:
        with self._lock:
            is_first = not self._frames
            self._frames.append(frame)
            self._size += len(frame)
            is_full = self._size >= _READ_AHEAD
        if is_first:
            self._mailbox.post(self._wake)
        if is_full:
            with self._has_room:
                self._has_room.wait_for(lambda: self._size < _READ_AHEAD or self._has_ended)
