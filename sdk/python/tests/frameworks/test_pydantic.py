"""Tests Pydantic 2 models whose JSON output differs from the JSON that they accept as input."""

import asyncio
import json
from collections.abc import Sequence
from datetime import date
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypedDict, TypeVar

import pydantic
import pytest
from conftest import identity
from pydantic import AliasChoices, AliasPath, BaseModel, Field, Json, RootModel

from reparto import Context, Fail, Worker, outbox_row, testing

T = TypeVar("T")

# Pydantic serializes a model under a plain validator twice, and warns of its own first result.
pytestmark = pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")


class Person(BaseModel, extra="forbid"):
    city: str = Field("", validation_alias=AliasPath("address", "city"))
    first: str = Field("", validation_alias=AliasPath("names", 0))
    last: str = Field("", validation_alias=AliasPath("names", -1), serialization_alias="surname")
    mail: str = Field("", validation_alias=AliasChoices(AliasPath("mails", 1), "email"))
    age: int = Field(None, validation_alias=AliasPath("age", "years"))


class Square(BaseModel, extra="forbid"):
    side: int

    @pydantic.computed_field(alias="Area")
    def area(self) -> int:
        return self.side**2


class Document(BaseModel):
    pages: Json[list[int]]
    anything: Json
    days: list[Json[date]] = []
    cover: Json[Square] | None = None


class Event(BaseModel, extra="forbid"):
    user: dict[str, int]
    user_id: int = Field(0, validation_alias=AliasPath("user", "id"))


class Player(BaseModel):
    name: str
    nick: str = Field("", validation_alias=AliasChoices("nickname", "name"))
    scores: list[int] = Field([], validation_alias=AliasPath("scores", 0))


class Tree(BaseModel):
    children: list["Tree"] = Field([], validation_alias=AliasPath("links", "down"))


class Box(BaseModel, Generic[T]):
    content: T


ADA = {"address": {"city": "Rome"}, "names": ["Ada", "King"], "email": "a@b", "age": {"years": 36}}
VALUES = [
    Person(**ADA),
    Person(email="a@b"),
    Square(side=3),
    Document(pages="[1]", anything='{"a":1}', cover='{"side":2}'),
    Document(pages="[]", anything="null", days=['"2027-01-02"']),
    Document(pages="[]", anything='"12"'),
    Document(pages="[]", anything='"hello"'),
    Event(user={"id": 7}),
    Event(user={}),
    Player(name="Ada", nickname="A", scores=[[1, 2]]),
    Tree(links={"down": [{"links": {"down": [{}]}}]}),
]


def sent(value: object) -> Any:
    return json.loads(outbox_row("f", value).args[1])


def test_plain_text_in_a_json_field_is_sent_as_the_model_writes_it() -> None:
    assert sent(Document(pages="[]", anything='"hello"'))["anything"] == "hello"


@pytest.mark.parametrize("value", VALUES)
def test_a_model_arrives_whole_within_other_types(value: Any, caplog: Any) -> None:
    kind = type(value)

    class Pair(NamedTuple):
        number: int
        item: kind

    class Entry(TypedDict):
        item: kind

    @pydantic.dataclasses.dataclass
    class Record:
        item: kind

    for outer in (
        value,
        RootModel[list[kind]]([value]),
        Box[kind](content=value),
        Box[Sequence[kind] | None](content=[value]),
        Box[dict[str, tuple[int, kind]]](content={"a": (1, value)}),
        Box[str | Box[int] | kind](content=value),
        Box[Pair](content=Pair(1, value)),
        Box[Entry](content={"item": value}),
        Box[Record](content=Record(value)),
    ):
        assert testing.call(identity(type(outer)), outer) == outer
    assert testing.call(identity(list[Box[int] | kind]), [value]) == [value]
    assert not caplog.messages


@pytest.mark.parametrize("value", VALUES)
def test_a_model_arrives_whole_in_a_workflow(value: Any, caplog: Any) -> None:
    kind, worker = type(value), Worker()

    @worker.job("main")
    async def main(ctx: Context, payload: kind) -> list[kind]:
        typed = await ctx.step("typed", lambda: payload, returns=kind)
        untyped = await ctx.step("untyped", lambda: {"in": [payload]})
        await ctx.sleep_durably("replay", "1h")
        return [typed, *untyped["in"], await ctx.receive("taken", "signal", returns=kind)]

    async def run() -> Any:
        client = testing.FakeClient(worker)
        id = await client.enqueue(main, value)
        await client.send(id, "signal", value)
        return await client.wait(id)

    assert asyncio.run(run()) == [value] * 3
    assert not caplog.messages


def test_a_tag_selects_the_paths() -> None:
    class Cat(BaseModel):
        kind: Literal["cat"] = "cat"
        name: str = ""

    class Dog(BaseModel):
        kind: Literal["dog"] = "dog"
        name: str = Field("", validation_alias=AliasPath("collar", "name"))

    pets = Box[list[Annotated[Cat | Dog, Field(discriminator="kind")]]]
    value = pets(content=[Cat(name="Tom"), Dog(collar={"name": "Rex"})])
    assert testing.call(identity(pets), value) == value


def test_the_sender_warns_if_a_union_hides_the_model(caplog: Any) -> None:
    class Place(BaseModel):
        city: str = Field("", validation_alias=AliasPath("address", "city"))

    class Trip(BaseModel):
        to: Place | dict[str, Any]

    sent(Trip(to=Place(**ADA)))
    assert caplog.messages == ["Trip.to changes if the receiver reads it with the same class"]


def test_the_bytes_are_what_the_model_writes() -> None:
    assert list(sent(Person(**ADA))) == ["city", "first", "surname", "mail", "age"]
    assert sent(Square(side=3)) == {"side": 3, "Area": 9}
    assert sent(Document(pages="[1]", anything="2"))["pages"] == [1]


def test_the_form_for_reading_is_still_read_and_checked() -> None:
    for kind, given in (Person, ADA), (Document, {"pages": "[1]", "anything": "12"}):
        assert testing.call(identity(kind), given) == kind(**given)
    for kind, given in (Person, {"city": 1}), (Square, {"side": 1, "other": 1}):
        with pytest.raises(Fail, match="invalid payload"):
            testing.call(identity(kind), given)


def test_a_model_may_convert_its_forms_itself() -> None:
    class Writes(BaseModel):
        data: Annotated[Json[Any], pydantic.PlainSerializer(lambda value: json.dumps(value))]

    class Reads(BaseModel):
        data: Annotated[Json[Any], pydantic.BeforeValidator(lambda value: json.dumps(value))]

    class Moves(BaseModel):
        data: Any = Field(None, validation_alias=AliasPath("in", "data"))

        @pydantic.model_validator(mode="before")
        @classmethod
        def nest(cls, given: Any) -> Any:
            return {"in": given}

    assert sent(Writes(data="[1]")) == {"data": "[1]"}
    for value in Writes(data="[1]"), Reads(data=[1]), Moves(data=[1]):
        assert testing.call(identity(type(value)), value).data == [1]


class User(BaseModel):
    user_name: str = Field(serialization_alias="userName")
    nick_name: str | None = Field(None, serialization_alias="nickName")


AS_USER = pydantic.PlainValidator(lambda given: User.model_validate(given))
BY_ALIAS = pydantic.PlainSerializer(lambda model: model and model.model_dump(by_alias=True))


@pytest.mark.parametrize("marks", [(AS_USER,), (AS_USER, BY_ALIAS), (BY_ALIAS, AS_USER)])
def test_a_plain_validator_gets_the_keys_that_its_model_reads(marks: tuple[object, ...]) -> None:
    kind = pydantic.create_model("Team", lead=(Annotated[(User, *marks)], ...))
    value = kind(lead=User(user_name="ada", nick_name="A"))
    assert testing.call(identity(kind), value) == value
    with pytest.raises(Fail, match="invalid payload"):
        testing.call(identity(kind), {"lead": {"user_name": "ada", "nickName": 5}})


def test_plain_validators_work_in_lists_in_recursive_models_and_for_unknown_types() -> None:
    as_range = pydantic.PlainValidator(lambda size: range(size))

    class Team(BaseModel):
        users: list[Annotated[User, AS_USER]]
        seats: Annotated[range, as_range, pydantic.PlainSerializer(lambda seats: len(seats))]
        parent: "Annotated[Team | None, BY_ALIAS]" = None

        @pydantic.field_validator("parent", mode="plain")
        @classmethod
        def read_parent(cls, given: Any) -> Any:
            return given and cls.model_validate(given)

    value = Team(users=[], seats=1, parent=Team(users=[User(user_name="ada")], seats=2))
    assert testing.call(identity(Team), value) == value


def test_a_plain_validator_may_read_the_written_keys_itself() -> None:
    class Team(BaseModel):
        team_id: int = Field(serialization_alias="teamId")
        lead: Annotated[User, pydantic.PlainValidator(lambda it: User(user_name=it["userName"]))]

    value = Team(team_id=1, lead={"userName": "ada"})
    for given in value, {"teamId": 1, "lead": {"userName": "ada"}}:
        assert testing.call(identity(Team), given) == value


@pytest.mark.parametrize(
    "annotation",
    [str | None, Any, Literal["a", None], Annotated[Any, pydantic.BeforeValidator(lambda it: it)]],
)
def test_none_under_a_serialization_alias_arrives_as_set(annotation: Any) -> None:
    class Patch(BaseModel):
        nick_name: annotation = Field(None, serialization_alias="nickName")
        shoe_size: int = Field(None, serialization_alias="shoeSize")

    def changes(patch: Patch) -> dict[str, Any]:
        return patch.model_dump(exclude_unset=True)

    assert testing.call(changes, Patch(nick_name=None)) == {"nick_name": None}


def test_a_validator_need_not_accept_a_default_of_none() -> None:
    stripped = Annotated[str | None, pydantic.AfterValidator(lambda text: text.strip())]

    class Patch(BaseModel):
        nick_name: stripped = Field(None, serialization_alias="nickName")

    assert testing.call(identity(Patch), Patch()) == Patch()
