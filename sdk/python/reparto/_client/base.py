"""A client's settings, and its connection for the current event loop."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

from .. import _interception, _keywords
from .._time import ConnectTimeout, seconds
from .._tracing import Tracing
from .._transport import forks as _forks
from .._transport import status as _status
from . import environment as _environment
from . import outgoing as _outgoing
from .connection import Connection
from .environment import DEFAULT_ADDRESS
from .options import ClientOptions, TaskOptions
from .stream_reading import Reading
from .transport import Transport

if TYPE_CHECKING:
    from typing_extensions import Unpack


class _Base:
    #: Takes the place of the connection. A fake sets it on a client, or on the class for all.
    _stand_in: Transport | None = None

    def __init__(self, address: str = DEFAULT_ADDRESS, **options: Unpack[ClientOptions]) -> None:
        _keywords.check(options, ClientOptions.__annotations__, ("address",))
        self._destination = _environment.Destination(address, options)
        self._endpoint = self._destination.current().endpoint
        self._connect_timeout = seconds("connect_timeout", options.get("connect_timeout") or 0)
        provider = options.get("tracer_provider")
        self._tracing = Tracing(provider, "reparto/client") if provider else None
        self._middleware = _outgoing.checked(options.get("middleware"))
        self._connection: Connection | None = None
        self._abandon: Callable[[], object] = lambda: None
        self._closed = False
        self._readings: set[Reading] = set()  # the calls of `stream` that have begun and not ended

    async def close(self) -> None:
        """Disconnect, which cancels submitted tasks but not enqueued ones.

        Pending and later calls raise `NoVerdict` (CLIENT_CLOSED). Closing again does nothing.
        Another `async with` opens the client again. So does the end of a fake's interception, if
        the client was closed during that.
        """
        if not self._closed:
            _interception.undo_afterwards(self._reopen)
        self._leave_closed_loop()
        connection = self._connection and self._connect()
        self._connection, self._closed = None, True
        readings = list(self._readings)
        for reading in readings:
            reading.end(_status.closed())
        if connection:
            await connection.close()
        for reading in readings:
            await reading.wait_closed()

    def _reopen(self) -> None:
        self._closed = False

    def _transport(self) -> Transport:
        return self._stand_in if self._stand_in and not self._closed else self._connect()

    def _connect(self) -> Connection:
        connection = None if _forks.reported else self._connection
        # Cheaper than asyncio.get_running_loop, which makes a system call before Python 3.12.
        thread = threading.get_ident()  # gevent may replace this function after the import
        if connection and connection.thread == thread and connection.loop.is_running():
            return connection
        _forks.refuse_fork()
        if self._closed:
            raise _status.closed()
        self._leave_closed_loop()
        if self._connection:
            raise RuntimeError(
                "this client belongs to another event loop, which is still open: "
                "make one for each loop, or share a Client.sync() between threads"
            )
        if self._destination.is_open:
            self._endpoint = self._destination.current().endpoint
        connection = Connection(self._endpoint, ConnectTimeout(self._connect_timeout))
        finalizer = weakref.finalize(self, connection.abandon)
        finalizer.atexit = False
        self._connection, self._abandon = connection, finalizer
        return connection

    def _leave_closed_loop(self) -> None:
        """No call can continue on a closed loop, so another loop may have the client."""
        if self._connection and self._connection.loop.is_closed():
            self._leave_loop()

    def _leave_loop(self) -> None:
        self._connection = None
        self._abandon()

    def _prepare(self, function: str, options: TaskOptions) -> None:
        _outgoing.prepare(self._middleware, function, options)

    def _span(self, verb: str, function: str, options: TaskOptions) -> AbstractContextManager[None]:
        return self._tracing.send(verb, function, options) if self._tracing else nullcontext()
