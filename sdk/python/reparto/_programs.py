"""Tells a failure of a handler's program from the effect of a signal to all processes."""

import asyncio
import subprocess
import time

from ._threads import resolve

_SAME_SIGNAL = 1.0  # seconds between the arrivals of one signal at two processes
_SIGNALLED = -15, -2, 128 + 15, 128 + 2  # SIGTERM and SIGINT; a shell adds 128


class Stopping:
    """Knows when the worker began to stop."""

    def __init__(self) -> None:
        self._since: asyncio.Future[float] = asyncio.get_running_loop().create_future()

    def begin(self) -> None:
        resolve(self._since, time.monotonic())

    async def explains(self, error: BaseException) -> bool:
        """Report whether a program has failed because of the stop. That may take a second."""
        if (status := _status_in(error, set())) is None:
            return False
        if status in _SIGNALLED:
            await asyncio.wait([self._since], timeout=_SAME_SIGNAL)
            return self._since.done()
        # A program that handles the signal chooses its own status, as ffmpeg does.
        return self._since.done() and time.monotonic() - self._since.result() < _SAME_SIGNAL


def _status_in(error: BaseException | None, seen: set[int]) -> int | None:
    if not isinstance(error, BaseException) or id(error) in seen or len(seen) > 32:
        return None
    seen.add(id(error))
    if isinstance(error, subprocess.CalledProcessError):
        return error.returncode
    members = getattr(error, "exceptions", ())
    inner = error.__cause__, error.__context__, *(members if isinstance(members, tuple) else ())
    return next((s for each in inner if (s := _status_in(each, seen)) is not None), None)
