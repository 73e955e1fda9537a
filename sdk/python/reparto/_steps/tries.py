"""The calls of a step's function: how many there are, how long each takes, and which one runs."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import Any

from .._errors import StepTimeout
from .._text import quote
from ..v1 import worker_pb2 as pb
from .blocking import promise
from .shield import Shield

_NOTICEABLE_SECONDS = 0.2


@dataclass(eq=False, slots=True)
class Try:
    """One call of the function of the step `name`."""

    name: str
    #: Seconds; 0 for none.
    timeout: float = 0
    number: int = 1
    #: Seconds to wait first, and the name of that sleep if it is durable.
    pause: float = 0
    sleep: str = ""
    #: Describes the error of the try before.
    last_error: str = ""
    #: The function has emitted data.
    has_output: bool = False
    #: Its time is up, and the handler has gone on without the threads that may still work for it.
    abandoned: bool = False

    async def limit(self, shield: Shield, work: Awaitable[Any], is_over: Callable[[], bool]) -> Any:
        """Await what the function has returned. `is_over` reports the end of the attempt."""
        if not self.timeout:
            return await shield.around(work)
        cancellations = getattr(asyncio.current_task(), "cancelling", lambda: 0)  # since 3.11
        before = cancellations()
        timer = asyncio.get_running_loop().call_later(self.timeout, shield.interrupt)
        try:
            return await shield.around(work)
        except asyncio.CancelledError as error:
            if not shield.interrupted or cancellations() > before or is_over():
                raise
            raise self._abandon() from error
        finally:
            timer.cancel()

    def call(self, function: Callable[[], Any]) -> Any:
        """Call the function. One that blocks a plain handler gets a thread if it has a timeout."""
        if not self.timeout or asyncio._get_running_loop():
            return function()
        outcome = promise()

        def run() -> None:
            try:
                outcome.set_result(function())
            except BaseException as error:
                outcome.set_exception(error)

        variables = contextvars.copy_context()
        threading.Thread(target=variables.run, args=[run], name="reparto-step", daemon=True).start()
        if not concurrent.futures.wait([outcome], self.timeout).done:
            raise self._abandon()
        return outcome.result()

    def note_first_item(self, taken: concurrent.futures.Future[None]) -> None:
        """Call it once the first item of data is taken or withdrawn."""
        self.has_output = not taken.cancelled()

    def _abandon(self) -> StepTimeout:
        self.abandoned = True
        return StepTimeout(f"the step {quote(self.name)} has not ended within {self.timeout:g} s")


#: The tries within whose functions the code runs, the innermost last, and their owner.
_within: contextvars.ContextVar[tuple[object, tuple[Try, ...]]]
_within = contextvars.ContextVar("reparto.tries", default=(None, ()))


class Tries:
    """Those that run in one attempt. Any thread may use it."""

    def __init__(self) -> None:
        self._began: dict[Try, float] = {}  # by time.monotonic; the oldest first

    @contextlib.contextmanager
    def running(self, this: Try) -> Iterator[None]:
        self._began[this] = time.monotonic()
        before = _within.set((self, (*self._enclosing(), this)))
        try:
            yield
        finally:
            del self._began[this]
            with contextlib.suppress(ValueError):  # the garbage collector has closed the call
                _within.reset(before)

    def innermost(self) -> Try | None:
        """Return the try whose function has made the current call."""
        return next(reversed(self._enclosing()), None)

    def raise_if_abandoned(self) -> None:
        if any(each.abandoned for each in self._enclosing()):
            raise asyncio.CancelledError("STEP_TIMEOUT")

    def report(self) -> pb.RunningStep | None:
        """Return the step to show to operators, without a token."""
        now = time.monotonic()
        for each, began in self._began.copy().items():
            if each.number > 1 or now - began >= _NOTICEABLE_SECONDS:
                number, error = each.number, each.last_error
                return pb.RunningStep(name=each.name, try_number=number, last_error=error)
        return None

    def _enclosing(self) -> tuple[Try, ...]:
        owner, tries = _within.get()
        return tries if owner is self else ()
