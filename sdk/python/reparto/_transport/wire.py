"""Encodes and decodes the messages that travel once for each task.

Protobuf merges messages that are concatenated. So each task and each result is encoded as a frame
of its own, and a stream joins those that are ready. Building them with the generated classes
takes several times as long; the tests compare both ways.
"""

import functools
import itertools
import struct
from typing import Iterator

from .._proto.outcomes_pb2 import Outcomes


class _Varints(dict[int, bytes]):
    """Maps numbers to their encodings, and caches those of up to two bytes."""

    def __missing__(self, n: int) -> bytes:
        encoded = bytes([n]) if n < 0x80 else bytes([n & 0x7F | 0x80]) + self[n >> 7]
        if n < 1 << 14:
            self[n] = encoded
        return encoded


_VARINT = _Varints()
_fixed64 = struct.Struct("<Q").pack


def numbers() -> Iterator[tuple[int, bytes]]:
    """Return distinct values of StreamTask.number, each with its encoded field."""
    heads = [bytes([0x08, low | 0x80]) for low in range(0x80)]

    def block(high: int) -> Iterator[tuple[int, bytes]]:
        tail = _VARINT[high]
        return enumerate([head + tail for head in heads], high << 7)

    return itertools.chain.from_iterable(map(block, itertools.count(1)))


def results(frame: bytes) -> Iterator[tuple[int, bytes]] | None:
    """Return the numbers and results of a SubmitStreamResponse, if all its tasks have succeeded.

    None means that the frame needs the generated class.
    """
    columns = Outcomes.FromString(frame).columns
    if columns.HasField("failure") or columns.HasField("error"):
        return None
    if columns.result_json_string:  # the columns don't say which result has that mark
        return None
    if columns.HasField("status") or columns.HasField("metadata") or columns.needs_plain_call:
        return None
    keys = columns.numbers[:]  # a slice is faster to iterate
    values = columns.results[:] or [b""] * len(keys)
    return zip(keys, values) if 0 < len(keys) == len(values) else None


def task_frame(number: bytes, fields: bytes, payload: bytes) -> bytes:
    """Encode a SubmitStreamRequest with one task. `fields` is an encoded StreamTask."""
    task = b"".join((number, fields, b"\x1a", _VARINT[len(payload)], payload))
    return b"\x0a" + _VARINT[len(task)] + task


def result_frame(task_id: str, attempt: int, token: int, result: bytes) -> bytes:
    """Encode a WorkRequest with one result."""
    name = task_id.encode()
    head, middle, tail = _result_tags(len(name), attempt, len(result))
    return b"".join((head, name, middle, _fixed64(token), tail, result))


@functools.lru_cache(maxsize=4096)
def _result_tags(id_size: int, attempt: int, result_size: int) -> tuple[bytes, bytes, bytes]:
    """Return the bytes before the task's ID, before the token, and before the result."""
    head = b"\x0a" + _VARINT[id_size]
    middle = b"\x10" + _VARINT[attempt] + b"\x19"
    tail = b"\x22" + _VARINT[result_size]
    size = len(head) + id_size + len(middle) + 8 + len(tail) + result_size
    return b"\x12" + _VARINT[size] + head, middle, tail
