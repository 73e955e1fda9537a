"""Formats a traceback for Failure.stack."""

import os
import re
import traceback
from types import TracebackType

from .._raised import attribute
from .._text import shorten

_MOST = 8192  # bytes
_GAP = b"\n  ...\n"
_WORKER = os.path.dirname(__file__) + os.sep
_SDK = os.path.dirname(os.path.dirname(__file__)) + os.sep
_CALLERS = re.compile(rf'\n  File "{re.escape(_WORKER)}(handler|executor)\.py".*(\n  File .*)*')


def user_frames(error: BaseException) -> TracebackType | None:
    """Return a copy of the traceback without the SDK's frames before the user's last one."""
    entries, entry = [], attribute(error, "__traceback__")
    while entry:
        entries.append(entry)
        entry = entry.tb_next
    first, found = None, False
    for entry in reversed(entries):
        own = entry.tb_frame.f_code.co_filename.startswith(_SDK)
        if not (own and found):
            first = TracebackType(first, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
        found = found or not own
    return first if found else None


def stack_of(error: BaseException) -> str:
    """Return the user's frames with the chain of causes."""
    first = user_frames(error)
    try:
        pieces = traceback.format_exception(type(error), error, first)
    except BaseException:  # the exception's own code has failed
        pieces = [*traceback.format_tb(first), type(error).__name__]
    return bounded("".join(map(shorten, pieces)))  # a long message must not displace the frames


def crash_stack(dump: str) -> str:
    """Return the output of faulthandler without the frames that have called a handler."""
    return bounded(_CALLERS.sub("", dump))


def handler_stack(dump: str) -> str:
    """Return the frames of the thread that runs a handler, from faulthandler's dump of all."""
    threads = [thread for thread in dump.split("\n\n") if _CALLERS.search(thread)]
    frames = "".join(thread.partition("\n")[2] for thread in threads[:1])
    return frames and crash_stack(f"Stack (most recent call first):\n{frames}")


def bounded(stack: str) -> str:
    """Cut the middle of a stack that is too long: the first cause and the last frames remain."""
    data = stack.rstrip().encode(errors="backslashreplace")
    if len(data) > _MOST:
        half = (_MOST - len(_GAP)) // 2
        data = data[:half] + _GAP + data[-half:]
    return data.decode(errors="ignore")
