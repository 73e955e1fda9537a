"""Decides when a handler unwinds: once it has a wait, and none of its calls can advance.

To unwind at the first wait would make a TaskGroup cancel its running steps, and would keep the
other branches of a gather from their next steps, on which that wait may depend.
"""

import asyncio
import contextlib
import contextvars
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass

from .._errors import Suspended
from ..v1 import worker_pb2 as pb
from .blocking import promise, result_of

# How long a branch may take from one call to its next: on an event loop, and in a thread.
_GAP_TURNS, _GAP_SECONDS = 16, 0.005


@dataclass(eq=False)
class _Call:
    open: bool = True
    waits: int = 0  # its own, and those of the calls within it


#: The current call, after the steps whose functions have made it.
_calls: contextvars.ContextVar[tuple[_Call, ...]] = contextvars.ContextVar("reparto.calls")


class Activity:
    """The open calls of one attempt. Any thread may use it."""

    def __init__(self) -> None:
        #: What the task waits for, once the handler is suspended.
        self.suspension: list[pb.Suspend] = []
        #: Done once the handler is suspended, is cancelled or has returned.
        self.over: Future[None] = promise()
        self._lock = threading.RLock()
        self._busy: set[_Call] = set()
        self._waits: dict[_Call, pb.Suspend] = {}
        self._changes = 0
        self._idle: Future[None] | None = None

    def raise_if_suspended(self) -> None:
        if self.suspension:
            raise Suspended from None

    @contextlib.contextmanager
    def call(self) -> Iterator[None]:
        call, outer = _Call(), _calls.get(())
        with self._lock:
            self.raise_if_suspended()
            if self.over.done() and self._busy.isdisjoint(outer):
                raise asyncio.CancelledError("the attempt has ended")
            self._update((call,))
        before = _calls.set((*outer, call))
        try:
            yield
        finally:
            with self._lock:
                call.open = False
                self._update((call,))
            with contextlib.suppress(ValueError):  # the garbage collector has closed the call
                _calls.reset(before)

    @contextlib.contextmanager
    def waiting(self, wait: pb.Suspend) -> Iterator[None]:
        """Mark the current call as one that can't advance."""
        calls = _calls.get()
        with self._lock:
            self._waits[calls[-1]] = wait
            self._update(calls, waits=1)
        try:
            yield
        finally:
            with self._lock:
                del self._waits[calls[-1]]
                self._update(calls, waits=-1)

    def end(self) -> None:
        """End the waits, and refuse new calls, except within a step that still runs."""
        with self._lock:
            if not self.over.done():
                self.over.set_result(None)

    async def idle(self) -> None:
        with self._lock:
            if not self._busy:
                return
            idle = self._idle = promise()
        await result_of(idle)

    def _update(self, calls: tuple[_Call, ...], waits: int = 0) -> None:
        self._changes += 1
        for call in calls:
            call.waits += waits
            (self._busy.add if call.open and not call.waits else self._busy.discard)(call)
        if self._busy:
            return
        if idle := self._idle:
            self._idle = None
            idle.set_result(None)
        if self._waits and not self.over.done():
            if asyncio._get_running_loop():
                self._suspend_if_still(self._changes, _GAP_TURNS)
            else:
                threading.Timer(_GAP_SECONDS, self._suspend_if_still, [self._changes, 0]).start()

    def _suspend_if_still(self, changes: int, turns: int) -> None:
        with self._lock:
            if changes != self._changes or self.over.done():
                return
            if turns:
                asyncio.get_running_loop().call_soon(self._suspend_if_still, changes, turns - 1)
            else:
                self.suspension = _merged(list(self._waits.values()))
                self.end()


def _merged(waits: list[pb.Suspend]) -> list[pb.Suspend]:
    """Join the waits that one child can end."""
    names: dict[str, None] = {}
    others = []
    for wait in waits:
        if len(waits) > 1 and (wait.any or len(wait.children) == 1):
            names |= dict.fromkeys(wait.children)
        else:
            others.append(wait)
    return [*others, pb.Suspend(children=list(names), any=True)] if names else others
