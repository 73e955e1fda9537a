"""The rules for what a retry repeats, after a handler or a step's function has raised an error."""

from collections.abc import Collection, Container

from .. import _rollback
from .._raised import leaves_of
from .call import Call
from .failures import Failures
from .records import Kind


class Ruling:
    """What one error means for the failures of one scope.

    `saved` has the names with values. If some failures are `abandoned`, all handled ones stay,
    since the old code needs them after a rollback. `keeps_failures` is the worker's option.
    """

    def __init__(
        self,
        failures: Failures,
        error: BaseException,
        saved: Container[str],
        abandoned: Collection[Call],
        *,
        keeps_failures: bool,
    ) -> None:
        last = [calls[-1] for calls in failures.open.values()]
        last = [c for c in last if not (c.entry and c.entry.error and c.name in saved)]
        handled = [call for call in last if _is_handled(call)]
        freed = [] if abandoned else [c for c in handled if not is_kept(c, keeps_failures)]
        wrapped = [call for calls in failures.wrapped_by(error, implicit=True) for call in calls]
        leaves = list(leaves_of(error))
        # The old code must not get such an error again, although a `finally` has followed its step.
        withdrawn = [call for call in wrapped if _is_uncaught_misfit(call, leaves)]
        # A child has no entry, but the calls that its failure has cancelled run again.
        unrecorded = [c for c in wrapped if not (c.decision or c.entry and c.entry.failed)]
        unhandled = [call for call in last if not _is_handled(call)]

        #: The keys of the calls that the next pass makes anew.
        self.repeated = {call.key for call in (*unhandled, *freed, *withdrawn, *unrecorded)}
        #: The last retry should have repeated a failure, so the attempt does not count.
        self.is_overdue = any(call.entry and call.entry.old for call in freed)
        #: The failures that may have led to the error: those that it wraps, or else all.
        self.suspects = wrapped or last
        suspected = {call.key for call in self.suspects} - self.repeated
        #: The decisions among them, which each retry gets again.
        self.kept = [c for c in handled if c.key in suspected and _is_final_decision(c)]


def is_kept(call: Call, keeps_failures: bool) -> bool:
    """Report whether a failure stays once it is handled. Only a step has an option of its own."""
    return call.decision if call.kind is Kind.STEP else keeps_failures


def _is_handled(call: Call) -> bool:
    return bool(call.entry and call.entry.handled)


def _is_final_decision(call: Call) -> bool:
    return call.decision and not (call.entry and call.entry.retried)


def _is_uncaught_misfit(call: Call, leaves: list[BaseException]) -> bool:
    """Report whether a step has passed on an error that needs a rollback, and the handler too."""
    is_new_failure = bool(call.entry and call.entry.failed and not call.copy)
    return is_new_failure and any(e is call.error and _rollback.is_needed(e) for e in leaves)
