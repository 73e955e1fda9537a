"""Notices when the handlers in all slots wait for calls to functions of their own worker."""

import functools
import itertools
import logging
import math
import time
from collections.abc import Callable, Collection, Container

from .._call_waits import End
from .context import Context, current

log = logging.getLogger("reparto")

_DEADLOCK_AFTER = 10.0  # seconds
_PAUSE = 600.0  # the least seconds between two warnings


def record(ctx: Context, number: int, function: str) -> None:
    """Record that a handler's call has begun. An empty `function` means that it has ended."""
    if function:
        ctx._own_calls[number] = time.monotonic(), function
    else:
        ctx._own_calls.pop(number, None)


class OwnCalls:
    """Warns of a worker that has no slot left for the calls that its handlers wait for."""

    def __init__(self, functions: Container[str], slots: int) -> None:
        #: A child process replaces it, since only its parent sees all slots.
        self.record: Callable[[Context, int, str], None] = record
        self._functions, self._slots = functions, slots
        self._numbers = itertools.count()
        self._warned_of: tuple[float, str] | None = None  # the newest call at the last warning
        self._warned_at = -math.inf

    def begin(self, function: str) -> End | None:
        """The `observer` of `_call_waits`. Any thread may call it."""
        ctx = current.get(None)
        if ctx is None or function not in self._functions:
            return None
        number = next(self._numbers)
        self.record(ctx, number, function)
        return functools.partial(self.record, ctx, number, "")

    def check(self, running: Collection[Context]) -> None:
        """Warn if each slot has a call that has waited for long. Call it periodically."""
        now = time.monotonic()
        if len(running) < self._slots or now - self._warned_at < _PAUSE:
            return
        oldest = []  # the oldest call of each handler
        for ctx in running:
            if not (calls := ctx._own_calls.copy()):  # a handler's thread may change them
                return
            oldest.append(min(calls.values()))
        since, called = newest = max(oldest)
        if now - since < _DEADLOCK_AFTER or newest == self._warned_of:
            return
        self._warned_of, self._warned_at = newest, now
        log.warning(
            "all %d slots have waited %.0f s for calls to this worker's own functions, such as %s, "
            "which can't start here until a slot is free: serve those in another worker, call them "
            "as children with ctx.call, or raise slots above the number of tasks that wait at once",
            *(self._slots, now - since, called),
        )
