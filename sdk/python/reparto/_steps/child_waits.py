"""Decides what has ended a wait for children: which child, or the timeout."""

from collections.abc import Awaitable, Callable, Container, Mapping, Sequence

from .._worker.inputs import Input
from ..v1 import task_pb2
from ..v1 import worker_pb2 as pb
from .call import Call
from .course import Course
from .records import Kind, key_of
from .waits import Waits, race_of


class ChildWaits:
    """Those of one attempt. Any thread may use it. `ids` has the names of the existing children."""

    def __init__(
        self, course: Course, waits: Waits, ids: Container[str], outcomes: Mapping[str, Input]
    ) -> None:
        self._course, self._waits, self._ids, self._outcomes = course, waits, ids, outcomes

    async def finish(
        self, call: Call, wait: pb.Suspend, fetch: Callable[[], Awaitable[None]]
    ) -> None:
        """Return in the turn of a wait, or of its timeout. `fetch` waits for missing outcomes."""
        scope = self._course.scope_of(call)
        scope.compete(call, race_of(call, wait), is_new=wait.children[0] not in self._ids)
        if fetches := not self._waits.is_known(wait):
            await fetch()
        limit = None if call.timeout or call.past else call.limit
        if limit and (child := self.deciding(wait)).unseen:
            end = self._waits.slept.get(limit.sleep_name, 0)
            if fetches and not end:
                end = await self._waits.end_of(limit)
            if 0 < end < child.end_us:
                call.timeout = key_of(Kind.SLEEP, limit.sleep_name)
        await scope.turn(call)

    async def fetch_earlier(self, call: Call, wait: pb.Suspend) -> None:
        """Get the outcome of a child that has ended before those that are known, if one has."""
        missing = [name for name in wait.children if name not in self._outcomes]
        if missing and self._waits.is_known(wait):
            others = pb.Suspend(children=missing, any=True)
            if 0 < await self._waits.end_of(others) < self.deciding(wait).end_us:
                await self.fetch(call, others)

    def deciding(self, wait: pb.Suspend) -> task_pb2.Input:
        """Return the outcome that has ended a wait."""
        known = (self._outcomes[name]._input for name in wait.children if name in self._outcomes)
        return (min if wait.any else max)(known, key=lambda child: int(child.end_us))

    async def fetch(self, call: Call, wait: pb.Suspend, children: Sequence[pb.Child] = ()) -> None:
        """Start `children`, and return with the outcomes of a wait or with its timeout."""
        if not await self._waits.until(call, wait, children) and call.limit:
            call.timeout = key_of(Kind.SLEEP, call.limit.sleep_name)
