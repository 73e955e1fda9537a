"""The value of a step comes back as it was, or is refused."""

import enum
import pickle
import sys
import uuid
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any

import pytest

from reparto import Context, Fail, testing
from reparto._steps import values
from reparto.v1.task_pb2 import Failure


@dataclass
class Line:
    price: Decimal


class Size(enum.IntEnum):
    SMALL = 1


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
    ],
)
def test_value_without_a_declared_type_keeps_its_class(value: object) -> None:
    assert repr(through_step(lambda: value)) == repr(value)


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        ([Line(Decimal(1))], list[Line]),
        ({1: "a"}, dict[int, str]),
        ([(1, b"a")], list[tuple[int, bytes]]),
        (Failure(reason="A"), Failure),
        (1j, pickle),
    ],
)
def test_value_that_would_change_needs_its_type(value: object, kind: Any) -> None:
    with pytest.raises(Fail, match="can't save the value of 'it'"):
        through_step(lambda: value)
    copy = through_step(lambda: value, returns=kind)
    assert copy == value and copy is not value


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
