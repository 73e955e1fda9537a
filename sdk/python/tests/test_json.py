"""A value arrives unchanged, or there is an error. The types themselves are drawn at random."""

import enum
import functools
import json
import operator
import os
import re
import threading
import typing
from collections import OrderedDict, deque
from dataclasses import dataclass, field, make_dataclass
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, TypedDict, TypeVar
from uuid import UUID

import pydantic
import pytest
from conftest import identity
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from typing_extensions import NotRequired, Required

from reparto import Fail, _codecs, _json, testing

T = TypeVar("T")
seeded = settings(
    derandomize=True,
    database=None,
    phases=[Phase.generate],  # shrinking these strategies takes minutes
    deadline=None,
    max_examples=int(os.environ.get("REPARTO_TEST_EXAMPLES", 200)),
    suppress_health_check=list(HealthCheck),
)


class Color(enum.Enum):
    RED = "red"
    ONE = 1
    PAIR = (1, 2)


class Level(enum.IntEnum):
    LOW = 1


class Right(enum.Flag):
    READ = 1
    WRITE = 2


@dataclass
class Box(Generic[T]):
    item: T


@dataclass
class Crate(Box[list[T]]):
    label: T


@dataclass
class Charge:
    order: int


@dataclass
class Refund:
    order: int
    cents: int = 0


class Point(NamedTuple):
    x: int
    y: float = 0.0


class Mail(TypedDict):
    to: str
    cc: "NotRequired[str]"


class Draft(TypedDict, total=False):
    to: "Required[str]"


ZONES = st.none() | st.integers(-600, 600).map(lambda n: timezone(timedelta(minutes=n)))
FLOATS = st.floats(allow_nan=False, allow_infinity=False)
TEXTS = st.text() | st.sampled_from(["1", "null", "red", "2027-01-02", "PT1S", str(UUID(int=1))])
KEYS = [
    (str, TEXTS),
    (int, st.integers() | st.sampled_from([1, 2**53 + 1, 10**400])),
    (float, FLOATS),
    (bool, st.booleans()),
    (bytes, st.binary()),
    (UUID, st.uuids()),
    (Decimal, st.decimals(allow_nan=False)),
    (date, st.dates()),
    (datetime, st.datetimes(timezones=ZONES).map(lambda value: value.replace(fold=0))),
    (time, st.times(timezones=ZONES).map(lambda value: value.replace(fold=0))),
    (timedelta, st.timedeltas()),
    (PurePosixPath, st.text().map(PurePosixPath)),
    (Level, st.sampled_from(Level)),
    (Right, st.integers(1, 3).map(Right)),
    (Literal[0, False, "a"], st.sampled_from([0, "a"])),
    (NewType("Id", int), st.integers()),
]
LEAVES = KEYS + [
    (None, st.none()),
    (Color, st.sampled_from(Color)),
    (Literal[0, False], st.sampled_from([0, False])),
    (Point, st.builds(Point, st.integers(), FLOATS)),
    (Charge, st.builds(Charge, st.integers())),
    (Refund, st.builds(Refund, st.integers(), st.integers())),
    (Mail, st.fixed_dictionaries({"to": TEXTS}, optional={"cc": TEXTS})),
]


def containers(key, first, second):
    """Yield annotations, each with a strategy for its values."""
    (k, keys), (a, values), (b, others) = key, first, second
    some = st.lists(values, max_size=3)
    pairs = st.dictionaries(keys, values, max_size=3)
    record = make_dataclass("Record", [("a", a), ("b", b)])
    yield list[a], some
    yield deque[a], some.map(deque)
    yield tuple[a, ...], some.map(tuple)
    yield tuple[a, b], st.tuples(values, others)
    yield frozenset[k], st.frozensets(keys, max_size=1)
    yield dict[k, a], pairs
    yield OrderedDict[k, a], pairs.map(OrderedDict)
    yield Box[a], st.builds(Box, values)
    yield Crate[a], st.builds(Crate, some, values)
    yield record, st.builds(record, values, others)
    yield Annotated[a, "note"], values


def types(unions):
    def extend(inner):
        choices = st.builds(
            lambda *parts: [*containers(*parts)], st.sampled_from(KEYS), inner, inner
        )
        either = st.builds(lambda a, b: (typing.Union[a[0], b[0]], a[1] | b[1]), inner, inner)
        return choices.flatmap(st.sampled_from) | (either if unions else st.nothing())

    return st.recursive(st.sampled_from(LEAVES), extend, max_leaves=5)


def exactly(value):
    """Return a form of a value that is equal only for the same classes."""
    if isinstance(value, dict):
        return [(exactly(key), exactly(item)) for key, item in value.items()]
    if isinstance(value, (list, tuple, frozenset, deque)):
        return type(value), [*map(exactly, value)]
    if hasattr(value, "__dataclass_fields__") or isinstance(value, pydantic.BaseModel):
        return type(value), exactly(vars(value))
    return (int, int(value)) if isinstance(value, Level) else (type(value), value)


@seeded
@given(types(unions=False), st.data())
def test_value_arrives_unchanged(typed, data):
    kind, values = typed
    value = data.draw(values)
    assert exactly(_json.decoder(kind)(_json.encode(value))) == exactly(value)


@seeded
@given(types(unions=True), types(unions=True), st.data())
def test_value_of_a_union_keeps_its_data_or_is_called_ambiguous(first, second, data):
    value = data.draw(first[1] | second[1])
    try:
        arrived = _json.decoder(typing.Union[first[0], second[0]])(_json.encode(value))
    except (TypeError, ValueError) as error:
        assert re.search("can't tell|the value may be", str(error))
    else:
        assert has_same_data(arrived, value)


def has_same_data(arrived, sent):
    """The data may arrive in another form, but not as another class of the program's own."""
    if exactly(arrived) == exactly(sent):
        return True
    if type(arrived) is not type(sent):
        own = all(type(each).__module__ in (__name__, "types") for each in (arrived, sent))
        binary = bytes in (type(arrived), type(sent))
        parts = (json.loads(_json.encode(each)) for each in (arrived, sent))
        forms = [sorted(map(str, x)) if isinstance(x, list) else x for x in parts]
        return not own and not binary and forms[0] == forms[1]
    if hasattr(sent, "__dataclass_fields__"):
        arrived, sent = vars(arrived), vars(sent)
    if isinstance(sent, dict):
        arrived, sent = [*arrived.items()], [*sent.items()]
    if isinstance(sent, (list, tuple, frozenset, deque)):
        return len(arrived) == len(sent) and all(map(has_same_data, arrived, sent))
    return False


@seeded
@given(st.sampled_from(LEAVES), st.sampled_from(LEAVES), st.data())
def test_model_arrives_equal_or_is_refused(first, second, data):
    try:
        model = pydantic.create_model("Model", a=(typing.Union[first[0], second[0]], ...))
        value = model(a=data.draw(first[1] | second[1]))
        arrived = _codecs.decoder(model)(_codecs.encode(value))
    except (TypeError, ValueError, RuntimeError, ArithmeticError, OSError):
        return
    assert arrived.a == value.a or arrived.json() == value.json()


@pytest.mark.parametrize(
    "kinds, values",
    [
        ((Charge, Refund), [Charge(7), Refund(7), Refund(7, 999)]),
        ((datetime, date), [date(2027, 1, 2), datetime(2027, 1, 2)]),
        ((float, int, bool), [2**53 + 1, 1, 1.0, True]),
        ((list[int], list[str], None), [[], [1], ["1"], None]),
        ((Box[int], Box[str]), [Box(1), Box("1")]),
    ],
)
def test_order_of_a_union_does_not_count(kinds, values):
    for order in kinds, kinds[::-1]:
        decode = _json.decoder(functools.reduce(operator.or_, order[1:], typing.Union[order[0]]))
        assert [exactly(decode(_json.encode(value))) for value in values] == [*map(exactly, values)]


@pytest.mark.parametrize(
    "kind, value",
    [
        (Any, "hello"),
        (Any, "NaN"),
        (Any, {"a": [1]}),
        (float, 2**53 + 1),
        (Right, Right.READ | Right.WRITE),
        (Right, Right(0)),
        (Literal["a", None], "a"),
        (NewType("Raw", bytes), b"\xff"),
        (dict[int, str], {1: "a"}),
    ],
)
def test_payload_arrives_unchanged(kind, value):
    assert exactly(testing.call(identity(kind), value)) == exactly(value)


@pytest.mark.parametrize("kind", [dict[int | str, int], Literal["1", 1], bytes | int])
def test_ambiguous_type_is_refused_with_its_handler(kind):
    with pytest.raises(TypeError, match="can't (tell|decode keys)"):
        testing.call(identity(kind))


Twin = make_dataclass("Twin", [("order", int)])
Price = make_dataclass("Price", [("amount", float)])
ID = UUID(int=10)


@pytest.mark.parametrize(
    "kind, clear, ambiguous, problem",
    [
        (Charge | Twin | int, 1, Twin(1), "Charge or Twin: keep one"),
        (list[Charge] | tuple[Twin, ...], [], [Twin(1)], "list of Charge or tuple of Twin"),
        (bytes | str, "a", "word", "bytes or str: keep one"),
    ],
)
def test_only_the_ambiguous_value_of_a_union_is_refused(kind, clear, ambiguous, problem, caplog):
    assert testing.call(identity(list[kind]), [clear]) == [clear]
    assert caplog.text.count(problem) == 1
    with pytest.raises(Fail, match=problem) as raised:
        testing.call(identity(list[kind]), [ambiguous])
    assert raised.value.reason == "INVALID_PAYLOAD"


@pytest.mark.parametrize(
    "kind, values",
    [
        (UUID | str, [ID, "a", ID.hex]),
        (datetime | str | None, [datetime(2027, 1, 2), "soon", "2027-01-02", None]),
        (Color | str | int, [Color.RED, Color.ONE, "blue", 2]),
        (Charge | dict[str, Any], [Charge(1), {"order": 1, "more": 2}, {"order": "a"}, {}]),
        (Price | dict, [Price(3), {"a": 1}]),
        (list[Charge] | list[dict], [[Charge(1)], [{"a": 1}], []]),
    ],
)
def test_catch_all_gets_what_the_members_before_it_do_not_keep(kind, values, caplog):
    assert testing.call(identity(list[kind]), values) == values
    assert not caplog.text


@pytest.mark.parametrize(
    "kind, sent, arrives, warns",
    [
        (list[int] | tuple[int, ...], (1, 2), [1, 2], False),
        (tuple[int, int] | list[int], [1, 2], (1, 2), False),
        (list[str] | set[str], {"a"}, ["a"], False),
        (set[int] | list[int], [1, 1], [1, 1], False),
        (list[Charge] | tuple[Charge, ...], (Charge(1),), [Charge(1)], False),
        (dict | Charge, Charge(1), {"order": 1}, True),
        (str | UUID, ID, str(ID), True),
        (int | Level, Level.LOW, 1, False),
    ],
)
def test_first_member_is_taken_if_both_keep_the_data(kind, sent, arrives, warns, caplog):
    assert exactly(_json.decoder(kind)(_json.encode(sent))) == exactly(arrives)
    assert bool(caplog.text) == warns


def test_named_tuple_gets_its_defaults():
    assert _json.reader(Point)([1]) == Point(1, 0.0)


@pytest.mark.parametrize("payload, value", [(b"auto", "auto"), (b'"auto"', "auto"), (b"1", 1)])
def test_literal_may_have_texts_beside_numbers(payload, value):
    assert testing.call(identity(Literal["auto", 1]), payload) == value


def test_timestamp_of_another_language_is_no_case_for_the_catch_all():
    text = "2027-01-02T00:00:00.000Z"
    assert _json.reader(datetime | str)(text) == datetime(2027, 1, 2, tzinfo=timezone.utc)
    assert _json.reader(str | datetime)(text) == text


@dataclass
class Animal:
    name: str


@dataclass
class Dog(Animal):
    tricks: int


def test_value_of_a_known_subclass_keeps_its_class(caplog):
    values = [Animal("a"), Dog("b", 1)]
    for kind in Animal, Animal | Dog:
        assert testing.call(identity(list[kind]), values) == values
    assert testing.call(identity(Animal), {"name": "a", "new": 1}) == Animal("a")
    base = make_dataclass("Base", [])
    twins = [make_dataclass(name, [("n", int)], bases=(base,)) for name in "AB"]
    assert testing.call(identity(list[base]), [twins[1](1)] * 2) == [base()] * 2
    assert caplog.text.count("the fields of A or B arrives as Base") == 1
    assert testing.call(identity(Animal), Dog("a", "b")) == Animal("a")
    assert testing.call(identity(Box[list[int]]), Crate([1], 1)) == Box([1])


@pytest.mark.parametrize(
    "kind, payload, problem",
    [
        (Charge | Refund, {"order": 7, "cents": "9"}, "$.cents: expected int, got str"),
        (Draft, {}, "missing to"),
        (Right, 4, "combination of Right"),
        (Literal[1], True, "expected one of [1]"),
        (dict[int, int], {"01": 1}, "invalid key"),
        (dict[UUID, int], {"A" * 32: 1, "a" * 32: 2}, "two keys"),
        (dict[str, int], {"k" * 100_000: "v" * 100_000}, "expected int"),
    ],
)
def test_payload_that_would_change_is_refused(kind, payload, problem):
    with pytest.raises(Fail, match=re.escape(problem)) as raised:
        testing.call(identity(kind), payload)
    assert len(str(raised.value)) < 2000


@pytest.mark.parametrize("value", [{1: "a", "1": "b"}, [{None: 1, "null": 2}], {(1, 2): 3}])
def test_keys_that_would_change_are_refused(value):
    with pytest.raises((TypeError, ValueError), match="key"):
        _codecs.encode(value)


def test_result_with_keys_that_collide_is_sent_with_a_warning(caplog):
    assert testing.call(lambda: {1: "a", "1": "b"}) == b'{"1":"a","1":"b"}'
    assert "two keys" in caplog.text


def test_union_ignores_keys_that_no_member_has():
    assert _json.reader(Charge | Refund)({"order": 1, "cents": 2, "new": 3}) == Refund(1, 2)


def test_classes_with_the_same_fields_may_differ_in_their_checks():
    def check(self):
        if self.order > 0:
            raise ValueError("positive")

    void = make_dataclass("Void", [("order", int)], namespace={"__post_init__": check})
    paid = make_dataclass("Paid", [("order", int)], namespace={"__post_init__": lambda _: None})
    assert _json.reader(void | paid)({"order": 1}) == paid(1)
    with pytest.raises(ValueError, match="may be Void or Paid"):
        _json.reader(void | paid)({"order": 0})


def test_field_outside_the_constructor_arrives():
    @dataclass(frozen=True)
    class Job:
        serial: int = field(init=False, default=0)
        cache: dict = field(init=False, default=None)
        lock: threading.Event = field(init=False, default_factory=threading.Event)

    assert _json.reader(Job)({"serial": 7, "cache": None}).serial == 7


@dataclass
class Sum:
    left: "Sum | Product | int"
    op: Literal["+"] = "+"


@dataclass
class Product:
    left: "Sum | Product | int"
    op: Literal["*"] = "*"


def test_nested_unions_take_no_exponential_time():
    value = functools.reduce(lambda left, kind: kind(left), [Sum, Product] * 30, 1)
    assert _json.decoder(Sum | Product)(_json.encode(value)) == value
    with pytest.raises(ValueError) as raised:
        _json.decoder(Sum)(_json.encode(value).replace(b"1", b"[]"))
    assert len(str(raised.value)) < 2000


def test_forms_on_the_wire():
    values = [Point(1), {1: Color.RED}, Decimal("0.10"), datetime(2027, 1, 2), {Right.READ}, "ñ"]
    assert (
        _json.encode(values)
        == '[[1,0.0],{"1":"red"},"0.10","2027-01-02T00:00:00",[1],"ñ"]'.encode()
    )
    assert _json.encode([b"\xff", -timedelta(1, 2.5)]) == b'["/w==","-P1DT2.5S"]'
