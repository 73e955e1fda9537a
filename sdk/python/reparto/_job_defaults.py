"""The options that a job's tasks get by default. These defaults are the same in all SDKs."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from ._backoff import Backoff
from ._retention_mark import WEEK, DefaultRetention
from ._time import seconds

_HOUR = 3600
_DAY = 24 * _HOUR

_ATTEMPTS = 20
_ATTEMPT_TIMEOUT = _HOUR / 2
_FIRST_PAUSE = 1
_JITTER = 0.2

_OF_SUBMIT = "max_attempts", "attempt_timeout", "priority"
_DURATIONS = "attempt_timeout", "time_to_live", "retention", "failed_retention"
_NO_BACKOFF = Backoff()


def of_definition(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options of a job's definition, with default attempts, timeout and backoff."""
    chosen = {name: value for name, value in given.items() if _is_set(name, value)}
    backoff = complete_backoff(chosen.get("backoff", _NO_BACKOFF))
    defaults = {"max_attempts": _ATTEMPTS, "attempt_timeout": _ATTEMPT_TIMEOUT}
    return {**defaults, **chosen, "backoff": backoff}


def complete(options: dict[str, Any], defined: Mapping[str, Any], *, durable: bool) -> None:
    """Fill in the options that the caller has not set for one task, from the job's definition."""
    for name, value in defined.items():
        applies = durable or name in _OF_SUBMIT
        is_replaced = name == "time_to_live" and options.get("expire_at") is not None
        if applies and not is_replaced and not _is_set(name, options.get(name)):
            options[name] = value
    if not durable:
        return
    if options["backoff"] is not defined["backoff"]:
        options["backoff"] = complete_backoff(options["backoff"])
    if not _is_set("failed_retention", options.get("failed_retention")):
        retention = seconds("retention", options.get("retention") or 0)
        options["failed_retention"] = DefaultRetention(max(WEEK, retention))


def complete_backoff(backoff: Any) -> Any:
    """Return `backoff` with a job's defaults in the fields that are 0.

    A value that is not a `Backoff` is returned unchanged, for the caller to reject.
    """
    if not isinstance(backoff, Backoff):
        return backoff
    initial = seconds("backoff.initial", backoff.initial or 0) or _FIRST_PAUSE
    longest = _HOUR if initial < _HOUR else _DAY
    maximum = seconds("backoff.maximum", backoff.maximum or 0) or longest
    jitter = _JITTER if backoff == _NO_BACKOFF else backoff.jitter
    return dataclasses.replace(backoff, initial=initial, maximum=maximum, jitter=jitter)


def _is_set(name: str, value: Any) -> bool:
    """Report whether an option has a value.

    Zero counts as unset, so that the SDK fills in its default for jobs. If the SDK sent the zero,
    the balancer would apply a different default.
    """
    if not value:
        return False
    if name in _DURATIONS:
        return seconds(name, value) > 0
    return bool(value != _NO_BACKOFF)
