import enum
import functools
import itertools
import marshal
import pickle
import re
from asyncio import CancelledError
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Literal, TypedDict
from uuid import UUID

import pytest
from conftest import identity

from reparto import Code, Context, Fail, NoVerdict, Retry, TaskFailed, testing
from reparto._transport import wire as _wire
from reparto.v1 import task_pb2, worker_pb2


class Color(enum.Enum):
    RED = "red"


class Size(TypedDict):
    width: int


@dataclass
class Node:
    name: str
    children: "list[Node]" = field(default_factory=list)
    color: Color | None = None


@pytest.mark.parametrize(
    "kind, value",
    [
        (bytes, b"\xff"),
        (str, "año"),
        (int, 2**70),
        (None, None),
        (dict, {"a": [1, None]}),
        (tuple[int, str], (1, "a")),
        (tuple[float, ...], (1.5, 2)),
        (set[UUID], {UUID(int=5)}),
        (dict[str, Decimal], {"a": Decimal("0.10")}),
        (datetime, datetime(2030, 1, 2, tzinfo=timezone.utc)),
        (Size, {"width": 3}),
        (Node, Node("a", [Node("b", color=Color.RED)])),
        (task_pb2.Failure, task_pb2.Failure(reason="X")),
        (str | None, "text"),
        (str | None, None),
        (Literal["a", "b"], "a"),
    ],
)
def test_value_survives_a_round_trip(kind, value):
    assert testing.call(identity(kind), value) == value


@pytest.mark.parametrize(
    "kind, payload, problem",
    [
        (str, b"\xff", "utf-8"),
        (int, True, "$: expected int, got bool"),
        (dict, b"{", "Expecting"),
        (Node, {"name": "a", "children": [{}]}, "$.children[0]: missing name"),
        (Node, {"name": "a", "color": "blue"}, "$.color: expected one of ['red']"),
        (tuple[int, int], [1], "expected 2 items"),
        (Literal[1, 2], 3, "expected one of [1, 2]"),
    ],
)
def test_invalid_payload_names_the_place(kind, payload, problem):
    with pytest.raises(Fail, match=re.escape(problem)) as raised:
        testing.call(identity(kind), payload)
    assert raised.value.reason == "INVALID_PAYLOAD"


def test_unknown_keys_are_ignored():
    assert testing.call(identity(Node), {"name": "a", "new": 1}) == Node("a")


def test_codec_replaces_annotations():
    assert testing.call(lambda n: n * 1j, marshal.dumps(2), codec=marshal) == 2j


def test_handler_may_be_any_callable():
    class Scale:
        async def __call__(self, ctx: "Context", n: "int", factor=2) -> "int":
            return n * factor

    assert testing.call(Scale(), 2) == 4
    assert testing.call(functools.partial(Scale(), factor=5), 2) == 10
    assert testing.call(lambda: "none") == b"none"
    assert testing.call(lambda ctx: ctx.attempt, attempt=3) == b"3"


def test_call_reports_progress_and_cancellation():
    def handler(ctx):
        ctx.progress(150, "bad \udcff")
        ctx.raise_if_cancelled()

    reports = []
    with pytest.raises(CancelledError):
        testing.call(handler, cancelled=True, on_progress=lambda *report: reports.append(report))
    assert reports == [(100, r"bad \udcff")]


def test_durations():
    assert [Retry(after=d).after for d in (2, "1h30m", "250ms", timedelta(1))] == [
        2,
        5400,
        0.25,
        86400,
    ]
    assert Retry(after=-1).after == 0.001  # now; 0 would mean the backoff
    for invalid in "5", "soon", float("nan"), float("inf"):
        with pytest.raises(ValueError, match="invalid after"):
            Retry(after=invalid)


def test_errors_can_cross_processes():
    for error in (
        TaskFailed("A", "b", "c"),
        NoVerdict(Code.ABORTED, "A", "b", task_id="c"),
        Retry(after=1),
    ):
        assert vars(pickle.loads(pickle.dumps(error))) == vars(error)


@pytest.mark.parametrize("size", [0, 1, 127, 128, 16383, 16384, 1 << 21])
def test_frames_equal_those_of_protobuf(size):
    data = b"x" * size
    number, encoded = next(itertools.islice(_wire.numbers(), size, None))
    frame = _wire.task_frame(encoded, task_pb2.StreamTask(function="f").SerializeToString(), data)
    task = task_pb2.StreamTask(number=number, function="f", payload=data)
    assert list(task_pb2.SubmitStreamRequest.FromString(frame * 2).tasks) == [task, task]

    frame = _wire.result_frame("t" * 128, size, 2**64 - 1, data)
    result = worker_pb2.TaskResult(task_id="t" * 128, attempt=size, token=2**64 - 1, result=data)
    assert list(worker_pb2.WorkRequest.FromString(frame).task_results) == [result]


def test_results_are_read_by_columns_only_if_they_align():
    kinds = [{"result": b"a"}, {"result": b"b"}, {}, {"failure": {}}, {"error": {}}]
    for row in itertools.product(kinds, repeat=3):
        outcomes = [{"number": n, "task_id": "t", **kind} for n, kind in enumerate(row, 127)]
        frame = task_pb2.SubmitStreamResponse(outcomes=outcomes)
        results = _wire.results(frame.SerializeToString())
        if all("result" in kind for kind in row) or not any(row):
            assert list(results) == [(outcome.number, outcome.result) for outcome in frame.outcomes]
        else:
            assert results is None
