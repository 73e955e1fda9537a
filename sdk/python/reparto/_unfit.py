"""Marks the failures that the SDK makes, such as for a value that does not fit its type.

The worker logs them. The log must not quote a value, as a failure may.
"""

from typing import TypeVar

from ._errors import Fail
from ._json.shapes import Mismatch
from ._raised import attribute
from ._text import shorten

E = TypeVar("E", bound=Exception)

_LOG_TEXT = "_reparto_log_text"


def fail(reason: str, what: str, error: Exception) -> Fail:
    """Return the failure for an error of a codec."""
    failure = Fail(f"{what}: {shorten(str(error))}", reason=reason)
    return logged(failure, f"{what}: {reason_of(error)}")


def sdk_fail(message: str, *, reason: str) -> Fail:
    """Return a failure that the worker logs without its message."""
    return logged(Fail(message, reason=reason), "")


def is_logged(error: BaseException) -> bool:
    return isinstance(attribute(error, _LOG_TEXT), str)


def logged(error: E, text: str) -> E:
    """Let the worker log this text, in place of the error's own, if the error ends an attempt."""
    setattr(error, _LOG_TEXT, text)
    return error


def log_text(error: BaseException) -> str:
    """Return what `logged` has got; empty for other errors."""
    text = attribute(error, _LOG_TEXT)
    return text if isinstance(text, str) else ""


def reason_of(error: BaseException) -> str:
    """Describe an error of a decoder. The text of a codec or a validator may have the value."""
    if isinstance(error, Mismatch):
        return f"${error.redacted}"
    return log_text(error) or type(error).__name__
