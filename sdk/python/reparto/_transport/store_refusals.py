"""Limits the repeats of a call that a balancer refuses because its store fails."""

import time

from .._time import backoff

REASON = "STORE_UNAVAILABLE"
PATIENCE = 3.0  # seconds; the shipped proxies need 2 to notice that a balancer's store fails


class StoreRefusals:
    """Those of one call. Another balancer may reach the store."""

    def __init__(self, connect_timeout: float) -> None:
        self._patience = min(PATIENCE, connect_timeout)
        self._until: float | None = None
        self._waits = backoff(0.4)

    def next_wait(self) -> float | None:
        """Return how long to wait before the next try, or None if there is none."""
        now = time.monotonic()
        self._until = self._until or now + self._patience
        return next(self._waits) if now < self._until else None
