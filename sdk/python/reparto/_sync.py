"""The blocking client."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import weakref
from typing import TYPE_CHECKING, Any, Callable, Coroutine, Iterable, TypeVar, overload

from . import _green, _keywords, _status
from ._calls import _Calls
from ._codecs import Codec
from ._endpoint import refuse_fork
from ._graphs import Step
from ._info import TaskInfo
from ._options import ClientOptions, EnqueueOptions, SubmitOptions
from ._threads import post
from ._time import Duration

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")


class SyncClient:
    """A `Client` whose methods block. Any number of threads may share it.

    Its first call starts an event loop in a background thread. So it may be made before a fork,
    as long as only the children use it. Ctrl-C cancels a call. End it with `with` or `close`.
    """

    def __init__(self, address: str = "localhost:9090", **options: Unpack[ClientOptions]) -> None:
        self._client = _Calls(address, **options)
        self._lock = threading.Lock()
        self._background: tuple[asyncio.AbstractEventLoop, threading.Thread] | None = None
        self._closed = False

    @overload
    def submit(
        self, function: str, payload: object = b"", **options: Unpack[SubmitOptions]
    ) -> bytes:
        ...

    @overload
    def submit(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: type[T] | Codec[T],
        **options: Unpack[SubmitOptions],
    ) -> T:
        ...

    def submit(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Any = bytes,
        **options: Unpack[SubmitOptions],
    ) -> Any:
        """Run a task and return its result; see `Client.submit`."""
        submit = self._client.submit
        return self._block(lambda: submit(function, payload, returns=returns, **options))

    def enqueue(
        self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> str:
        """Store a task and return its ID; see `Client.enqueue`."""
        return self._block(lambda: self._client.enqueue(function, payload, **options))

    @_keywords.checked
    def chain(self, *steps: Step | str, id: str | None = None) -> str:
        """Store tasks that run one after another; see `Client.chain`."""
        return self._block(lambda: self._client.chain(*steps, id=id))

    @_keywords.checked
    def map_join(
        self, each: Step | str, items: Iterable[object], join: Step | str, *, id: str | None = None
    ) -> str:
        """Store a task for each item, and one that waits for them; see `Client.map_join`."""
        return self._block(lambda: self._client.map_join(each, items, join, id=id))

    @overload
    def wait(self, id: str, *, timeout: Duration | None = None) -> bytes:
        ...

    @overload
    def wait(self, id: str, *, returns: type[T] | Codec[T], timeout: Duration | None = None) -> T:
        ...

    @_keywords.checked
    def wait(self, id: str, *, returns: Any = bytes, timeout: Duration | None = None) -> Any:
        """Wait for an enqueued task and return its result; see `Client.wait`."""
        return self._block(lambda: self._client.wait(id, returns=returns, timeout=timeout))

    @overload
    def run(self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]) -> bytes:
        ...

    @overload
    def run(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: type[T] | Codec[T],
        **options: Unpack[EnqueueOptions],
    ) -> T:
        ...

    def run(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Any = bytes,
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """Store a task and return its result; see `Client.run`."""
        return self._block(lambda: self._client.run(function, payload, returns=returns, **options))

    @_keywords.checked
    def get(self, id: str) -> TaskInfo:
        """Return the state of an enqueued task; see `Client.get`."""
        return self._block(lambda: self._client.get(id))

    @_keywords.checked
    def cancel(self, id: str) -> TaskInfo:
        """Cancel an enqueued task; see `Client.cancel`."""
        return self._block(lambda: self._client.cancel(id))

    @_keywords.checked
    def retry(self, id: str) -> TaskInfo:
        """Queue a failed, cancelled or expired task again; see `Client.retry`."""
        return self._block(lambda: self._client.retry(id))

    @_keywords.checked
    def delete(self, id: str) -> None:
        """Delete a finished task; see `Client.delete`."""
        self._block(lambda: self._client.delete(id))

    def close(self) -> None:
        """Disconnect and end the background thread; see `Client.close`."""
        with self._lock:
            background, self._background, self._closed = self._background, None, True
        if background and background[1].is_alive():  # it is not after a fork
            loop, thread = background
            post(loop, loop.stop)
            thread.join()

    def __enter__(self) -> SyncClient:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _block(self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
        refuse_fork()
        with self._lock:
            if self._closed:
                raise _status.closed()
            if not self._background:
                _green.prepare()
                loop = asyncio.new_event_loop()
                thread = threading.Thread(
                    target=_serve, args=(loop, self._client), name="reparto", daemon=True
                )
                thread.start()
                weakref.finalize(self, post, loop, loop.stop).atexit = False
                self._background = loop, thread
            future = asyncio.run_coroutine_threadsafe(call(), self._background[0])
        try:
            return future.result()
        finally:
            future.cancel()


def _serve(loop: asyncio.AbstractEventLoop, client: _Calls) -> None:
    """Run the loop until the blocking client is closed or garbage-collected."""
    with contextlib.closing(loop):
        loop.run_forever()
        loop.run_until_complete(_finish(client))


async def _finish(client: _Calls) -> None:
    await client.close()
    if calls := asyncio.all_tasks() - {asyncio.current_task()}:
        await asyncio.wait(calls)  # their threads must get an answer before the loop stops
