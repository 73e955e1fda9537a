"""Marks a payload or a result that is a JSON string, so that a reader of a `str` gets no quotes.

See SubmitRequest.metadata in task.proto.
"""

import hashlib
import zlib
from collections.abc import Mapping

from google.protobuf.message import Message

from .v1.task_pb2 import Task

#: The entry of the metadata.
KEY = "reparto-json-string"


class JsonString(bytes):
    """A result with the mark. Users get plain bytes in its place."""

    __slots__ = ()


def of_result(data: bytes, is_json: bool) -> bytes:
    """Return a `JsonString` if the data is known to be JSON, and is a string."""
    return JsonString(data) if is_json and data[:1] == b'"' else data


def entries(value: object, content: object) -> dict[str, str]:
    """Return the metadata that marks what `_codecs.encode` has made of a value, if it needs any."""
    if not isinstance(content, bytes) or content[:1] != b'"':
        return {}
    is_raw = isinstance(value, (str, bytes, bytearray, memoryview, Message))
    return {} if is_raw and type(value) is not JsonString else {KEY: _checksum(content)}


def is_marked(metadata: Mapping[str, str], payload: bytes) -> bool:
    """Report whether a task has the mark of this very payload."""
    if KEY not in metadata:
        return False
    if len(metadata[KEY]) == 64:  # the payload is a result that went to the blob store
        return metadata[KEY] == hashlib.sha256(payload).hexdigest()
    return metadata[KEY] == _checksum(payload)


def entries_of_result(task: Task) -> dict[str, str]:
    """Return the metadata for a payload that is the result of this task."""
    return {KEY: _checksum(task.result)} if task.result_json_string else {}


def _checksum(payload: bytes) -> str:
    return str(zlib.crc32(payload))
