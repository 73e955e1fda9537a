"""Converts between values and the bytes of payloads and results."""

import functools
import io
from typing import IO, Any, BinaryIO, Callable, Protocol, TypeVar, Union, cast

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


def encoder(annotation: Any) -> Callable[[Any], Content]:
    """Return the encoder whose output `decoder(annotation)` reads."""
    if annotation in (bytes, str):
        return encode
    # As one of several types, as in `str | None`, a text needs the quotes of JSON.
    return lambda value: _json.encode(value) if isinstance(value, str) else encode(value)


def decoder(kind: Any) -> Callable[[bytes], Any]:
    """Return the decoder for an annotation or a Codec. Raise TypeError if there is none."""
    return getattr(kind, "loads", None) or _decoder(kind)


@functools.lru_cache(maxsize=1024)
def _decoder(annotation: Any) -> Callable[[bytes], Any]:
    if annotation is bytes:
        return bytes
    if annotation is str:
        return bytes.decode
    if is_file(annotation):
        return io.BytesIO
    return getattr(annotation, "FromString", None) or _json.decoder(annotation)
