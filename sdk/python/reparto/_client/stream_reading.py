"""Runs a call that streams, at the pace of the loop that reads it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from .._errors import Code, NoVerdict
from .._threads import post, resolve

#: Takes at least one piece, and returns when the loop asks for more.
Deliver = Callable[[list[bytes]], Awaitable[None]]
#: Makes the call, and returns its result.
Call = Callable[[Deliver], Coroutine[Any, Any, bytes]]


class Reading:
    """The call has an asyncio task of its own. So code that can't await can cancel it, and the
    call's span is not current in the body of the loop.

    Any thread may call `end` and `leave`.

    Args:
        running: Has the reading while its task runs.
    """

    def __init__(self, call: Call, running: set[Reading]) -> None:
        self._call, self._running = call, running
        self._is_claimed = False
        self._task: asyncio.Task[bytes] | None = None
        self._outcome: bytes | BaseException | None = None  # set once
        self._arrival: asyncio.Future[list[bytes]] | None = None  # what `next` waits for
        self._wanted: asyncio.Future[None] | None = None  # what `_deliver` waits for

    @property
    def has_ended(self) -> bool:
        return self._outcome is not None

    @property
    def is_unread(self) -> bool:
        return not (self._is_claimed or self.has_ended)

    def claim(self) -> None:
        """Begin the only loop."""
        if self._is_claimed:
            raise RuntimeError("the stream has been read already: call stream for another task")
        self._is_claimed = True

    async def next(self) -> list[bytes]:
        """Return the next pieces; none if the answer is whole. Cancelling it cancels the task."""
        if self._arrival and not self._arrival.done():
            raise RuntimeError("another task waits for the next piece of this stream")
        if not self.has_ended:
            self._arrival = asyncio.get_running_loop().create_future()
            self._continue()
            try:
                if pieces := await self._arrival:
                    return pieces
            except asyncio.CancelledError:
                self.leave()
                raise
        self.result()
        return []

    def result(self) -> bytes:
        if self._outcome is None:
            raise RuntimeError("the stream has no result yet: call result after the loop")
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome

    def leave(self) -> None:
        """Cancel the task, unless the call has ended."""
        if not self.has_ended:
            message = "the task was cancelled, since its stream was left before the end"
            self.end(NoVerdict(Code.CANCELLED, "CANCELLED", message))

    def end(self, error: BaseException) -> None:
        """Like `leave`, with the error for the caller."""
        if not self.has_ended:
            self._outcome = error
            self._cancel_task()

    async def wait_closed(self) -> None:
        """Wait for the end of the call's task, if that belongs to this event loop."""
        if self._task and self._task.get_loop() is asyncio.get_running_loop():
            await asyncio.wait([self._task])

    def _continue(self) -> None:
        if self._wanted:
            resolve(self._wanted, None)
            return
        self._running.add(self)
        self._task = asyncio.create_task(self._call(self._deliver))
        self._task.add_done_callback(self._finished)
        if self.has_ended:  # by another thread, which saw no task
            self._cancel_task()

    def _cancel_task(self) -> None:
        if task := self._task:
            post(task.get_loop(), task.cancel)

    async def _deliver(self, pieces: list[bytes]) -> None:
        self._wanted = asyncio.get_running_loop().create_future()
        self._arrive(pieces)
        await self._wanted

    def _finished(self, task: asyncio.Task[bytes]) -> None:
        self._running.discard(self)
        if task.cancelled():
            self.leave()
        else:
            outcome = task.exception() or task.result()
            self._outcome = self._outcome if self.has_ended else outcome
        self._arrive([])

    def _arrive(self, pieces: list[bytes]) -> None:
        if self._arrival:
            resolve(self._arrival, pieces)
