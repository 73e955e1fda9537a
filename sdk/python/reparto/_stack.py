"""Formats a traceback for Failure.stack."""

import os
import traceback

from ._text import shorten

_MOST = 8192  # bytes
_GAP = b"\n  ...\n"
_SDK = os.path.dirname(__file__) + os.sep


def stack_of(error: BaseException) -> str:
    """Return the traceback with its chain of causes, from the user's first frame on."""
    first = error.__traceback__
    while first and first.tb_frame.f_code.co_filename.startswith(_SDK):
        first = first.tb_next
    try:
        pieces = traceback.format_exception(type(error), error, first)
    except BaseException:  # the exception's own code has failed
        pieces = [*traceback.format_tb(first), type(error).__name__]
    return bounded("".join(map(shorten, pieces)))  # a long message must not displace the frames


def bounded(stack: str) -> str:
    """Cut the middle of a stack that is too long: the first cause and the last frames remain."""
    data = stack.rstrip().encode(errors="backslashreplace")
    if len(data) > _MOST:
        half = (_MOST - len(_GAP)) // 2
        data = data[:half] + _GAP + data[-half:]
    return data.decode(errors="ignore")
