"""Asks the balancer whether waits are over, and races them with their timeouts."""

import logging
from collections.abc import Callable, Sequence

from .._errors import Fail
from .._inputs import Input
from .._time import Duration, milliseconds, seconds_left
from ..v1 import worker_pb2 as pb
from . import pages
from .activity import Activity
from .blocking import done_within, either, result_of
from .call import Call
from .host import Host
from .saves import Answer

log = logging.getLogger("reparto")

_FIRST_PAUSE, _LONGEST_PAUSE = 1.0, 30.0  # seconds
_LONG_SLEEP_MS = 60_000
# How long the answer to a wait may follow that to its timeout: the balancer reads outcomes first.
_OVERTAKING_SECONDS = 1.0


def timeout_ms(timeout: Duration | None) -> int | None:
    """Convert the timeout of a wait, or raise Fail."""
    try:
        return None if timeout is None else milliseconds(seconds_left("timeout", timeout))
    except ValueError as error:
        raise Fail(str(error), reason="INVALID_STEP") from None


class Waits:
    """Those of one attempt. Any thread may use it.

    `accept` gets the name, a save and its answer. It returns that answer, or raises its error.
    """

    def __init__(
        self,
        task: pb.AssignTask,
        host: Host,
        activity: Activity,
        outcomes: dict[str, Input],
        accept: Callable[[str, pb.Save, pb.Saved | None], pb.Saved],
    ) -> None:
        #: The names of the children that only an answer ends.
        self.manual: set[str] = set()
        #: The names of the sleeps that are known to be over.
        self.slept = {step.name for step in task.steps if step.slept}
        self._host, self._activity = host, activity
        self._outcomes, self._accept = outcomes, accept
        self._warned: set[str] = set()  # the names of waits

    async def until(self, call: Call, wait: pb.Suspend, children: Sequence[pb.Child] = ()) -> bool:
        """Return True when a wait is over, or False if the call's limit is over first.

        It starts `children` in its first save, unless that limit is over already.
        """
        limit = call.limit
        if limit and limit.sleep_name in self.slept:
            return False
        race = [wait, limit] if limit else [wait]
        if winner := await self._ask(race, children):
            return winner is wait
        activity, pause = self._activity, _FIRST_PAUSE
        with activity.waiting(call, race, self._is_open_ended(wait)):
            # While other steps keep the handler here, ask again: they may depend on this wait.
            while not winner and not await done_within(activity.over, pause):
                winner = await self._ask(race)
                pause = min(2 * pause, _LONGEST_PAUSE)
        activity.raise_if_suspended()
        if not winner:
            activity.raise_if_over()
        return winner is wait

    def _is_open_ended(self, wait: pb.Suspend) -> bool:
        if wait.signal:
            return True
        if wait.sleep_name:
            return bool(wait.sleep_ms > _LONG_SLEEP_MS)
        manual = (child in self.manual for child in wait.children)
        return all(manual) if wait.any else any(manual)

    async def _ask(
        self, race: list[pb.Suspend], children: Sequence[pb.Child] = ()
    ) -> pb.Suspend | None:
        """Return the first of a wait and its limit that is over. It may remove the limit."""
        wait = race[0]
        save = pb.Save(children=children, wait=wait)
        answer = self._host.send(save)
        if len(race) == 1:
            return wait if await self._is_ready(save, answer) and self._is_known(wait) else None
        limit = pb.Save(wait=race[1])
        limit_answer = self._host.send(limit)  # at once, since the balancer may hold either answer
        await result_of(either(either(answer, limit_answer), self._activity.over))
        if not answer.done() and await self._is_ready(limit, limit_answer):
            if not await done_within(answer, _OVERTAKING_SECONDS):
                return race[1]
        if not await self._is_ready(save, answer):
            return race[1] if await self._is_ready(limit, limit_answer) else None
        if self._is_known(wait):
            return wait
        del race[1]  # the wait has won, and the next attempt fetches its result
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
            self.slept.add(name)
        return bool(saved.ready)

    def _is_known(self, wait: pb.Suspend) -> bool:
        known = (child in self._outcomes for child in wait.children)
        return any(known) if wait.any else all(known)


def name_of(wait: pb.Suspend) -> str:
    return str(wait.sleep_name or wait.signal or wait.children[0])
