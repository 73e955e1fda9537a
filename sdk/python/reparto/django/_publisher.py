"""Keeps the balancer's schedules equal to those in the settings, also while two releases run.

A worker can't tell whether another release is older, newer or gone. So it does not delete or
replace what that release has stored, but marks the schedule as disputed. A worker that still has
that definition removes the mark. If the mark stays, none is left, and the first worker prevails.

Only a definition that the schedule has not had before replaces another at once.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import time

from .._client.client import Client
from .._client.schedule_info import ScheduleInfo, info_of, put_request
from .._errors import Code, NoVerdict
from .._transport import release as _release
from .._worker.worker import Worker
from ..v1 import schedule_pb2 as pb
from . import _schedules, _upkeep
from ._config import Config

log = logging.getLogger("reparto")

# Entries in the metadata of a schedule's task.
_DIGESTS = "django-schedule"  # of its definition, and then of earlier ones
_DISPUTED = "django-schedule-disputed"

_MOST_DIGESTS = 5
_PAUSE = 5.0  # seconds between two rounds
_DISPUTE = 2 * _PAUSE  # seconds for which a mark must stay

_FINAL = Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED
_RACES = "SCHEDULE_CHANGED", "SCHEDULE_NOT_FOUND"


class Publisher:
    """Begins once the worker has connected. A refusal at first stops it, and sets `problem`."""

    def __init__(self, config: Config, worker: Worker) -> None:
        self._worker, self._prefix = worker, _schedules.id_prefix(config)
        definitions = _schedules.definitions(config)
        self._wanted = {id: put_request(id, *each) for id, each in definitions.items()}
        self._handled: set[str] = set()  # the wanted IDs that have had their first round
        self._marks: dict[str, tuple[int, float]] = {}  # the marked version, and when it was seen
        self._doing = ""  # for an error
        self.problem = ""
        if config.schedules is not None:
            _upkeep.run_beside(worker, self._run)

    async def _run(self, client: Client) -> None:
        has_published, last_problem = False, ""
        while True:
            try:
                await self._round(client)
                has_published, last_problem = True, ""
            except NoVerdict as error:
                self._marks.clear()  # other workers may have had no connection either
                problem = f"can't {self._doing}: {error}"
                if _is_final(error) and not has_published:
                    self.problem = problem
                    return self._worker.stop()
                if problem != last_problem:
                    log.warning("%s; trying again every %g s", problem, _PAUSE)
                last_problem = problem
            await asyncio.sleep(_PAUSE)

    async def _round(self, client: Client) -> None:
        self._doing = "list the schedules"
        listed = [each async for each in client.schedules.list() if not each.from_file]
        stored = {each.id: each for each in listed if each.id.startswith(self._prefix)}
        for id in self._wanted:
            self._doing = f"put the schedule {id}"
            await self._keep(client, id, stored.pop(id, None))
            self._handled.add(id)
        for id, old in stored.items():
            self._doing = f"delete the schedule {id}"
            if _DIGESTS not in old.metadata or await self._prevails(client, old):
                await self._delete(client, id)

    async def _keep(self, client: Client, id: str, old: ScheduleInfo | None) -> None:
        own, is_first = _digest(self._wanted[id]), id not in self._handled
        digests = old.metadata.get(_DIGESTS, "").split() if old else []
        if not old or not digests:
            replaces = True
        elif digests[0] == own:
            replaces = is_first or _DISPUTED in old.metadata
        else:
            replaces = is_first and own not in digests or await self._prevails(client, old)
        if not replaces:
            return
        self._marks.pop(id, None)
        request = pb.PutScheduleRequest()
        request.CopyFrom(self._wanted[id])
        history = list(dict.fromkeys([own, *digests]))[:_MOST_DIGESTS]
        request.schedule.task.metadata[_DIGESTS] = " ".join(history)
        times = info_of((await client.schedules._call("PutSchedule", request)).schedule).next_times
        if is_first or digests[:1] != [own]:
            log.info("schedule %s: the next run is %s", id, times[0] if times else "not set")

    async def _prevails(self, client: Client, old: ScheduleInfo) -> bool:
        """Dispute the schedule of another release, and report whether no worker has defended it."""
        version = old.version
        try:
            if _DISPUTED not in old.metadata:
                version = await self._mark(client, old.id)
        except NoVerdict as error:
            if error.reason in _RACES:
                return False
            if _is_final(error):
                return True  # no worker with these rights could store that definition any more
            raise
        if self._marks.get(old.id, (None,))[0] != version:
            self._marks[old.id] = version, time.monotonic()
        return time.monotonic() - self._marks[old.id][1] >= _DISPUTE

    async def _mark(self, client: Client, id: str) -> int:
        """Return the version that has the mark."""
        call = client.schedules._call
        schedule = (await call("GetSchedule", pb.GetScheduleRequest(schedule_id=id))).schedule
        schedule.task.metadata[_DISPUTED] = "true"
        request = pb.PutScheduleRequest(schedule=schedule, if_version=schedule.version)
        return int((await call("PutSchedule", request)).schedule.version)

    async def _delete(self, client: Client, id: str) -> None:
        self._marks.pop(id, None)
        try:
            await client.schedules.delete(id)
            log.warning("deleted the schedule %s, which is not in the settings", id)
        except NoVerdict as error:
            if error.reason not in _RACES:
                raise


def _is_final(error: NoVerdict) -> bool:
    return error.code in _FINAL and not _release.is_refusal(error)


def _digest(request: pb.PutScheduleRequest) -> str:
    return hashlib.sha256(request.SerializeToString(deterministic=True)).hexdigest()[:12]
