"""A rate limit for log lines about events that may happen to a million tasks."""

import time
from collections.abc import Hashable

_PERIOD = 60.0  # seconds
_FIRST = 3
# How many kinds of events get their own counter in one period. Further kinds share one counter.
_MOST_KINDS = 100


class LogLimit:
    """Limits how often events of the same kind are logged.

    In each minute, it admits the first three events of a kind, then the 10th, the 100th and so on.
    Any thread may use a LogLimit. It has no lock, because a forked process could inherit the lock
    while it is held, and hang. At worst, a race makes a count wrong.
    """

    def __init__(self) -> None:
        self._counts: dict[Hashable, int] = {}
        self._ends_at = 0.0  # when the counts are next reset, on the clock of time.monotonic

    def admit(self, kind: Hashable) -> str | None:
        """Count an event. Return None to skip its log line, or else a suffix for that line."""
        now = time.monotonic()
        if now >= self._ends_at:
            self._counts, self._ends_at = {}, now + _PERIOD
        counts = self._counts
        if kind not in counts and len(counts) >= _MOST_KINDS:
            kind = None
        count = counts[kind] = counts.get(kind, 0) + 1
        if count < _FIRST:
            return ""
        is_logged = count == _FIRST or str(count).rstrip("0") == "1"
        return f" ({count} like this within a minute; not all are logged)" if is_logged else None
