"""The classes whose values are strings in JSON."""

import base64
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path, PurePath, PurePosixPath
from typing import Any
from uuid import UUID

_DURATION = re.compile(r"(-?)P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d{1,6}))?S)?)?")
_TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")


def is_timestamp(text: str) -> bool:
    """Report whether a text is a time of RFC 3339, as other languages write a datetime."""
    return bool(_TIMESTAMP.fullmatch(text))


def _parse_duration(text: str) -> timedelta:
    if not (match := _DURATION.fullmatch(text)) or text[-1] in "PT":
        raise ValueError("not a duration of ISO 8601")
    sign, *whole, fraction = match.groups("0")
    days, hours, minutes, seconds = map(int, whole)
    duration = timedelta(days, seconds, int(fraction.ljust(6, "0")), 0, minutes, hours)
    return -duration if sign else duration


def _format_duration(value: timedelta) -> str:
    size = abs(value)
    days = f"{size.days}D" if size.days else ""
    seconds = f"{size.seconds}.{size.microseconds:06}".rstrip("0").rstrip(".")
    return f"{'-' if value.days < 0 else ''}P{days}T{seconds}S"


#: The functions raise ValueError or ArithmeticError for another text.
PARSERS: dict[type, Callable[[str], Any]] = {
    datetime: lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")),
    date: date.fromisoformat,
    time: lambda text: time.fromisoformat(text.replace("Z", "+00:00")),
    timedelta: _parse_duration,
    Decimal: Decimal,
    UUID: UUID,
    bytes: lambda text: base64.b64decode(text, validate=True),
    bytearray: lambda text: bytearray(base64.b64decode(text, validate=True)),
    Path: Path,
    PurePath: PurePath,
    PurePosixPath: PurePosixPath,
}


def text_of(value: object) -> str | None:
    """Return None for a value of another class."""
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, (Decimal, UUID, PurePath)):
        return str(value)
    if isinstance(value, timedelta):
        return _format_duration(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    return None
