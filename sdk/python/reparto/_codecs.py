"""Converts between values and the bytes of payloads and results."""

import functools
import io
import types
from typing import (
    IO,
    Any,
    BinaryIO,
    Callable,
    Literal,
    Protocol,
    TypeVar,
    Union,
    cast,
    get_args,
    get_origin,
)

from google.protobuf.message import Message

from . import _json

T = TypeVar("T")

#: A payload or a result, in memory or in a file.
Content = Union[bytes, IO[bytes]]

_BYTES_IO = IO[bytes]


class Codec(Protocol[T]):
    """A format of your own: any object or module with these two functions, such as `msgpack`."""

    def dumps(self, value: T, /) -> bytes:
        """Encode a value."""

    def loads(self, data: bytes, /) -> T:
        """Decode a value, or raise an exception if the bytes are invalid."""


def is_file(annotation: object) -> bool:
    return annotation is BinaryIO or annotation == _BYTES_IO


def encode(value: object) -> Content:
    """Encode a value according to its own type."""
    if type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode()
    if value is None:
        return b""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    if isinstance(value, Message):
        return bytes(value.SerializeToString())
    if isinstance(value, io.TextIOBase):
        raise TypeError('the file is open in text mode: open it with "rb"')
    if callable(getattr(value, "read", None)):
        return cast(IO[bytes], value)
    return _json.encode(value)


def decoder(kind: Any) -> Callable[[bytes], Any]:
    """Return the decoder for an annotation or a Codec. Raise TypeError if there is none."""
    return getattr(kind, "loads", None) or _decoder(kind)


@functools.lru_cache(maxsize=1024)
def _decoder(annotation: Any) -> Callable[[bytes], Any]:
    if annotation is bytes:
        return bytes
    if annotation is None:
        return _json.decoder(type(None))
    if annotation == bytes | None:
        return lambda data: data or None
    if annotation is str:
        return bytes.decode
    if is_file(annotation):
        return io.BytesIO
    if _is_text(annotation):
        convert = _json.decoder(annotation)
        optional = type(None) in get_args(annotation)
        return lambda data: None if optional and not data else convert(_json.encode(data.decode()))
    return getattr(annotation, "FromString", None) or _json.decoder(annotation)


def _is_text(annotation: Any) -> bool:
    """Report whether the values of a type are strings, which `encode` writes without quotes."""
    if get_origin(annotation) is Literal:
        return all(isinstance(value, str) for value in get_args(annotation))
    if get_origin(annotation) in (Union, types.UnionType):
        texts = {_is_text(arg) for arg in get_args(annotation) if arg is not type(None)}
        if len(texts) > 1:
            raise TypeError(f"can't tell text from JSON in {annotation!r}: put it into a dataclass")
        return texts.pop()
    return str in getattr(getattr(annotation, "__supertype__", annotation), "__mro__", ())
