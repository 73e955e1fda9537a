"""Reads the schedules in the settings."""

from __future__ import annotations

import re
from typing import Any

from django.conf import settings

from .. import _keywords
from .._client.graphs import Step
from .._client.schedule_info import ScheduleOptions, put_request
from . import _arguments, _functions
from ._call import Call, step_of
from ._config import Config
from ._framework import InvalidTask

Definition = tuple[Step[bytes], ScheduleOptions]

# The publisher writes a disputed schedule back with its version, which would undo the count of a
# tick in between. Each start of a worker would fail on if_version.
_OPTIONS = [n for n in ScheduleOptions.__annotations__ if n not in ("runs_left", "if_version")]
_CRON = {"minute": (0, 59), "hour": (0, 23), "day": (1, 31), "month": (1, 12), "weekday": (0, 7)}


def id_prefix(config: Config) -> str:
    return config.in_namespace(f"{config.prefix}:")


def definitions(config: Config) -> dict[str, Definition]:
    """Return the schedules by ID, or raise ValueError."""
    found = {}
    for name, entry in (config.schedules or {}).items():
        try:
            if not re.fullmatch(r"[A-Za-z0-9._:-]{1,96}", id := f"{id_prefix(config)}{name}"):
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
    _arguments.check(task, args, kwargs)
    step = step_of(config, task, Call.of(task, args, kwargs))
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
