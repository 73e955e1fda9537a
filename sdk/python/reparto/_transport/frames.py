"""Reads the frames of one call that streams, for an event loop.

grpcio's public API can only block until a frame has come, so each call has a thread. grpc.aio would
need none. But it hangs under gevent, and in grpcio 1.51 it logs errors if a process has two loops.
The channel option SingleThreadedUnaryStream would halve the cost, but leaks 20 kB for each call
that is cancelled.
"""

import asyncio
import threading
from collections.abc import AsyncGenerator, Iterator
from typing import Any

import grpc

from .._threads import Mailbox, resolve
from . import status as _status
from .channels import Channels

SILENCE = 45.0  # the balancer sends something every 15 s
# The bytes that a thread reads before its consumer has asked for them. More would hide a slow
# consumer's progress from the balancer, which ends a stream that makes none.
_READ_AHEAD = 16 << 10


async def frames(
    channels: Channels, path: str, request: bytes, silences: Iterator[float]
) -> AsyncGenerator[list[bytes], None]:
    """Make a call, and yield all frames that have come since the last time; at least one.

    `silences` has how long to wait each time.
    """
    with channels.use() as channel:
        call = channel.unary_stream(path)(request, metadata=channels.endpoint.headers())
        reader = _Reader(call, channels.mailbox)
        try:
            threading.Thread(None, reader.run, "reparto-stream", daemon=True).start()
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
            if reader.error:
                raise channels.error_of(reader.error, path)
        finally:
            reader.close()


class _Reader:
    """Only the call's thread calls `run`, and only the loop calls the other methods."""

    def __init__(self, call: Any, mailbox: Mailbox) -> None:
        #: Why the call has failed. It is set before the thread reports the end.
        self.error: grpc.RpcError | None = None
        self._call, self._mailbox = call, mailbox
        self._lock = threading.Lock()  # guards the next three
        self._frames: list[bytes] = []
        self._size = 0  # of `_frames`
        self._has_ended = False
        self._has_room = threading.Condition(self._lock)
        self._arrival: asyncio.Future[None] | None = None  # what `wait` waits for

    def run(self) -> None:
        try:
            for frame in self._call:
                self._add(frame)
        except grpc.RpcError as error:
            self.error = error
        with self._lock:
            self._has_ended = True
        self._mailbox.post(self._wake)

    def has_news(self) -> bool:
        """Report whether frames have come, or the call has ended."""
        with self._lock:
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

    def take(self) -> list[bytes]:
        with self._lock:
            if self._size >= _READ_AHEAD:
                self._has_room.notify()
            taken, self._frames, self._size = self._frames, [], 0
        return taken

    def close(self) -> None:
        """Cancel the call, which ends the thread."""
        self._call.cancel()
        with self._lock:
            self._has_ended = True
            self._has_room.notify()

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

    def _wake(self) -> None:
        if self._arrival and self.has_news():  # the loop may have taken the frames already
            resolve(self._arrival, None)
