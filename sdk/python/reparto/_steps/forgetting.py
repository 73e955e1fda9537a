"""The rules for what a retry repeats, after a handler or a step's function has raised an error."""

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence

from .. import _rollback
from .._errors import Fail, Retry, Snooze, Suspended
from .._raised import attribute, is_a, leaves_of, text_of
from .._worker.retry_policy import RetryPolicy
from .call import Call
from .failures import Failures

# A Fail with such a reason is not the handler's own, also if no call has raised it.
_REFUSALS = (
    *("INVALID_STEP", "STEP_NAME_REUSED", "STEP_VALUE_INVALID"),
    *("FEATURE_MISSING", "RESULT_TOO_LARGE"),
)


class Ruling:
    """What one error means for the failures of one scope.

    `saved` has the names with values. The `abandoned` failures stay, whatever the error says.
    """

    def __init__(
        self,
        failures: Failures,
        error: BaseException,
        policies: Sequence[RetryPolicy],
        saved: Container[str],
        abandoned: Iterable[Call],
    ) -> None:
        self._failures = failures
        self._abandoned = {call.key for call in abandoned}
        leaves = [each for each in leaves_of(error) if not is_a(each, Suspended)]
        wrapped = list(failures.wrapped_by(error))
        mentions = wrapped or list(_quoted(failures.all, leaves))
        named, unclear = _sort_out(mentions)
        asks_for_retry = all(any(p.retries(each) for p in policies) for each in leaves)

        #: The keys of the calls that the next pass makes anew.
        self.repeated = {call.key for call in named if self._may_repeat(call)}
        # The old code must not get such an error again, although a `finally` has followed its step.
        withdrawn = [call for call in named if _is_uncaught_misfit(call, leaves)]
        self.repeated.update(call.key for call in withdrawn)
        handled = [call for call in named if _is_handled(call) and call not in withdrawn]
        #: Handled failures that are repeated only because the error has their text.
        self.quoted = [] if wrapped else [call for call in handled if call.key in self.repeated]
        #: Handled failures that stay, although the error names them.
        self.kept = [call for call in handled if call.decision]
        #: Only failures from before the last retry have escaped, so the attempt does not count.
        self.is_stale = bool(self.repeated) and all(
            call.entry and call.entry.old and (asks_for_retry or call.entry.behind)
            for call in named
        )
        #: The failures that may escape next, after an operator's retry.
        self.behind: list[Call] = []
        #: Handled failures that are repeated although the error does not name them.
        self.unnamed: list[Call] = []
        #: Handled failures that stay, since the error may mean any of them, or none.
        self.unclear = unclear if all(map(_is_handled, unclear)) else []
        #: The handler has asked for a new start.
        self.restarts = False
        if self.is_stale:
            return

        last = [calls[-1] for calls in failures.open.values()]
        last = [c for c in last if not (c.entry and c.entry.error and c.name in saved)]
        if named and not asks_for_retry:
            self.behind = failures.all[min(call.failures_before for call in named) :]
        if not mentions and all(_is_deliberate(each, policies) for each in leaves):
            contexts = list(failures.wrapped_by(error, implicit=True))
            meant = filter(self._may_repeat, _sort_out(contexts)[0] if contexts else last)
            self.repeated = {call.key for call in meant}
            self.unnamed = [c for c in last if c.key in self.repeated and _is_handled(c)]
            self.restarts = not contexts and all(_is_deliberate(each, ()) for each in leaves)
        elif not mentions:
            self.unclear = [call for call in last if call.entry and call.entry.old]
        self.repeated.update(call.key for call in last if not _is_handled(call))

    def _may_repeat(self, call: Call) -> bool:
        if call.key in self._abandoned:
            return False
        if not (call.entry and call.entry.failed):
            return not call.decision  # as for a child: the calls that it has cancelled run again
        return call.key in self._failures.open and not (call.decision and call.entry.handled)


def _is_handled(call: Call) -> bool:
    return bool(call.entry and call.entry.handled)


def _is_uncaught_misfit(call: Call, leaves: list[BaseException]) -> bool:
    """Report whether a step has passed on an error that needs a rollback, and the handler too."""
    is_new_failure = bool(call.entry and call.entry.failed and not call.copy)
    return is_new_failure and any(e is call.error and _rollback.is_needed(e) for e in leaves)


def _is_deliberate(error: BaseException, policies: Iterable[RetryPolicy]) -> bool:
    if is_a(error, Fail, Retry, Snooze):
        return attribute(error, "reason") not in _REFUSALS
    return any(policy.names(error) for policy in policies)


def _sort_out(mentions: list[list[Call]]) -> tuple[list[Call], list[Call]]:
    """Return the named failures, and alike ones that are mentioned too seldom to be all meant."""
    named: list[Call] = []
    unclear: list[Call] = []
    counts = Counter(map(id, mentions))
    for alike in {id(each): each for each in mentions}.values():
        by_name = {call.key: call for call in alike if not (call.entry and call.entry.retried)}
        (named if counts[id(alike)] >= len(by_name) else unclear).extend(by_name.values())
    return named, unclear


def _quoted(failures: list[Call], errors: list[BaseException]) -> Iterator[list[Call]]:
    """For each whole message of a failure within these errors, yield the calls that have it."""
    by_text: dict[str, list[Call]] = {}
    for call in failures:
        if not (call.entry and call.entry.retried) and (text := text_of(call.error)):
            by_text.setdefault(text, []).append(call)
    message = "\0".join(["", *map(text_of, errors), ""])
    used = bytearray(len(message))
    for text in sorted(by_text, key=len, reverse=True):
        start = 0
        while (start := message.find(text, start + 1)) > 0:
            end = start + len(text)
            splits_word = any(message[at - 1 : at + 1].isalnum() for at in (start, end))
            if not splits_word and 1 not in used[start:end]:
                used[start:end] = b"\1" * len(text)
                yield by_text[text]
