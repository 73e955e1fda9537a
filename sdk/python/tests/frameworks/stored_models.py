"""Prints what the SDK on the path writes for models of Pydantic 2, as payloads and in steps.

With 0.11.0 on PYTHONPATH, this command in tests/ has written testdata/models-0.11.0.json:

    python -c 'from frameworks import stored_models; stored_models.main()'
"""

import dataclasses
import json
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

from pydantic import BaseModel, Field, Json, RootModel

from reparto import _codecs
from reparto._steps import values


class Vector(BaseModel):
    numbers: list[float]
    scale: float = 1
    by_weight: dict[float, float] = {}


class Note(BaseModel):
    text: str = Field(serialization_alias="Text")
    size: float = 1e-7
    anything: Any = None


class Order(BaseModel):
    at: datetime
    price: Decimal = Decimal("1E-7")
    serial: int = 10**30
    lines: Json[list[float]]


class Sparse(BaseModel):
    at: datetime
    note: str | None = None

    def model_dump(self, **options: Any) -> dict[str, Any]:
        return super().model_dump(exclude_none=True)


@dataclasses.dataclass
class Batch:
    limit: float
    vectors: list[Vector]


FLOATS = [0.0, -0.0, 1.0, 1e-4, 1e-5, -1.25e-5, 10.00001, 1e-6, -3.5e-9, 1e-10, 1e15, 1e16, 2.5e300]
TEXT = 'é\u2028\x00\x7f\n 1e-7 0.00001 2e5 NaN "3e-7" \\" \\'
VECTOR = Vector(numbers=FLOATS, by_weight={1e-7: 1e-7, 1e-5: 1e22})
ROME = datetime(2027, 1, 2, 3, tzinfo=ZoneInfo("Europe/Rome"))

#: The type and the value, by name.
CASES: dict[str, tuple[Any, Any]] = {
    "floats": (Vector, VECTOR),
    "text": (Note, Note(text=TEXT, anything={TEXT: [5e-324, True, None]})),
    "zone": (Order, Order(at=ROME, lines="[0.00002]")),
    "own dump": (Sparse, Sparse(at=datetime(2027, 1, 2, tzinfo=timezone.utc))),
    "root": (RootModel[float], RootModel[float](1e-5)),
    "optional": (Vector | None, VECTOR),
    "list": (list[Vector], [VECTOR, Vector(numbers=[])]),
    "number keys": (dict[int, Vector], {1: VECTOR}),
    "dataclass": (Batch, Batch(1e-7, [VECTOR])),
}


def written(name: str) -> dict[str, bytes]:
    kind, value = CASES[name]
    forms = {"payload": _codecs.encode(value), "typed step": values.encode(name, value, kind)}
    if name != "root":  # a step finds no generic class by its name
        forms["untyped step"] = values.encode(name, value, Any)
    return forms


def main() -> None:
    texts = {name: {form: data.decode() for form, data in written(name).items()} for name in CASES}
    print(json.dumps(texts, indent=1))
