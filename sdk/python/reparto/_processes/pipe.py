"""The messages between a worker and one of its processes: tuples that begin with their kind.

To the child: the setup, which is a dict; then `task`, `taken` for each `emit`, `saved` for each
`save`, `cancel`, `stopping` and `exit`.
To the parent: `ready` or `unfit`; then `emit`, `item`, `log`, `progress`, `save`, `call`, `answer`,
and `record`. An empty `save` asks whether a step may begin. `call` is the beginning or the end of a
handler's wait for a function of its own worker.

`taken` says how much room the task's output has left. Data that fits into that room is an `item`,
which has no reply.
"""

import asyncio
import contextlib
import marshal
import os
import select
import struct
import threading
from collections.abc import Callable
from typing import Any, cast

#: The child's descriptors: its end of the pipe, and the file for the stack of a crash.
PIPE_FD, CRASH_FD = 3, 4

_SIZE = struct.Struct("<Q")


def _encode(message: Any) -> bytes:
    data = marshal.dumps(message)
    return _SIZE.pack(len(data)) + data


class ParentEnd(asyncio.Protocol):
    """Calls `receive` with the fields of each message, and `closed` after the last."""

    def __init__(self, receive: Callable[..., None], closed: Callable[[], None]) -> None:
        self._receive, self._closed = receive, closed
        self._buffer = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, error: Exception | None) -> None:
        self._closed()

    def eof_received(self) -> None:
        self._transport.abort()  # closing would wait until the child has read everything

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= _SIZE.size:
            if len(buffer) < (end := _SIZE.size + _SIZE.unpack_from(buffer)[0]):
                return
            message = marshal.loads(buffer[_SIZE.size : end])
            del buffer[:end]
            self._receive(*message)

    def send(self, message: object) -> None:
        if not self._transport.is_closing():
            self._transport.write(_encode(message))


class ChildEnd:
    """Blocks, so that what was sent arrives even if the process crashes next."""

    def __init__(self) -> None:
        # Not a socket object, since a default timeout applies to those, also to the parent's.
        os.set_blocking(PIPE_FD, True)
        os.set_inheritable(PIPE_FD, False)
        self._lock = threading.RLock()  # a finalizer may log under it
        self._pid = os.getpid()

    def receive(self) -> Any:
        """Return None once the parent has gone. Only one thread may call it."""
        with contextlib.suppress(OSError, EOFError, struct.error):
            (size,) = _SIZE.unpack(_read(_SIZE.size))
            return marshal.loads(_read(size))
        return None

    def send(self, *message: object) -> bool:
        """Any thread may call it. It sends nothing from a process that a handler has forked."""
        if os.getpid() != self._pid:
            return False
        data = _encode(message)
        with self._lock, contextlib.suppress(OSError):
            rest = memoryview(data)
            while rest:
                rest = rest[os.write(PIPE_FD, rest) :]
        return True


def _read(size: int) -> bytearray:
    data = bytearray()
    while len(data) < size:
        select.select([PIPE_FD], [], [])  # under gevent, this lets the other greenlets run
        if not (part := os.read(PIPE_FD, min(size - len(data), 1 << 20))):
            raise EOFError
        data += part
    return data
