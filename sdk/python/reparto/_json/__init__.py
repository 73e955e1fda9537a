"""JSON that is checked against type annotations.

The sender writes a value according to its class (`write`). The JSON names no classes, so the
receiver reads it according to an annotation, which `annotations` turns into `shapes` once.
"""

import functools
import json
from collections.abc import Callable
from typing import Any

from .annotations import constraints_of, shape_of, unwrap
from .write import encode, encode_result

__all__ = [
    "cached_reader",
    "constraints_of",
    "decoder",
    "encode",
    "encode_result",
    "reader",
    "unwrap",
]


def reader(annotation: Any) -> Callable[[Any], Any]:
    """Return a function that converts parsed JSON, and raises ValueError for another type."""
    read = shape_of(annotation).read
    return lambda value: read(value, None)


def cached_reader(annotation: Any) -> Callable[[Any], Any]:
    try:
        return _cached_reader(annotation, repr(annotation))
    except TypeError:  # it may have no hash
        return reader(annotation)


@functools.lru_cache(maxsize=1024)
def _cached_reader(annotation: Any, spelling: str) -> Callable[[Any], Any]:
    return reader(annotation)


def decoder(annotation: Any) -> Callable[[bytes], Any]:
    """Like `reader`, for JSON that is not parsed. No bytes mean null."""
    read = shape_of(annotation).read
    return lambda data: read(json.loads(data or b"null"), None)
