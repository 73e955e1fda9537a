"""Notices that the balancer of a SubmitStream hangs, at no cost for each task."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from .channels import Channels, patiences

_FRESH = 1.0  # seconds after a frame for which a stream gets tasks


class Liveness:
    """Counts ticks instead of time, so that a blocked event loop raises no alarm.

    `on_stall` is called if an expected frame has not come, not even during a health check.
    """

    def __init__(self, channels: Channels, patience: float, on_stall: Callable[[], None]) -> None:
        self._channels = channels
        self._on_stall = on_stall
        self._age = 0.0  # of the last frame
        self._patience: float | None = patience  # what is left of it, while a frame is expected
        self._check: asyncio.Future[bool] | None = None
        self.stalled = False

    @property
    def fresh(self) -> bool:
        return self._age < _FRESH

    def heard(self) -> None:
        """Record a frame."""
        self._age, self._patience, self._check, self.stalled = 0.0, None, None, False

    @property
    def expecting(self) -> bool:
        return self._patience is not None

    def expect(self, sent: int) -> None:
        """Record a ping, which follows `sent` bytes."""
        self._patience = next(patiences(sent))

    def tick(self, period: float) -> None:
        self._age += period
        if self._patience is None or self.stalled:
            return
        self._patience -= period
        if self._patience <= 0 and not self._check:
            self._check = self._channels.check()
            self._check.add_done_callback(self._checked)

    def _checked(self, check: asyncio.Future[bool]) -> None:
        if check is self._check and not check.cancelled():
            self.stalled = True
            self._on_stall()
