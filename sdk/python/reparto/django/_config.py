"""The OPTIONS of one entry in the setting TASKS."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, Task

from .. import _keywords
from .._backoff import Backoff
from .._environment import DEFAULT_ADDRESS
from .._options import ClientOptions
from .._text import quote
from ._task import check_definition

#: The balancer's own defaults suit remote calls. These attempts span about five hours.
_FOR_JOBS = {
    "retry_on": None,
    "max_attempts": 15,
    "backoff": Backoff(initial="5s", maximum="1h", jitter=0.2),
    "failed_retention": "7d",
}

_TYPES: dict[str, type] = {
    "address": str,
    "outbox": str,
    "prefix": str,
    "function_per_task": bool,
    "defaults": dict,
    "schedules": dict,
    "worker": dict,
    "configure_worker": str,
}


@dataclasses.dataclass(frozen=True)
class Config:
    """The guide for Django describes each option. `access` has those of `ClientOptions`."""

    alias: str
    access: ClientOptions
    prefix: str
    address: str = DEFAULT_ADDRESS
    outbox: str = ""
    function_per_task: bool = True
    defaults: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    schedules: Mapping[str, Any] | None = None
    worker: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    configure_worker: str = ""

    def options_of(self, task: Task) -> dict[str, Any]:
        return {**_FOR_JOBS, **self.defaults, **getattr(task, "options", {})}


def parse(alias: str, options: Mapping[str, Any]) -> Config:
    """Raise TypeError or ValueError for an invalid option. None selects the default."""
    if not isinstance(options, Mapping):
        raise TypeError(f"found a {type(options).__name__}: give a dict")
    _keywords.check(options, [*_TYPES, *ClientOptions.__annotations__])
    access: Any = {name: value for name, value in options.items() if value is not None}
    own = {name: access.pop(name) for name in _TYPES if name in access}
    for name, value in own.items():
        if not isinstance(value, _TYPES[name]):
            raise TypeError(f"invalid {name} {quote(value)}: give a {_TYPES[name].__name__}")
    check_definition(own.get("defaults", {}))
    own.setdefault("prefix", "django" if alias == DEFAULT_TASK_BACKEND_ALIAS else f"django-{alias}")
    return Config(alias, access, **own)
