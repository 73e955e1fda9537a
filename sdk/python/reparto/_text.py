"""Limits the texts that errors and log lines quote."""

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


class _WarnOnce:
    """Logs each message once. Any thread may call it; it has no lock that a fork could inherit."""

    _MOST_MESSAGES = 1024

    def __init__(self) -> None:
        self._first_calls: dict[str, object] = {}

    def __call__(self, message: str) -> None:
        if len(self._first_calls) > self._MOST_MESSAGES:
            self.cache_clear()
        this_call = object()
        if self._first_calls.setdefault(message, this_call) is this_call:
            logging.getLogger("reparto").warning("%s", message)

    def cache_clear(self) -> None:
        """Forget which messages were logged."""
        self._first_calls.clear()


warn_once = _WarnOnce()
