"""JSON that is checked against type annotations.

The sender writes a value according to its class (`write`). The JSON names no classes, so the
receiver reads it according to an annotation, which `annotations` turns into `shapes` once.
"""

import functools
from collections.abc import Callable
from typing import Any

from .annotations import constraints_of, shape_of, unwrap
from .shapes import Shape, keys_of
from .write import encode, encode_result

__all__ = [
    "cached_shape",
    "constraints_of",
    "decoder",
    "encode",
    "encode_result",
    "keys_of",
    "reader",
    "unwrap",
]


def reader(annotation: Any) -> Callable[[Any], Any]:
    """Return a function that converts parsed JSON, and raises ValueError for another type."""
    read = shape_of(annotation).read
    return lambda value: read(value, None)


def cached_shape(annotation: Any) -> Shape:
    try:
        return _cached_shape(annotation, repr(annotation))
    except TypeError:  # it may have no hash
        return shape_of(annotation)


@functools.lru_cache(maxsize=1024)
def _cached_shape(annotation: Any, spelling: str) -> Shape:
    return shape_of(annotation)


def decoder(annotation: Any) -> Callable[[bytes], Any]:
    """Like `reader`, for JSON that is not parsed. No bytes mean null."""
    decode = shape_of(annotation).decode
    return lambda data: decode(data or b"null")
