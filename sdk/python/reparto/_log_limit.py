"""Limits the lines of the log about something that may happen to a million tasks."""

import time
from collections.abc import Hashable

_PERIOD = 60.0  # seconds
_FIRST = 3
_MOST_KINDS = 100  # in a period; the further ones count as one kind


class LogLimit:
    """In each minute, admits the first three events of a kind, then the 10th, the 100th and so on.

    Any thread may use it. It has no lock, which a fork could copy while it is held: a race only
    miscounts.
    """

    def __init__(self) -> None:
        self._counts: dict[Hashable, int] = {}
        self._ends_at = 0.0  # by time.monotonic

    def admit(self, kind: Hashable) -> str | None:
        """Count an event. Return the end of its line, which may be empty, or None for no line."""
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
