"""Marks the failures that a rollback cures: today's code does not fit what a run has saved.

A handler can catch such a failure like any other `Fail`. If it does not, and it has a retry policy
as each job does, only the attempt fails. The retries then leave time to roll the deploy back.
"""

from collections.abc import Iterable

from . import _unfit
from ._errors import Fail
from ._raised import attribute

#: The worker's log ends with this. Other remedies, such as a new name, could repeat a payment.
#: Bad data causes these failures too, so it names no culprit.
ADVICE = "roll back if a deploy has caused this; otherwise cancel the run"
#: In its place, if something shows that the code has changed.
AFTER_DEPLOY = "roll back the deploy, then retry the task if needed"

_MARK, _OF_DEPLOY = "_reparto_needs_rollback", "_reparto_shows_deploy"


def mark(error: Fail) -> Fail:
    """`error` must have a text for the log; see `_unfit.logged`."""
    setattr(error, _MARK, True)
    return error


def fail(problem: str, *, reason: str) -> Fail:
    """Return a marked failure. `problem` goes into the log, so it must not quote user data."""
    return mark(_unfit.logged(Fail(problem, reason=reason), problem))


def fail_after_deploy(problem: str, *, reason: str) -> Fail:
    """Like `fail`, if something shows that the code has changed."""
    error = fail(problem, reason=reason)
    setattr(error, _OF_DEPLOY, True)
    return error


def advice_for(errors: Iterable[BaseException]) -> str:
    """Return nothing unless one of the errors is marked."""
    if not (marked := list(filter(is_needed, errors))):
        return ""
    return AFTER_DEPLOY if attribute(marked[0], _OF_DEPLOY) is True else ADVICE


def is_needed(error: BaseException) -> bool:
    return attribute(error, _MARK) is True
