"""Notices that today's code no longer handles a saved error as an earlier pass did.

For example, a card was declined, and the run has sent an invoice. A deploy then moves the error's
class, so that its `except` does not match the copy. The handler must neither charge another bank,
nor end the run and refund the order. So the attempt fails, and the journal stays as it is.

Each function takes a replayed failure whose next call the handler has not made. It returns the
error that must end the attempt, or None.
"""

from .. import _rollback
from .._errors import Fail
from .._raised import leaves_of
from .._text import quote
from .call import Call
from .scope import Pass

_REASON = "STEP_OUTCOME_CHANGED"


def of_missing_class(shared: Pass, failure: Call) -> Fail | None:
    """Without its class, the copy can't match the `except` that the original has matched."""
    assert failure.entry and failure.entry.error
    if not failure.copy or failure.copy.class_is_loaded or _has_resumed(shared, failure):
        return None
    kind = failure.entry.error.get("classes", [""])[0]
    problem = (
        f"the handler goes another way after the failed step {quote(failure.name)}, "
        f"whose error's class {kind} is not imported"
    )
    return _rollback.fail(problem, reason=_REASON)


def of_escape(shared: Pass, failure: Call, error: BaseException | None) -> Fail | None:
    """A retry would repeat the step of an escaping error, although a fallback has done its work."""
    is_uncaught = error is not None and any(each is failure.error for each in leaves_of(error))
    if not (is_uncaught and shared.host.policy.has_retry_on and is_abandoned(shared, failure)):
        return None
    problem = f"the handler no longer catches the saved error of the step {quote(failure.name)}"
    return _rollback.fail(problem, reason=_REASON)


def is_abandoned(shared: Pass, failure: Call) -> bool:
    """Report whether an earlier pass has acted on the failure, and only other code would not."""
    has_acted = bool(failure.copy and failure.entry and failure.entry.acted)
    return has_acted and not _has_resumed(shared, failure)


def _has_resumed(shared: Pass, failure: Call) -> bool:
    """Report whether a cursor explains that other calls follow the failure, without a deploy."""
    assert failure.entry
    return failure.entry.moved or failure in shared.copied[: shared.copied_before_read]
