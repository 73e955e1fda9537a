"""The event loop of a blocking client."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from typing import Any, TypeVar

from . import _green, _status
from ._base import _Base
from ._endpoint import refuse_fork
from ._threads import post

T = TypeVar("T")

_END: Any = object()


class Background:
    """Runs a client's calls in a thread, from the first of them until `close` or its own end."""

    def __init__(self, client: _Base) -> None:
        self._client = client
        self._lock = threading.Lock()
        self._background: tuple[asyncio.AbstractEventLoop, threading.Thread] | None = None
        self._closed = False

    def close(self) -> None:
        with self._lock:
            background, self._background, self._closed = self._background, None, True
        if background and background[1].is_alive():  # it is not after a fork
            loop, thread = background
            post(loop, loop.stop)
            thread.join()

    def iterate(self, items: AsyncIterator[T]) -> Generator[T, None, None]:
        """Yield the items. If the caller leaves early, the loop closes `items` as garbage."""

        async def step() -> T:
            return await anext(items, _END)

        while (item := self.block(step)) is not _END:
            yield item

    def block(self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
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


def _serve(loop: asyncio.AbstractEventLoop, client: _Base) -> None:
    """Run the loop until the blocking client is closed or garbage-collected."""
    with contextlib.closing(loop):
        loop.run_forever()
        loop.run_until_complete(_finish(client))
        loop.run_until_complete(loop.shutdown_asyncgens())


async def _finish(client: _Base) -> None:
    await client.close()
    if calls := asyncio.all_tasks() - {asyncio.current_task()}:
        await asyncio.wait(calls)  # their threads must get an answer before the loop stops
