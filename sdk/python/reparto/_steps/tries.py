"""One call of a step's function, with its time limit."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import threading
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from .._errors import StepTimeout
from .._text import quote
from .._worker.retry_policy import RetryPolicy
from .blocking import promise
from .shield import Shield


@dataclass(eq=False, slots=True)
class Try:
    """One call of the function of the step `name`."""

    name: str
    #: Seconds; 0 for none.
    timeout: float = 0
    #: That of a step with several tries.
    policy: RetryPolicy | None = None
    number: int = 1
    #: Seconds to wait first, and the name of that sleep if it is durable.
    pause: float = 0
    sleep: str = ""
    #: Describes the error of the try before.
    last_error: str = ""
    #: The same error, as in `Suspend`.
    error_type: str = ""
    error_message: str = ""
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
        if (error := outcome.exception()) is not None:  # result() ignores one that is false
            raise error
        return outcome.result()

    def note_first_item(self, taken: concurrent.futures.Future[None]) -> None:
        """Call it once the first item of data is taken or withdrawn."""
        self.has_output = not taken.cancelled()

    def _abandon(self) -> StepTimeout:
        self.abandoned = True
        return StepTimeout(f"the step {quote(self.name)} has not ended within {self.timeout:g} s")
