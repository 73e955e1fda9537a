"""Tests of optional packages. Each is skipped without its package, which fails .ci/python."""

import contextlib
import json
from datetime import datetime, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, Sequence

import pytest
from conftest import identity

from reparto import Client, Fail, TaskFailed, Worker, testing


def test_pydantic_model_is_validated():
    pydantic = pytest.importorskip("pydantic")

    class Order(pydantic.BaseModel):
        count: pydantic.PositiveInt

    def first(orders: list[Order]) -> Order:
        return orders[0]

    assert testing.call(first, [Order(count=2)]) == Order(count=2)
    with pytest.raises(Fail, match="greater than 0"):
        testing.call(first, [{"count": 0}])


def test_pydantic_union_keeps_the_class():
    pydantic = pytest.importorskip("pydantic")
    charge = pydantic.create_model("Charge", order=(int, ...))
    refund = pydantic.create_model("Refund", order=(int, ...), cents=(int, 0))
    for value in charge(order=7), refund(order=7), refund(order=7, cents=999):
        for kind in list[charge | refund], list[refund | charge | None]:
            assert type(testing.call(identity(kind), [value])[0]) is type(value)
    twin = pydantic.create_model("Twin", order=(int, ...))
    with pytest.raises(Fail, match="may be Charge or Twin"):
        testing.call(identity(charge | twin), twin(order=1))
    values = [charge(order=1), {"order": 1, "more": 2}]
    assert [*map(type, testing.call(identity(list[charge | dict]), values))] == [charge, dict]
    tagged = pydantic.create_model("Tagged", __base__=charge, kind=(Literal["a"], "a"))
    assert type(testing.call(identity(charge), tagged(order=1))) is tagged


def test_pydantic_model_may_normalise_exclude_and_hold_anything():
    pydantic = pytest.importorskip("pydantic")

    class User(pydantic.BaseModel):
        name: pydantic.constr(to_lower=True) = "Nobody"
        tags: list[str] = ()
        credit: Decimal = 0
        scores: Sequence[int] = []
        details: dict[str, Any] = {}
        user_id: int = pydantic.Field(0, alias="userId")
        note: str = pydantic.Field("", exclude=True)

    team = pydantic.create_model("Team", users=(list[User], ...))
    details = {"pair": (1, 2), "at": datetime(2027, 1, 2, tzinfo=timezone.utc)}
    sent = team(users=[User(scores=(1,), details=details, userId=7, note="private")])
    [user] = testing.call(identity(team), sent).users
    assert (user.name, user.tags, user.credit, user.scores) == ("nobody", [], 0, [1])
    assert (user.details["pair"], user.user_id, user.note) == ([1, 2], 7, "")


def test_pydantic_model_reads_the_alias_that_it_writes():
    pydantic = pytest.importorskip("pydantic")  # version 1 ignores the argument

    class User(pydantic.BaseModel):
        user_id: int = pydantic.Field(0, serialization_alias="userId")

    team = pydantic.create_model("Team", users=(dict[str, list[User]] | None, ...))
    for value in User(user_id=7), team(users={"a": [User(user_id=7)]}):
        assert testing.call(identity(type(value)), value) == value


def test_pydantic_json_field_arrives_whole(caplog):
    pydantic = pytest.importorskip("pydantic")

    class Page(pydantic.BaseModel):
        lines: pydantic.Json[list[int]]
        notes: pydantic.Json

    book = pydantic.create_model("Book", pages=(dict[str, list[Page]] | None, ...))
    for notes in '{"a":1}', '"12"', "null":
        value = book(pages={"a": [Page(lines="[1]", notes=notes)]})
        assert testing.call(identity(book), value) == value
    assert testing.call(identity(Page), {"lines": "[1]", "notes": "12"}).notes == 12
    assert not caplog.text


def test_pydantic_model_that_would_change_is_refused():
    pydantic = pytest.importorskip("pydantic")

    class Login(pydantic.BaseModel):
        password: pydantic.SecretStr | None = None
        note: Any = None
        price: Decimal = Decimal(0)

    for field in "password", "note":
        with pytest.raises(ValueError, match=f"Login.{field} would arrive changed") as raised:
            testing.call(identity(Login), Login(**{field: pydantic.SecretStr("secret")}))
        assert "secret" not in str(raised.value)
    exact = Login(price="0.1234567890123456789012")
    with contextlib.suppress(ValueError):  # Pydantic 1 writes a float
        assert testing.call(identity(Login), exact) == exact


def test_pydantic_result_that_would_change_is_sent_with_one_warning(caplog):
    pydantic = pytest.importorskip("pydantic")
    account = pydantic.create_model("Account", password=(pydantic.SecretStr, ...))
    for _ in range(2):
        assert testing.call(lambda: account(password="secret")) == b'{"password":"**********"}'
    assert caplog.text.count("Account.password would arrive changed") == 1


def test_pydantic_subclass_in_a_field_is_refused():
    pydantic = pytest.importorskip("pydantic")
    pet = pydantic.create_model("Pet", name=(str, ...))
    dog = pydantic.create_model("Dog", __base__=pet, tricks=(int, ...))
    home = pydantic.create_model("Home", pets=(list[pet], ...))
    with pytest.raises(ValueError, match=r"Home.pets\[0\] would arrive changed"):
        testing.call(identity(home), home(pets=[dog(name="a", tricks=1)]))


def models_that_round(pydantic):
    def rounded(value):
        return str(round(value, 1))

    if not hasattr(pydantic, "field_serializer"):

        class Encoded(pydantic.BaseModel, json_encoders={Decimal: rounded}):
            price: Decimal

        class Overridden(pydantic.BaseModel):
            price: Decimal

            def dict(self, **options):
                return {"price": rounded(self.price)}

            def json(self, **options):
                return json.dumps(self.dict())

        return Encoded, Overridden

    class Field(pydantic.BaseModel):
        price: Decimal
        write = pydantic.field_serializer("price")(lambda self, value: rounded(value))

    class Whole(pydantic.BaseModel):
        price: Decimal
        write = pydantic.model_serializer(lambda self: {"price": rounded(self.price)})

    class Marked(pydantic.BaseModel):
        price: Annotated[Decimal, pydantic.PlainSerializer(rounded)] | None

    return Field, Whole, Marked


def test_pydantic_serializer_may_round_on_purpose(caplog):
    for kind in models_that_round(pytest.importorskip("pydantic")):
        assert testing.call(identity(kind), kind(price="1.26")).price == Decimal("1.3")
    assert not caplog.text


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_pydantic_validator_that_changes_its_output_gets_one_warning(caplog):
    pydantic = pytest.importorskip("pydantic")

    class Hop(pydantic.BaseModel):
        count: int
        _add = pydantic.validator("count")(lambda cls, v: v + 1)

    assert testing.call(identity(list[dict]), [Hop(count=0)] * 2) == [{"count": 1}] * 2
    assert caplog.text.count("Hop.count changes") == 1


def test_pydantic_dataclass_arrives_or_is_refused():
    pydantic = pytest.importorskip("pydantic")

    @pydantic.dataclasses.dataclass
    class Plain:
        count: int = 0

    @pydantic.dataclasses.dataclass
    class Aliased:
        count: int = pydantic.Field(0, alias="n")

    assert testing.call(identity(Plain), Plain(2)) == Plain(2)
    assert testing.call(identity(Aliased), {}).count == 0
    with pytest.raises(Fail, match="with an alias"):
        testing.call(identity(Aliased), {"n": 2})
    try:
        assert testing.call(identity(Aliased), {"count": 2}).count == 2
    except Fail as error:  # it depends on the version of Pydantic
        assert "with an alias" in str(error)


def test_attrs_class_is_refused_on_both_sides():
    point = pytest.importorskip("attr").make_class("Point", ["x"])
    for kind in point, dict:
        with pytest.raises(TypeError, match="use a Codec|or a Codec"):
            testing.call(identity(kind), point(1))


@pytest.mark.parametrize("method, verb", [("submit", "submit"), ("run", "enqueue")])
async def test_spans_connect_client_and_handler(balancer, method, verb):
    sdk = pytest.importorskip("opentelemetry.sdk.trace")
    spans = {}

    class Collector(sdk.SpanProcessor):
        def on_end(self, span):
            spans[span.name] = span

    provider = sdk.TracerProvider()
    provider.add_span_processor(Collector())
    worker = Worker(balancer.address, tracer_provider=provider)

    @worker.task("f")
    def refuse():
        provider.get_tracer("test").start_span("inner").end()
        raise Fail("secret", reason="REFUSED")

    async with worker, Client(balancer.address, tracer_provider=provider) as client:
        with pytest.raises(TaskFailed):
            await getattr(client, method)("f")
    process = spans["process f"]
    assert process.parent.span_id == spans[f"{verb} f"].context.span_id
    assert spans["inner"].parent.span_id == process.context.span_id
    assert process.status.description == "REFUSED" and "secret" not in process.to_json()


@pytest.mark.parametrize("traced_caller", [True, False])
async def test_run_is_one_trace_without_errors(balancer, traced_caller):
    sdk = pytest.importorskip("opentelemetry.sdk.trace")
    spans, provider, collector = [], sdk.TracerProvider(), sdk.SpanProcessor()
    collector.on_end = spans.append
    provider.add_span_processor(collector)
    worker = Worker(balancer.address, slots=1, tracer_provider=provider)
    worker.task("child")(lambda: None)
    worker.task("f")(lambda ctx: ctx.call("b", "child", ctx.step("a", int)))

    client = Client(balancer.address, tracer_provider=provider if traced_caller else None)
    async with worker, client:
        await client.run("f")
    step, suspended, child, resumed = spans[:4]
    assert len(spans) == 4 + traced_caller
    assert step.attributes == {"reparto.step": "a"} and resumed.name == "process f"
    assert step.parent.span_id == child.parent.span_id == suspended.context.span_id
    assert len({s.context.trace_id for s in spans}) == 1 and all(s.status.is_ok for s in spans)
