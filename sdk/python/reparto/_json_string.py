"""Marks a payload that is a JSON string, so that a handler of a `str` gets it without the quotes.

See SubmitRequest.metadata in task.proto.
"""

import zlib
from collections.abc import Mapping

from google.protobuf.message import Message

#: The entry of the metadata.
KEY = "reparto-json-string"


def entries(value: object, content: object) -> dict[str, str]:
    """Return the metadata that marks what `_codecs.encode` has made of a value, if it needs any."""
    if not isinstance(content, bytes) or content[:1] != b'"':
        return {}
    is_raw = isinstance(value, (str, bytes, bytearray, memoryview, Message))
    return {} if is_raw else {KEY: _checksum(content)}


def is_marked(metadata: Mapping[str, str], payload: bytes) -> bool:
    """Report whether a task has the mark of this very payload."""
    return KEY in metadata and metadata[KEY] == _checksum(payload)


def _checksum(payload: bytes) -> str:
    return str(zlib.crc32(payload))
