"""Asks the balancer whether waits are over, and races them with their timeouts."""

import logging
from collections.abc import Callable, Sequence

from .. import _unfit
from .._time import Duration, milliseconds, seconds_left
from .._worker.inputs import Input
from ..v1 import worker_pb2 as pb
from . import pages
from .blocking import done_within, either, promise, result_of
from .call import Call
from .course import Course
from .host import Host
from .polls import Poll, Poller
from .saves import Answer

log = logging.getLogger("reparto")

# Seconds between the questions of one wait, which matter if the balancer refuses polls.
_FIRST_PAUSE, _LONGEST_PAUSE = 1.0, 30.0
_LONG_SLEEP_MS = 60_000
# How long the answer to a wait may follow that to its timeout: the balancer reads outcomes first.
_OVERTAKING_SECONDS = 1.0


def timeout_ms(timeout: Duration | None) -> int | None:
    """Convert the timeout of a wait, or raise Fail."""
    try:
        return None if timeout is None else milliseconds(seconds_left("timeout", timeout))
    except ValueError as error:
        raise _unfit.sdk_fail(str(error), reason="INVALID_STEP") from None


class Waits:
    """Those of one attempt. Any thread may use it.

    `accept` gets the name, a save and its answer. It returns that answer, or raises its error.
    """

    def __init__(
        self,
        task: pb.AssignTask,
        host: Host,
        course: Course,
        outcomes: dict[str, Input],
        accept: Callable[[str, pb.Save, pb.Saved | None], pb.Saved],
    ) -> None:
        #: The names of the children that only an answer ends.
        self.manual: set[str] = set()
        #: The ends of the sleeps that are known to be over, by name; 0 if unknown.
        self.slept = {step.name: step.end_us for step in task.steps if step.slept}
        self._host, self._course, self._activity = host, course, course.activity
        self._poller = Poller(host)
        self._outcomes, self._accept = outcomes, accept
        self._warned: set[str] = set()  # the names of waits

    async def until(self, call: Call, wait: pb.Suspend, children: Sequence[pb.Child] = ()) -> bool:
        """Return True when a wait is over, or False if the call's limit is over first.

        It starts `children` in its first save, unless that limit is over already.
        """
        race = race_of(call, wait)
        if call.limit and call.limit.sleep_name in self.slept:
            # An assignment lacks the failure of a child until a wait has returned it.
            if not (wait.children and await self.end_of(wait)):
                return False
            race = [wait]
        if winner := await self._ask(call, race, children):
            return winner is wait
        activity, pause = self._activity, _FIRST_PAUSE
        with activity.waiting(call, race, self._is_open_ended(wait)):
            # While other steps keep the handler here, ask again: they may depend on this wait.
            while not winner and await self._pause(call, race, pause):
                winner = await self._ask(call, race)
                pause = min(2 * pause, _LONGEST_PAUSE)
        activity.raise_if_suspended()
        if not winner:
            activity.raise_if_over()
        return winner is wait

    async def end_of(self, wait: pb.Suspend) -> int:
        """Return when a wait has ended; 0 if it has not, or if the balancer can't tell."""
        ends = await result_of(Poll(self._host, [[wait]]).ends)
        return ends[0] if ends else 0

    async def _pause(self, call: Call, race: list[pb.Suspend], seconds: float) -> bool:
        """Return when the race may be over, and report whether the attempt still lasts."""
        call.woken = promise()
        with self._poller.watching(call, race):
            await done_within(either(call.woken, self._activity.over), seconds)
        return not self._activity.over.done()

    def _is_open_ended(self, wait: pb.Suspend) -> bool:
        if wait.signal or wait.signals:
            return True
        if wait.sleep_name:
            return bool(wait.sleep_ms > _LONG_SLEEP_MS)
        manual = (child in self.manual for child in wait.children)
        return all(manual) if wait.any else any(manual)

    async def _ask(
        self, call: Call, race: list[pb.Suspend], children: Sequence[pb.Child] = ()
    ) -> pb.Suspend | None:
        """Return the first of a wait and its limit that is over. It may remove the limit."""
        wait = race[0]
        save = pb.Save(children=children, wait=wait)
        answer = self._host.send(save)
        if len(race) == 1:
            return self._won(call, race) if await self._is_ready(save, answer) else None
        limit = pb.Save(wait=race[1])
        limit_answer = self._host.send(limit)  # at once, since the balancer may hold either answer
        await result_of(either(either(answer, limit_answer), self._activity.over))
        if not answer.done() and await self._is_ready(limit, limit_answer):
            if not await done_within(answer, _OVERTAKING_SECONDS):
                return race[1]
        if not await self._is_ready(save, answer):
            return race[1] if await self._is_ready(limit, limit_answer) else None
        return self._won(call, race)

    def _won(self, call: Call, race: list[pb.Suspend]) -> pb.Suspend | None:
        """Return a wait that is over, unless only the next attempt can fetch its result."""
        if self.is_known(race[0]):
            return race[0]
        del race[1:]
        self._course.scope_of(call).withdraw(call)
        return None

    async def _is_ready(self, save: pb.Save, answer: Answer) -> bool:
        name = name_of(save.wait)
        await result_of(either(answer, self._activity.over))  # it may be held for minutes
        if not answer.done():
            self._activity.raise_if_over()
        saved = self._accept(name, save, answer.result())
        await pages.complete(saved, self._host.send)
        if saved.warning and name not in self._warned:
            self._warned.add(name)
            log.warning("%s: %s", self._host.label, saved.warning)
        for each in saved.inputs:
            if each.state and not each.HasField("result_download"):  # the next attempt fetches it
                self._outcomes[each.name] = Input(each)
        if saved.ready and save.wait.sleep_name:
            self.slept[name] = max(saved.end_us, default=0)
        return bool(saved.ready)

    def is_known(self, wait: pb.Suspend) -> bool:
        """Report whether the outcomes that end a wait are here."""
        known = (child in self._outcomes for child in wait.children)
        return any(known) if wait.any else all(known)


def race_of(call: Call, wait: pb.Suspend) -> list[pb.Suspend]:
    return [wait, call.limit] if call.limit else [wait]


def name_of(wait: pb.Suspend) -> str:
    return str(wait.sleep_name or wait.signal or (wait.signals or wait.children)[0])
