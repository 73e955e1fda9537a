"""Lets the function of a step finish if it is cancelled only because a sibling has failed.

A timeout or the winner of a race still stops it. asyncio.shield can't tell these apart, and would
move the function to another task, away from its context variables and task-bound sessions.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Generator
from types import FrameType
from typing import Any

from .._threads import resolve

# The function may wait for something that the failed sibling should have done.
_GRACE_SECONDS = 10.0


class Shield:
    """Awaits one awaitable in the caller's task. Only its loop may use it.

    `is_failing` reports whether the failure of a call is passing through the handler, and
    `is_waiting` whether the function is in a wait, which may last for days.
    """

    def __init__(self, is_failing: Callable[[], bool], is_waiting: Callable[[], bool]) -> None:
        self._is_failing, self._is_waiting = is_failing, is_waiting
        self._loop = asyncio.get_running_loop()
        self._awaited: Any = None  # the future for which the function waits at present
        self._held: asyncio.TimerHandle | None = None  # while a cancellation is held back
        self._owed = False  # the function gets a cancellation when it next runs
        #: `interrupt` was called.
        self.interrupted = False

    @property
    def holding(self) -> bool:
        """Whether the caller must still raise the cancellation."""
        return self._held is not None

    def around(self, awaitable: Awaitable[Any]) -> Awaitable[Any]:
        return _Driven(self._drive(awaitable))

    def release(self) -> None:
        """Pass on a cancellation that is held back."""
        if self._held and self._awaited is not None:
            self._held.cancel()
            self._held = None
            self._owed = not self._awaited.cancel()

    def interrupt(self) -> None:
        """Cancel the function, but not its task."""
        if self._awaited is not None:
            self.interrupted = True
            self._owed = not self._awaited.cancel()

    def cancel(self, *args: Any, **kwargs: Any) -> bool:
        """The task calls this in place of the future's method."""
        if not self._held and self._follows_failure(sys._getframe()) and not self._is_waiting():
            self._held = self._loop.call_later(_GRACE_SECONDS, self.release)
            return True
        if self._held:
            self._held.cancel()
            self._held = None
        return bool(self._awaited.cancel(*args, **kwargs))

    def _drive(self, awaitable: Awaitable[Any]) -> Generator[Any, None, Any]:
        steps = _awaiting(awaitable)
        error: BaseException | None = None
        try:
            while True:
                try:
                    awaited = steps.send(None) if error is None else steps.throw(error)
                except StopIteration as end:
                    return end.value
                error = yield from self._wait(awaited)
        finally:
            self._awaited = error = None
            if self._held:
                self._held.cancel()
            steps.close()

    def _wait(self, awaited: Any) -> Generator[Any, None, BaseException | None]:
        """Wait for what the function has yielded, and return what to raise in it."""
        if awaited is None:  # asyncio.sleep(0)
            awaited = self._loop.create_future()
            self._loop.call_soon(resolve, awaited, None)
        try:
            if asyncio.isfuture(awaited):
                awaited._asyncio_future_blocking = False
                self._awaited = awaited
                yield _StandIn(awaited, self.cancel)
            else:
                yield awaited  # the task refuses it
        except GeneratorExit:
            raise
        except BaseException as error:
            self._owed = False
            return error
        owed, self._owed = self._owed, False
        return asyncio.CancelledError() if owed else None

    def _follows_failure(self, frame: FrameType) -> bool:
        while frame.f_code.co_name == "cancel" and frame.f_back:
            frame = frame.f_back
        module, is_failing = frame.f_globals.get("__name__", ""), self._is_failing()
        if module == "asyncio.taskgroups":
            # If a group cancels its own body, it may be one within the function.
            aborts = frame.f_code.co_name == "_abort"
            has_errors = getattr(frame.f_locals.get("self"), "_errors", None)
            return bool(aborts and has_errors or is_failing)
        # Libraries for timeouts cancel from a callback, and handlers from a task.
        by_handler = not module.startswith("asyncio.") and asyncio.current_task(self._loop)
        return bool(by_handler and is_failing)


class _StandIn:
    """A future with another `cancel`."""

    def __init__(self, future: Any, cancel: Callable[..., bool]) -> None:
        self._asyncio_future_blocking = True
        self._future, self.cancel = future, cancel

    def __getattr__(self, name: str) -> Any:
        return getattr(self._future, name)


class _Driven:
    def __init__(self, steps: Generator[Any, None, Any]) -> None:
        self._steps = steps

    def __await__(self) -> Generator[Any, None, Any]:
        return self._steps


async def _awaiting(awaitable: Awaitable[Any]) -> Any:
    return await awaitable
