"""Reads what a task has saved, and ends the attempt if today's code can't.

The work behind a saved value is done. A handler that caught the error would take it for the failure
of that work, and its fallback would do the work again.
"""

from typing import Any, NoReturn

from .. import _unfit
from .._errors import Fail, Retry, Suspended
from .._worker.retry_policy import RetryPolicy
from . import values
from .course import Course

_ADVICE = "roll back the deploy, or make the type read the saved value"


class Reader:
    """That of one attempt. Any thread may use it."""

    def __init__(self, course: Course, policy: RetryPolicy) -> None:
        #: The name of the value that has ended the attempt; empty if none has.
        self.unreadable = ""
        self._course, self._policy = course, policy

    def decode(self, name: str, data: bytes, kind: Any) -> Any:
        try:
            return values.decode(name, data, kind)
        except Fail as error:
            self.end_attempt(name, error)

    def end_attempt(self, name: str, error: Fail) -> NoReturn:
        """Unwind the handler. `error` must have a text for the log."""
        # A retry_on selects among the handler's errors, and can't name this one.
        kind = Retry if self._policy.has_retry_on else Fail
        verdict = kind(f"{error}; {_ADVICE}", reason=error.reason)
        self.unreadable = self.unreadable or name
        self._course.activity.abort(_unfit.logged(verdict, f"{_unfit.log_text(error)}; {_ADVICE}"))
        for step in self._course.enclosing():
            step.unwound = True
        raise Suspended from None
