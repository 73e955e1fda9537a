"""Durations, and the waits between attempts."""

import math
import random
import re
import time
from datetime import timedelta
from typing import Iterator, Union

from ._text import quote

Duration = Union[float, timedelta, str]
"""A number of seconds, a timedelta, or a text such as "250ms" or "1h30m" (ms, s, m, h, d)."""

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_PART = r"(\d+(?:\.\d+)?)(ms|s|m|h|d) *"
_LONGEST = 100 * 365 * 86400
_CONNECT_TIMEOUT = 20.0
_RESTART_TIMEOUT = 60.0  # a balancer drains for up to 30 s, and then the next one starts


class ConnectTimeout:
    """How long a call waits for a balancer. The default also outlasts an announced restart."""

    def __init__(self, chosen: float | None) -> None:
        self.seconds = chosen or _CONNECT_TIMEOUT
        self._for_restart = chosen or _RESTART_TIMEOUT
        self._draining_at = -math.inf

    def note(self, reason: str) -> None:
        """Record why a balancer has refused a call."""
        if reason == "DRAINING":
            self._draining_at = time.monotonic()

    def end(self, since: float) -> float:
        """Return when a wait ends that began at `since`."""
        # The end of a stream with DRAINING is noted just before the wait for the next one begins.
        return since + (self._for_restart if self._draining_at > since - 1 else self.seconds)


def seconds(name: str, value: Duration) -> float:
    """Convert the argument `name` to seconds, or raise ValueError."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    elif isinstance(value, str) and re.fullmatch(f"(?:{_PART})+", value):
        value = sum(float(n) * _UNITS[unit] for n, unit in re.findall(_PART, value))
    if isinstance(value, (int, float)) and 0 <= value <= _LONGEST:
        return value
    raise ValueError(
        f"invalid {name} {quote(value)}: give 0 to 100 years as seconds, as a timedelta, "
        'or as a text such as "1h30m"'
    )


def seconds_left(name: str, value: Duration, passed: float = 0) -> float:
    """Like `seconds`, for a wait or a delay. It returns `passed` for a time that has passed."""
    number = value.total_seconds() if isinstance(value, timedelta) else value
    return passed if isinstance(number, (int, float)) and number < 0 else seconds(name, value)


def milliseconds(duration: float) -> int:
    """Convert seconds, rounding up: in the contract, 0 selects a default."""
    return math.ceil(round(duration * 1000, 6))


def backoff(longest: float) -> Iterator[float]:
    """Yield waits that double from 100 ms and vary by half, up to `longest` seconds."""
    wait = 0.1
    while True:
        wait = min(wait, longest / 1.5)
        yield wait * random.uniform(0.5, 1.5)
        wait *= 2
