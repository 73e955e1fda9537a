"""The calls for schedules."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from datetime import datetime
from typing import TYPE_CHECKING, Any, TypeAlias, Union

from .. import _keywords
from .._function import AsyncWithoutPayload, C, PlainWithoutPayload
from ..v1 import schedule_pb2 as pb
from . import options as _options
from . import schedule_info as _schedule_info
from .graphs import Step
from .schedule_info import Overlap, ScheduleInfo, ScheduleOptions, ScheduleRun, Timing, info_of
from .transport import Pages, Transport, items_of, pages

if TYPE_CHECKING:
    from typing_extensions import Unpack

ScheduledTask: TypeAlias = Union[
    Step[Any], str, AsyncWithoutPayload[Any, C], PlainWithoutPayload[Any, C]
]


class Schedules:
    """`Client.schedules`. Calls for an unknown ID raise `NoVerdict` (SCHEDULE_NOT_FOUND)."""

    def __init__(self, transport: Callable[[], Transport]) -> None:
        self._transport = transport

    async def put(
        self, id: str, task: ScheduledTask[C], **options: Unpack[ScheduleOptions]
    ) -> ScheduleInfo:
        """Create a schedule, or replace its whole definition. A paused one stays so::

            await client.schedules.put("nightly", Step(report, "sales"), cron="30 2 * * *")

        Args:
            id: 1 to 96 letters, digits and ._:-
            task: A function that takes no payload, or a `Step` with payload and options.
            **options: cron, every, offset, from_start, time_zone, start, end, jitter, overlap,
                catch_up, catch_up_window, paused, note, pause_after_failures, runs_left,
                resume, if_version; see `ScheduleOptions`.
        """
        _keywords.check(options, ScheduleOptions.__annotations__)
        request = _schedule_info.put_request(id, task, options)
        return info_of((await self._call("PutSchedule", request)).schedule)

    @_keywords.checked
    async def get(self, id: str) -> ScheduleInfo:
        """Return a schedule with its next ticks and its last runs."""
        request = pb.GetScheduleRequest(schedule_id=id)
        return info_of((await self._call("GetSchedule", request)).schedule)

    def list(self) -> AsyncGenerator[ScheduleInfo, None]:
        """Yield the schedules that you may read, in the order of their IDs."""
        return items_of(self._list_pages())

    async def _list_pages(self) -> Pages[ScheduleInfo]:
        method, request = "ScheduleService/ListSchedules", pb.ListSchedulesRequest()
        async for page in pages(self._transport, method, request, pb.ListSchedulesResponse):
            yield [info_of(schedule) for schedule in page.schedules]

    @_keywords.checked
    async def delete(self, id: str) -> None:
        """Delete a schedule. Its tasks continue."""
        await self._call("DeleteSchedule", pb.DeleteScheduleRequest(schedule_id=id))

    @_keywords.checked
    async def pause(self, id: str, *, note: str = "") -> ScheduleInfo:
        """Stop the ticks, and discard waiting runs.

        Args:
            note: Replaces the note of the schedule.
        """
        request = pb.PauseScheduleRequest(schedule_id=id, note=note)
        return info_of((await self._call("PauseSchedule", request)).schedule)

    @_keywords.checked
    async def resume(self, id: str, *, note: str = "") -> ScheduleInfo:
        """End a pause, whose ticks are not caught up.

        Args:
            note: Replaces the note of the schedule.
        """
        request = pb.ResumeScheduleRequest(schedule_id=id, note=note)
        return info_of((await self._call("ResumeSchedule", request)).schedule)

    @_keywords.checked
    async def trigger(
        self, id: str, *, overlap: Overlap | None = None, request_id: str | None = None
    ) -> ScheduleRun:
        """Add a run now, also if the schedule is paused or has ended.

        Args:
            overlap: What happens if an earlier run has no outcome. Default: that of the
                schedule.
            request_id: Another call with the same one returns the same run.
        """
        request = pb.TriggerScheduleRequest(
            schedule_id=id,
            overlap=_schedule_info.overlap_value(overlap),
            request_id=request_id or _options.new_id(),
        )
        return _schedule_info.run_of((await self._call("TriggerSchedule", request)).run)

    @_keywords.checked
    async def backfill(
        self,
        id: str,
        start: datetime,
        end: datetime | None = None,
        *,
        overlap: Overlap | None = None,
    ) -> int:
        """Add a run for each tick from `start` to `end` or now, and return how many there are.

        A tick whose task still exists does not run again.

        Args:
            overlap: With "allow", all run at once, and otherwise one after another. Default:
                that of the schedule.
        """
        request = pb.BackfillScheduleRequest(
            schedule_id=id,
            from_time=_options.timestamp("start", start),
            to_time=_options.timestamp("end", end),
            overlap=_schedule_info.overlap_value(overlap),
        )
        return int((await self._call("BackfillSchedule", request)).runs)

    async def preview(
        self, *, after: datetime | None = None, count: int = 5, **timing: Unpack[Timing]
    ) -> tuple[datetime, ...]:
        """Return the first `count` ticks that a schedule would have after a time, or from now.

        Args:
            after: The ticks are after this time. Default: now.
            count: How many ticks to return, 1 to 1,000.
        """
        _keywords.check(timing, Timing.__annotations__, ("after", "count"))
        request = pb.PreviewScheduleRequest(
            schedule=_schedule_info.timing_message(timing),
            from_time=_options.timestamp("after", after),
            count=count,
        )
        return _schedule_info.times_of((await self._call("PreviewSchedule", request)).times)

    async def _call(self, name: str, request: Any) -> Any:
        response = getattr(pb, f"{name}Response")
        return await self._transport().call(f"ScheduleService/{name}", request, response)
