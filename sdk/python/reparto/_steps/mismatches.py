"""Notices that today's code no longer handles a saved error as an earlier pass did.

For example, a card was declined, and the run has sent an invoice. A deploy then moves the error's
class, so that its `except` does not match the copy. The handler must neither charge another bank,
nor end the run and refund the order. So the attempt fails, and the journal stays as it is.

Only a lost class shows such a deploy. A skipped call alone does not: the same code may skip it
because of the clock or the attempt's number.

Each function `of_...` takes a replayed failure whose next call the handler has not made. It returns
the error that must end the attempt, or None.
"""

from .. import _rollback
from .._errors import Fail, Retry, Snooze
from .._raised import attribute, is_a, members_of
from .._text import quote
from .call import Call
from .failures import MOST_LINKS, Failures
from .scope import Pass

_REASON = "STEP_OUTCOME_CHANGED"


def of_missing_class(shared: Pass, failure: Call) -> Fail | None:
    """Without its class, the copy can't match the `except` that the original has matched."""
    if not failure.copy or failure.copy.class_is_loaded or _has_resumed(shared, failure):
        return None
    if not failure.copy.class_is_lost():
        return None
    assert failure.entry and failure.entry.error
    kind = failure.entry.error.get("classes", [""])[0]
    problem = (
        f"the handler goes another way after the failed step {quote(failure.name)}, "
        f"whose error's class {kind} is not imported"
    )
    return _rollback.fail_after_deploy(problem, reason=_REASON)


def of_escape(shared: Pass, failure: Call, error: BaseException | None) -> Fail | None:
    """The error of an abandoned failure must not end a job, which would refund the order."""
    if not (shared.host.policy.has_retry_on and _passes_on(error, failure.error)):
        return None
    problem = f"the handler no longer catches the saved error of the step {quote(failure.name)}"
    return _rollback.fail_after_deploy(problem, reason=_REASON)


def abandoned(shared: Pass, failures: Failures) -> list[Call]:
    """Return the failures on which an earlier pass has acted, in a way that today's code has not.

    Their errors have lost a class. To repeat the step of one could pay beside its fallback.
    """
    # Among parallel branches, the call that comes next may differ in each pass.
    comparable = set(failures.in_doubt()) if shared.overlaps else failures.acted_on
    return [
        failure
        for failure, next_call in failures.acted_on.items()
        if failure in comparable and next_call not in failures.called
        if not _has_resumed(shared, failure)
        if failure.copy and failure.copy.has_lost_a_class()
    ]


def _passes_on(error: BaseException | None, inner: BaseException | None, links: int = 0) -> bool:
    """Report whether an error is or wraps `inner`, with no decision of the handler around that."""
    if error is inner:
        return True
    if error is None or links > MOST_LINKS or is_a(error, Fail, Retry, Snooze):
        return False
    wrapped = members_of(error) or [attribute(error, "__cause__")]
    return any(_passes_on(each, inner, links + 1) for each in wrapped)


def _has_resumed(shared: Pass, failure: Call) -> bool:
    """Report whether a cursor explains that other calls follow the failure, without a deploy."""
    assert failure.entry
    return failure.entry.moved or failure in shared.copied[: shared.copied_before_read]
