"""Marks the failures that a rollback cures: today's code does not fit what a run has saved.

A handler can catch such a failure like any other `Fail`. If it does not, and it has a retry policy
as each job does, only the attempt fails. The retries then leave time to roll the deploy back.
"""

from . import _unfit
from ._errors import Fail
from ._raised import attribute

#: The worker's log ends with this. Other remedies, such as a new name, could repeat a payment.
#: Bad data causes these failures too, so it names no culprit.
ADVICE = "roll back if a deploy has caused this; otherwise cancel the run"

_MARK = "_reparto_needs_rollback"


def mark(error: Fail) -> Fail:
    """`error` must have a text for the log; see `_unfit.logged`."""
    setattr(error, _MARK, True)
    return error


def fail(problem: str, *, reason: str) -> Fail:
    """Return a marked failure. `problem` goes into the log, so it must not quote user data."""
    return mark(_unfit.logged(Fail(problem, reason=reason), problem))


def is_needed(error: BaseException) -> bool:
    return attribute(error, _MARK) is True
