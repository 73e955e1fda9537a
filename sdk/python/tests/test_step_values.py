"""The value of a step comes back as it was; otherwise that is logged or refused."""

import enum
import json
import pickle
import sys
import uuid
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

import pytest

from reparto import Context, Fail, testing
from reparto._steps import values
from reparto.v1.task_pb2 import Failure


@dataclass
class Line:
    price: Decimal


class Size(enum.IntEnum):
    SMALL = 1


class Point(NamedTuple):
    x: int
    at: object


@dataclass(frozen=True)
class Event:
    at: datetime


@dataclass
class Loose:
    content: Any


@dataclass
class Rounding:
    amount: float

    def __post_init__(self) -> None:
        self.amount = round(self.amount, 1)

    @classmethod
    def of(cls, amount: float) -> "Rounding":
        made = cls(0)
        made.amount = amount
        return made


NOON = datetime(2026, 1, 1, 12, tzinfo=ZoneInfo("Europe/Berlin"))
REPEATED_HOUR = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=NOON.tzinfo)


def through_step(function: Any, **options: Any) -> object:
    found = []
    testing.call(lambda ctx: found.append(ctx.step("it", function, **options)))
    return found[0]


@pytest.mark.parametrize(
    "value",
    [
        *(None, True, 2**70, 1.0, "", "12", b"\xff", [1, {"a": None}], (1, "a"), {1}),
        *(Decimal("0.10"), uuid.UUID(int=1), datetime(2026, 1, 1, tzinfo=timezone.utc)),
        *(Line(Decimal(1)), Size.SMALL, {"$class": "builtins:int", "value": 1}),
        *([Line(Decimal(1))], {1: "a"}, [(1, b"a")], 1j, [float("inf")], [Size.SMALL], (1, (2,))),
        *({"at": NOON, "ids": {uuid.UUID(int=1)}}, {"$class": {"zones": {}}}, [Point(1, NOON)]),
        *(NOON, REPEATED_HOUR, [NOON, NOON.astimezone(ZoneInfo("Europe/Paris"))], Event(NOON)),
    ],
)
def test_value_without_a_declared_type_keeps_its_class(value: object) -> None:
    assert repr(through_step(lambda: value)) == repr(value)


@pytest.mark.parametrize(
    ("value", "kind"),
    [(Failure(reason="A"), Failure), (range(3), pickle)],
)
def test_value_without_json_needs_its_type(value: object, kind: Any) -> None:
    with pytest.raises(Fail, match="can't save the value of 'it'"):
        through_step(lambda: value)
    copy = through_step(lambda: value, returns=kind)
    assert copy == value and copy is not value


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        (NOON, datetime),
        ({"a": [Event(NOON)]}, dict[str, list[Event]]),
        ({NOON: (1, REPEATED_HOUR)}, dict[datetime, tuple[int, datetime]]),
    ],
)
def test_value_with_a_declared_type_keeps_its_zones(value: object, kind: Any) -> None:
    assert repr(through_step(lambda: value, returns=kind)) == repr(value)


def test_type_that_is_declared_later_reads_a_nested_value() -> None:
    stored = values.encode("it", {1: [Event(NOON)]}, Any)
    assert repr(values.decode("it", stored, dict[int, list[Event]])) == repr({1: [Event(NOON)]})


@pytest.mark.parametrize(
    ("value", "as_in_0_4_0"),
    [
        (NOON, {"$class": "datetime:datetime", "value": "2026-01-01T12:00:00+01:00"}),
        ([Size.SMALL], {"$class": "builtins:list", "value": [1]}),
        ({"a": [1]}, {"a": [1]}),
    ],
)
def test_older_workers_overlook_the_hints(value: object, as_in_0_4_0: object) -> None:
    assert json.loads(values.encode("it", value, Any)) == as_in_0_4_0


def test_stored_formats_stay_readable() -> None:
    old = b'{"$class":"datetime:datetime","value":"2026-01-01T12:00:00+01:00"}'
    assert values.decode("it", old, Any).isoformat() == NOON.isoformat()
    hints = b'{"$class":{"zones":{"2026-01-01T12:00:00+01:00":["Europe/Berlin"]}},'
    assert repr(values.decode("it", hints + old[1:], Any)) == repr(NOON)
    pairs = b'{"$class":"builtins:dict","value":[[1,%s]]}' % old
    nested = hints + b'"$class":"reparto:nested","value":%s}' % pairs
    assert repr(values.decode("it", nested, Any)) == repr({1: NOON})


def test_change_is_logged_once_and_lost_digits_are_refused(caplog: Any) -> None:
    for _ in range(2):
        assert through_step(lambda: Loose((1, 2))) == Loose([1, 2])
    [warning] = caplog.messages
    assert "'it'" in warning and "tuple at $.content" in warning
    with pytest.raises(Fail, match=r"the number 1.25 at \$.amount would come back as 1.2"):
        through_step(lambda: Rounding.of(1.25))


def test_annotation_declares_the_type() -> None:
    def lines() -> "list[Line]":
        return [Line(Decimal(1))]

    def wrong() -> int:
        return "1"

    assert through_step(lines) == lines()
    with pytest.raises(Fail, match="'it'.*expected int"):
        through_step(wrong)


def test_class_that_has_moved_is_not_imported_and_its_type_reads_it() -> None:
    stored = b'{"$class":"this:Line","value":{"price":"1"}}'
    with pytest.raises(Fail, match="'it'.*this:Line.*returns="):
        values.decode("it", stored, Any)
    assert "this" not in sys.modules and values.decode("it", stored, Line) == Line(Decimal(1))


def test_call_begins_at_its_checkpoints_and_skips_sleeps() -> None:
    async def handler(ctx: Context) -> list[int | None]:
        await ctx.sleep_durably("nap", "1d")
        await ctx.checkpoint("cursor", ctx.saved("cursor") + 1)
        return [ctx.saved("cursor"), ctx.saved("other")]

    assert testing.call(handler, checkpoints={"cursor": 4}) == [5, None]
