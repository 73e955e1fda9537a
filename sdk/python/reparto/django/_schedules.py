"""Puts the schedules of the settings into the balancer."""

from __future__ import annotations

import asyncio
import inspect
import logging
import re
from typing import Any

from django.conf import settings
from django.tasks.exceptions import InvalidTask

from .. import _keywords
from .._client import Client
from .._errors import Code, NoVerdict
from .._graphs import Step
from .._schedule_info import ScheduleOptions, put_request
from .._worker import Worker
from . import _functions
from ._call import Call, step_of
from ._config import Config

log = logging.getLogger("reparto")

Definition = tuple[Step[bytes], ScheduleOptions]

# Each start of a worker would reset the first, and fail on the second.
_OPTIONS = [n for n in ScheduleOptions.__annotations__ if n not in ("runs_left", "if_version")]
_CRON = {"minute": (0, 59), "hour": (0, 23), "day": (1, 31), "month": (1, 12), "weekday": (0, 7)}
_FINAL = Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED


def definitions(config: Config) -> dict[str, Definition]:
    """Return the schedules by ID, or raise ValueError."""
    found = {}
    for name, entry in (config.schedules or {}).items():
        try:
            if not re.fullmatch(r"[A-Za-z0-9._:-]{1,96}", id := f"{config.prefix}:{name}"):
                raise ValueError("with the prefix, a name has up to 96 letters, digits and ._:-")
            found[id] = _definition(config, {**entry})
        except (TypeError, ValueError, ImportError, InvalidTask) as error:
            raise ValueError(f"invalid schedule {name!r}: {error}") from error
    return found


def _definition(config: Config, entry: Any) -> Definition:
    _keywords.check(entry, ["task", "args", "kwargs", "using", *_OPTIONS])
    if not isinstance(entry.get("task"), str) or not (entry.get("cron") or entry.get("every")):
        raise ValueError('give "task" as a dotted path, and "cron" or "every"')
    task = _functions.find(entry.pop("task")).using(**entry.pop("using", {}))
    args, kwargs = entry.pop("args", ()), entry.pop("kwargs", {})
    if not isinstance(args, list | tuple) or not isinstance(kwargs, dict):
        raise TypeError('give "args" as a list, and "kwargs" as a dict')
    context = [None] if task.takes_context else []
    inspect.signature(task.func, follow_wrapped=False).bind(*context, *args, **kwargs)
    step = step_of(config, task, Call.of(task, args, kwargs))
    entry.setdefault("keep_paused", True)
    if entry.get("cron") and "TZ=" not in str(entry["cron"]):
        entry.setdefault("time_zone", settings.TIME_ZONE)
    for expression in put_request("", step, entry).schedule.cron:
        _check_cron(expression)
    return step, entry


def _check_cron(expression: str) -> None:
    """Find the usual slips. The balancer checks the whole grammar when a worker starts."""
    if expression.lstrip().startswith(("@", "TZ=", "CRON_TZ=")):
        return
    if len(fields := expression.split()) != len(_CRON):
        raise ValueError(f"invalid cron {expression!r}: give {', '.join(_CRON)}")
    for field, (name, (least, most)) in zip(fields, _CRON.items(), strict=True):
        values = re.findall(r"\d+", re.sub(r"[/#]\d+", "", field))
        if not all(least <= int(value) <= most for value in values):
            raise ValueError(f"invalid cron {expression!r}: the {name} is {least} to {most}")


class Publisher:
    """Publishes once the worker has connected. A refusal stops the worker, and sets `problem`."""

    def __init__(self, config: Config, worker: Worker) -> None:
        self._config, self._worker = config, worker
        self._wanted = definitions(config)
        self.problem = ""
        if config.schedules is not None:
            worker.on_start(self._start)
            worker.on_stop(self._stop)

    def _start(self) -> None:
        self._task = asyncio.create_task(self._run())

    async def _stop(self) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def _run(self) -> None:
        await self._worker.ready()
        own = self._worker._settings
        async with Client(own.client_address, **own.client_options) as client:
            while not await self._publish(client):  # noqa: ASYNC110 (it retries a call)
                await asyncio.sleep(5)

    async def _publish(self, client: Client) -> bool:
        """Report whether there is no use in another try."""
        doing = ""
        try:
            for id, (step, options) in self._wanted.items():
                doing = f"put the schedule {id}"
                times = (await client.schedules.put(id, step, **options)).next_times
                log.info("schedule %s: the next run is %s", id, times[0] if times else "not set")
            doing = "delete former schedules"
            async for old in client.schedules.list():
                ours = old.id.startswith(f"{self._config.prefix}:") and not old.from_file
                if ours and old.id not in self._wanted:
                    await client.schedules.delete(old.id)
                    log.warning("deleted the schedule %s, which is not in the settings", old.id)
        except NoVerdict as error:
            if error.code not in _FINAL:
                log.warning("can't %s, and will try again: %s", doing, error)
                return False
            self.problem = f"can't {doing}: {error}"
            self._worker.stop()
        return True
