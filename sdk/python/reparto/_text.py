"""Limits the texts that errors and log lines quote."""

import functools
import logging
import reprlib

_brief = reprlib.Repr()
_brief.maxstring = _brief.maxother = 140
_brief.maxlevel = 2


def clip(text: str, most: int) -> str:
    """Return a text that is valid UTF-8 of at most `most` bytes."""
    return text[:most].encode(errors="backslashreplace")[:most].decode(errors="ignore")


def shorten(text: str, most: int = 1000) -> str:
    """Replace the middle of a text of more than `most` characters with dots."""
    return text if len(text) <= most else f"{text[: most // 2]}...{text[-most // 2 :]}"


def quote(value: object) -> str:
    """Like `repr`, but short for a value of any size."""
    try:
        return shorten(_brief.repr(value), 200)
    except ValueError:  # Python refuses to print a huge int
        return f"<{type(value).__name__}>"


@functools.lru_cache(maxsize=1024)
def warn_once(message: str) -> None:
    logging.getLogger("reparto").warning("%s", message)
