"""The event loop of a blocking client."""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
import weakref
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from typing import Any, NamedTuple, TypeVar

from .. import _interception
from .._threads import post
from .._transport import forks as _forks
from .._transport import green as _green
from .._transport import status as _status
from .base import _Base
from .transport import Pages

T = TypeVar("T")


class _Place(NamedTuple):
    """A thread or a lock works only in the place that has made it."""

    process: int
    has_greenlets: bool


def _here() -> _Place:
    return _Place(os.getpid(), _green.has_greenlets())


class Background:
    """Runs a client's calls in a thread, from the first of them until `close` or its own end."""

    def __init__(self, client: _Base) -> None:
        self._client = client
        # A lock from before a fork may be held, and one from before a patch blocks all greenlets.
        self._locks: dict[_Place, threading.Lock] = {}
        self._place: _Place | None = None  # where the thread was started
        self._background: tuple[asyncio.AbstractEventLoop, threading.Thread] | None = None
        self._closed = False

    def reopen(self) -> None:
        self._client._reopen()
        self._closed = False

    def close(self) -> None:
        if not self._closed:
            _interception.undo_afterwards(self.reopen)
        here = _here()
        with self._lock(here):
            background, self._background, self._closed = self._background, None, True
        if background and self._place == here:
            loop, thread = background
            post(loop, loop.stop)
            thread.join()

    def iterate(self, pages: Pages[T]) -> Generator[T, None, None]:
        """Yield the items. If the caller leaves early, the loop closes `pages` as garbage."""

        async def step() -> list[T] | None:
            return await anext(pages, None)

        while (page := self.block(step)) is not None:
            yield from page

    def block(self, call: Callable[[], Coroutine[Any, Any, T]]) -> T:
        return outcome_of(self.start(call))

    def start(self, call: Callable[[], Coroutine[Any, Any, T]]) -> Future[T]:
        """Begin a call. Cancelling the future cancels it."""
        _forks.refuse_fork()
        here = _here()
        with self._lock(here):
            if self._closed:
                raise _status.closed()
            if self._place and self._place != here:
                if self._place.process != here.process:
                    raise _forks.refusal()
                self._background = None  # gevent has patched; the real thread idles from now on
                self._client._leave_loop()
            if not self._background:
                _green.prepare()
                loop = asyncio.new_event_loop()
                thread = threading.Thread(
                    target=_serve, args=(loop, self._client), name="reparto", daemon=True
                )
                thread.start()
                weakref.finalize(self, post, loop, loop.stop).atexit = False
                self._background, self._place = (loop, thread), here
            return asyncio.run_coroutine_threadsafe(call(), self._background[0])

    def _lock(self, here: _Place) -> threading.Lock:
        return self._locks.get(here) or self._locks.setdefault(here, threading.Lock())


def outcome_of(call: Future[T]) -> T:
    """Wait for a call. An interruption, such as Ctrl-C, cancels it."""
    try:
        return call.result()
    finally:
        call.cancel()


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
