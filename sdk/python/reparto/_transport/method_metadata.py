"""Converts gRPC metadata to and from the metadata of a task; see SERVICES in worker.proto."""

import base64
import contextlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

Metadata = Iterable[tuple[str, str | bytes]]

#: The prefixes of keys: for the headers of requests and responses, and for trailers.
HEADER, TRAILER = "rpc:", "rpc-trailer:"
#: The trailer in which gRPC sends a status that has details.
DETAILS = "grpc-status-details-bin"

_NAME = "[a-z0-9_.-]+"


class Metadatum(NamedTuple):
    key: str
    value: str | bytes


def is_printable(value: str) -> bool:
    return value.isascii() and value.isprintable()


def is_ordinary(name: object, value: object) -> bool:
    """Report whether gRPC would send an entry as it is, and `encode` would keep it."""
    if not isinstance(name, str) or not re.fullmatch(_NAME, name) or name.startswith("grpc-"):
        return False
    if name.endswith("-bin"):
        return isinstance(value, bytes)
    return isinstance(value, str) and is_printable(value)


def encode(prefix: str, metadata: Metadata) -> Iterator[tuple[str, str]]:
    """Yield the entries for a task. The balancer drops the names that it does not forward."""
    counts: Counter[str] = Counter()
    for name, value in metadata:
        data = value.encode() if isinstance(value, str) else value
        if name.endswith("-bin"):
            data = base64.b64encode(data).rstrip(b"=")
        if name != DETAILS and name.isascii() and data.isascii():
            counts[name] += 1
            yield prefix + name + (f"#{counts[name]}" if counts[name] > 1 else ""), data.decode()


def decode(prefix: str, entries: Mapping[str, str]) -> Iterator[Metadatum]:
    """Yield the gRPC metadata under a prefix. Omit invalid entries, which Submit can bring."""
    for key in sorted(entries, key=lambda key: (key.partition("#")[0], len(key), key)):
        value, match = entries[key], re.fullmatch(rf"{prefix}({_NAME})(#\d+)?", key)
        if match and is_printable(value):
            with contextlib.suppress(ValueError):
                is_binary = match[1].endswith("-bin")
                yield Metadatum(match[1], base64.b64decode(value + "==") if is_binary else value)
