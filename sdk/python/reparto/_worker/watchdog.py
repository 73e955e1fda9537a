"""Notices a blocked event loop, and names the code that blocks it."""

import logging
import sys
import threading
import traceback
from typing import Callable

log = logging.getLogger("reparto")

_PERIOD = 0.1
_WARN_AFTER = 1.0


class Watchdog:
    """A thread that watches the loop of the thread that creates it."""

    def __init__(self, stall_timeout: float, describe: Callable[[], str]) -> None:
        # Periods are counted instead of time, so that a suspended process raises no alarm.
        self._missed = 0
        self._limit = max(round(stall_timeout / _PERIOD), 4)
        self._describe = describe
        self._loop_thread = threading.get_ident()
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="reparto-watchdog", daemon=True)
        self._thread.start()

    @property
    def stalled(self) -> bool:
        """Whether the loop has been blocked for longer than the stall timeout."""
        return self._missed > self._limit

    def feed(self) -> None:
        """Record that the loop runs."""
        self._missed = 0

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def _watch(self) -> None:
        while not self._closed.wait(_PERIOD):
            self._missed += 1
            if self._missed == self._limit:
                self._log(logging.ERROR, "heartbeats stop, so other workers will get the tasks")
            elif self._missed == round(_WARN_AFTER / _PERIOD):
                self._log(logging.WARNING, "move blocking code to a plain def handler or a thread")

    def _log(self, level: int, advice: str) -> None:
        frame = sys._current_frames().get(self._loop_thread)
        stack = "".join(traceback.format_stack(frame, limit=5)).rstrip() if frame else ""
        message = "%s has blocked the event loop for %.1f s: %s\n%s"
        log.log(level, message, self._describe(), self._missed * _PERIOD, advice, stack)
