"""Tells a failure of a handler's program from the effect of a signal to all processes."""

import asyncio
import subprocess
import time

from .._raised import attribute, chain_of, is_a
from .._threads import resolve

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
        exits = (each for each in chain_of(error) if is_a(each, subprocess.CalledProcessError))
        if (status := attribute(next(exits, None), "returncode")) is None:
            return False
        if status in _SIGNALLED:
            await asyncio.wait([self._since], timeout=_SAME_SIGNAL)
            return self._since.done()
        # A program that handles the signal chooses its own status, as ffmpeg does.
        return self._since.done() and time.monotonic() - self._since.result() < _SAME_SIGNAL
