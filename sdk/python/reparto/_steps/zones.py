"""Keeps the time zones of the datetimes in a value, of which JSON has only the offsets."""

import contextlib
import dataclasses
from collections import deque
from collections.abc import Callable
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from .._json import models

#: For the text of each datetime, the zone of each occurrence; empty for one that has none.
Zones = dict[str, list[str]]

_LEAVES = frozenset([type(None), bool, int, float, str, bytes])
_COLLECTIONS = list, tuple, set, frozenset, deque


def of(value: object, on_loss: Callable[[datetime], object] = lambda moment: None) -> Zones:
    """Return the zones in a value. `on_loss` gets each datetime whose zone has no name."""
    found: Zones = {}

    def note(moment: datetime) -> datetime:
        if zone := moment.tzinfo:
            key = zone.key if isinstance(zone, ZoneInfo) else None
            found.setdefault(moment.isoformat(), []).append(key or "")
            if not key and zone.utcoffset(None) is None:
                on_loss(moment)
        return moment

    _mapped(value, note)
    return {text: keys for text, keys in found.items() if any(keys)}


def restore(value: object, zones: Zones) -> Any:
    """Give the datetimes in a value their zones. It may change the value in place."""
    left = {text: iter(keys) for text, keys in zones.items()}

    def rezone(moment: datetime) -> datetime:
        if key := next(left.get(moment.isoformat(), iter(())), ""):
            with contextlib.suppress(LookupError, ValueError, OSError):  # this machine lacks it
                zone = ZoneInfo(key)
                for fold in 0, 1:
                    zoned = moment.replace(tzinfo=zone, fold=fold)
                    if zoned.utcoffset() == moment.utcoffset():
                        return zoned
                return moment.astimezone(zone)  # the zone's rules have changed
        return moment

    return _mapped(value, rezone)


def _mapped(value: Any, change: Callable[[datetime], datetime]) -> Any:
    """Return the value itself unless a datetime in it has changed."""
    kind = type(value)
    if kind in _LEAVES:
        return value
    if isinstance(value, datetime):
        return change(value)
    if isinstance(value, dict):
        pairs = list(value.items())
        if (changed := _mapped(pairs, change)) is not pairs:
            value.clear()
            for key, item in changed:
                value[key] = item
    elif isinstance(value, _COLLECTIONS):
        if _LEAVES.issuperset(map(type, value)):
            return value
        items = [_mapped(item, change) for item in value]
        if any(new is not old for new, old in zip(items, value, strict=True)):
            return getattr(kind, "_make", kind)(items)
    else:
        for name in _field_names(value):
            field = getattr(value, name, None)
            if (changed := _mapped(field, change)) is not field:
                object.__setattr__(value, name, changed)  # it may be frozen
    return value


def _field_names(value: Any) -> list[str]:
    if models.is_model(type(value)):
        return list(models.declared(type(value)))
    if dataclasses.is_dataclass(type(value)):
        return [field.name for field in dataclasses.fields(value)]
    return []
