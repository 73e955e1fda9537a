"""The blocking calls for schedules."""

from __future__ import annotations

from collections.abc import Generator
from datetime import datetime
from typing import TYPE_CHECKING

from .. import _keywords
from .._function import C
from .background import Background
from .schedule_info import Overlap, ScheduleInfo, ScheduleOptions, ScheduleRun, Timing
from .schedules import ScheduledTask, Schedules

if TYPE_CHECKING:
    from typing_extensions import Unpack


class SyncSchedules:
    """`SyncClient.schedules`: `Schedules` whose methods block."""

    def __init__(self, schedules: Schedules, background: Background) -> None:
        self._schedules = schedules
        self._background = background

    def put(
        self, id: str, task: ScheduledTask[C], **options: Unpack[ScheduleOptions]
    ) -> ScheduleInfo:
        """Create or replace a schedule; see `Schedules.put`."""
        return self._background.block(lambda: self._schedules.put(id, task, **options))

    @_keywords.checked
    def get(self, id: str) -> ScheduleInfo:
        """Return a schedule; see `Schedules.get`."""
        return self._background.block(lambda: self._schedules.get(id))

    def list(self) -> Generator[ScheduleInfo, None, None]:
        """Yield the schedules; see `Schedules.list`."""
        return self._background.iterate(self._schedules._list_pages())

    @_keywords.checked
    def delete(self, id: str) -> None:
        """Delete a schedule; see `Schedules.delete`."""
        self._background.block(lambda: self._schedules.delete(id))

    @_keywords.checked
    def pause(self, id: str, *, note: str = "") -> ScheduleInfo:
        """Stop the ticks; see `Schedules.pause`."""
        return self._background.block(lambda: self._schedules.pause(id, note=note))

    @_keywords.checked
    def resume(self, id: str, *, note: str = "") -> ScheduleInfo:
        """End a pause; see `Schedules.resume`."""
        return self._background.block(lambda: self._schedules.resume(id, note=note))

    @_keywords.checked
    def trigger(
        self, id: str, *, overlap: Overlap | None = None, request_id: str | None = None
    ) -> ScheduleRun:
        """Add a run now; see `Schedules.trigger`."""
        trigger = self._schedules.trigger
        return self._background.block(lambda: trigger(id, overlap=overlap, request_id=request_id))

    @_keywords.checked
    def backfill(
        self,
        id: str,
        start: datetime,
        end: datetime | None = None,
        *,
        overlap: Overlap | None = None,
    ) -> int:
        """Add a run for each tick of a past period; see `Schedules.backfill`."""
        backfill = self._schedules.backfill
        return self._background.block(lambda: backfill(id, start, end, overlap=overlap))

    def preview(
        self, *, after: datetime | None = None, count: int = 5, **timing: Unpack[Timing]
    ) -> tuple[datetime, ...]:
        """Return the ticks that a schedule would have; see `Schedules.preview`."""
        preview = self._schedules.preview
        return self._background.block(lambda: preview(after=after, count=count, **timing))
