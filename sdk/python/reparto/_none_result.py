"""Lets a parent tell a child job that has returned None from one that has no result at all.

Both store an empty result. The first is a fault of the child, which the parent must get from its
call. The second has run on a worker from before the job gained a result, and must not disturb a
parent that ignores the result. So a parent whose type refuses None asks for `RESULT` in its place,
in the child's metadata. All other readers, such as clients and older parents, get what they did.
A job whose result is `object` or `Any` promises nothing, so its None stays empty.
"""

import functools
from collections.abc import Callable, MutableMapping
from typing import Any

from . import _codecs

#: The entry of the metadata.
KEY, VALUE = "reparto-none-result", "null"
RESULT = VALUE.encode()

# The balancer's limits for metadata, less some room for a trace's entries.
_MOST_ENTRIES, _MOST_BYTES = 60, 15 << 10


def request(metadata: MutableMapping[str, str], returns: Any) -> None:
    """Add the entry for a child whose result is read as `returns`, if that needs it."""
    is_codec = hasattr(returns, "loads")  # what that takes for a value is unknown
    if returns is None or is_codec or not _refuses_none(_codecs.decoder(returns)):
        return
    size = sum(len((key + value).encode()) for key, value in metadata.items())
    if len(metadata) < _MOST_ENTRIES and size < _MOST_BYTES:
        metadata[KEY] = VALUE


@functools.lru_cache(maxsize=1024)
def _refuses_none(decode: Callable[[bytes], Any]) -> bool:
    return not any(_reads(decode, data) for data in (b"", RESULT))


def _reads(decode: Callable[[bytes], Any], data: bytes) -> bool:
    try:
        decode(data)
    except Exception:
        return False
    return True
