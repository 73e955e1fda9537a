"""Tests the JSON that Pydantic 2 writes and reads for the SDK."""

import enum
import json
import math
import random
import struct
from pathlib import Path
from typing import Any

import pytest
from conftest import identity
from pydantic import BaseModel, SecretStr

from reparto import Client, Fail, NoVerdict, _codecs, testing
from reparto._steps import values

from .stored_models import CASES, Note, Vector, written

RELEASED = json.loads((Path(__file__).parent / "testdata/models-0.11.0.json").read_text())


@pytest.mark.parametrize("name", CASES)
def test_the_bytes_are_those_of_the_release(name: str) -> None:
    assert {form: data.decode() for form, data in written(name).items()} == RELEASED[name]


@pytest.mark.parametrize("name", CASES)
def test_what_the_release_wrote_is_read(name: str) -> None:
    kind, value = CASES[name]
    forms = {form: text.encode() for form, text in RELEASED[name].items()}
    assert _codecs.decoder(kind)(forms.pop("payload")) == value
    for form, data in forms.items():
        assert values.decode(name, data, kind) == value
        if form == "untyped step":
            assert values.decode(name, data, Any) == value


async def test_a_repeat_joins_the_job_of_the_release(client: Client) -> None:
    for number, (name, (_, value)) in enumerate(CASES.items()):
        id = await client.enqueue("f", RELEASED[name]["payload"].encode(), id=f"job-{number}")
        assert await client.enqueue("f", value, id=id) == id
    with pytest.raises(NoVerdict, match="TASK_ID_CONFLICT"):  # Pydantic spells floats otherwise
        await client.enqueue("f", CASES["floats"][1].model_dump_json(), id="job-0")


def test_floats_are_spelled_as_json_does() -> None:
    draw = random.Random(1)
    numbers = [number for (number,) in struct.iter_unpack("d", draw.randbytes(8 * 5000))]
    numbers += [round(draw.uniform(-9, 9), i % 18) * 10.0 ** (i % 31 - 11) for i in range(5000)]
    vector = Vector(numbers=list(filter(math.isfinite, numbers)))
    expected = json.dumps(vector.model_dump(mode="json"), separators=(",", ":"))
    assert _codecs.encode(vector) == expected.encode()


@pytest.mark.parametrize("number", [math.inf, -math.inf, math.nan])
def test_a_float_that_json_lacks_is_refused(number: float) -> None:
    class Score(BaseModel):
        value: float | None

    for encode in _codecs.encode, _codecs.encode_result:
        with pytest.raises(ValueError, match="not JSON compliant"):
            encode([Score(value=number)])


def test_a_change_is_refused_although_the_models_are_equal() -> None:
    Color = enum.IntEnum("Color", "BLUE")
    Mood = enum.IntEnum("Mood", "BLUE")

    class Tag(BaseModel):
        value: Color | Mood

    class Account(BaseModel):
        id: int
        password: SecretStr

        def __eq__(self, other: Any) -> bool:
            return self.id == other.id

    for value in Tag(value=Mood.BLUE), Account(id=1, password="secret"):
        assert type(value).model_validate_json(value.model_dump_json()) == value
        with pytest.raises(ValueError, match="would arrive changed"):
            _codecs.encode(value)


def test_half_a_surrogate_pair_is_refused_beside_a_model() -> None:
    note = Note(text="a")
    for value in ["\ud800", note], [note, "\ud800"], Note(text="a", anything="\ud800"):
        with pytest.raises(ValueError):
            _codecs.encode(value)
    with pytest.raises(Fail, match="invalid payload"):
        testing.call(identity(list[Note]), b'[{"Text":"\\ud800"}]')


def test_a_payload_may_have_a_byte_order_mark_and_spaces() -> None:
    decode = _codecs.decoder(Vector | None)
    assert decode(b'\xef\xbb\xbf { "numbers": [1] }\n') == Vector(numbers=[1])
    assert decode(b" null\n") is None
    with pytest.raises(json.JSONDecodeError):
        decode(b'{"numbers":')


def test_a_step_keeps_a_dict_that_begins_like_a_named_value() -> None:
    value = {"$class": f"{Vector.__module__}:Vector", "value": {"numbers": []}, "more": 1}
    assert values.decode("step", values.encode("step", value, Any), Any) == value
