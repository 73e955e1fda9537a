"""The options of a step, and the decision whether another try follows a failed one."""

from __future__ import annotations

import itertools
from collections.abc import Container
from typing import TypedDict

from .. import _keywords, _unfit
from .._backoff import Backoff
from .._errors import Fail, Retry, Snooze, StepTimeout
from .._raised import attribute, is_a, text_of, type_of
from .._switches import is_on
from .._text import clip, quote
from .._time import Duration, seconds
from .._worker.retry_policy import RetryOn, RetryPolicy
from .call import Call
from .journal import Journal
from .names import derived
from .tries import Try

_MOST_ATTEMPTS = 100
_FIRST_PAUSE, _LONGEST_PAUSE = 1.0, 3600.0  # seconds, unless a Backoff has others
_LONGEST_PLAIN_PAUSE = 1.0  # seconds; a longer one is a durable sleep
_ERROR_BYTES = 1024


class StepOptions(TypedDict, total=False):
    """The keyword arguments of `Context.step`. None selects the default."""

    attempts: int | None
    """How often the function may be called until it succeeds, 1 to 100. Default: 1.

    Each attempt of the task has all tries.
    """
    backoff: Duration | Backoff | None
    """The first pause between tries, which doubles up to an hour; or a `Backoff`. Default: 1 s.

    A pause above a second occupies no slot.
    """
    timeout: Duration | None
    """The time limit of one call of the function, after which it raises `StepTimeout`."""
    retry_on: RetryOn | None
    """The errors after which another try follows, besides `Retry` and `StepTimeout`.

    Default: all. `Fail`, `Snooze` and `ChildFailed` always end the step.
    """
    decision: bool | None
    """Once the handler has gone on after the step's failure, only an operator repeats the step.

    With False, each retry of the task repeats it, also after a `Snooze`, and also if the failure
    was recorded earlier. Pass that if nothing else does the step's work, as in a loop that
    collects errors. Default: the worker's `keep_failures`, which is True.
    """


class Retries:
    """The checked options of one call of `Context.step`. `final` are errors that end the step."""

    def __init__(self, name: str, options: StepOptions, final: type[Exception]) -> None:
        _keywords.check(options, StepOptions.__annotations__, ("returns",))
        self._final = final
        try:
            self._attempts = _attempts(options)
            self._policy = _policy(options)
            policy = self._policy if self._attempts > 1 else None
            self.first = Try(name, _timeout(options.get("timeout")), policy)
            decision = options.get("decision")
            self.decision = None if decision is None else is_on("decision", decision)
        except (TypeError, ValueError) as error:
            raise _unfit.sdk_fail(
                f"in the step {quote(name)}: {error}", reason="INVALID_STEP"
            ) from None

    def after(
        self, call: Call, error: Exception, journal: Journal, slept: Container[str]
    ) -> Try | None:
        """Return the next try, if there is one. A replay decides as the first pass did."""
        assert call.attempt
        name, failed, entry = call.attempt.name, call.attempt, call.entry
        if entry and entry.retried:
            sleep = entry.pause
        elif entry and (entry.then or entry.acted) and not call.fresh:
            return None
        elif failed.number >= self._attempts or not self._is_transient(error):
            return None
        else:
            sleep = None
        pause = is_a(error, Retry) and attribute(error, "after") or self._policy.wait(failed.number)
        if sleep is None:
            # Without a stored journal, each pass would begin with the first try and a new sleep.
            is_durable = pause > _LONGEST_PLAIN_PAUSE and journal.is_stored
            unused = (n for n in itertools.count(1) if _sleep_name(name, n) not in slept)
            sleep = next(unused) if is_durable else 0
            if entry:
                journal.update(entry, retried=True, pause=sleep)
        following = Try(name, failed.timeout, failed.policy, failed.number + 1, pause)
        following.sleep = _sleep_name(name, sleep) if sleep else ""
        text = f"{type(error).__name__}: {text_of(error)}".removesuffix(": ")
        following.last_error = clip(text, _ERROR_BYTES)
        following.error_type = clip(type_of(error), 128)
        following.error_message = clip(text_of(error), 256)
        return following

    def _is_transient(self, error: Exception) -> bool:
        if is_a(error, StepTimeout, Retry):
            return True
        return not is_a(error, Fail, Snooze, self._final) and self._policy.matches(error)


def _sleep_name(step: str, number: int) -> str:
    return derived(step, f"~retry/{number}")


def _attempts(options: StepOptions) -> int:
    if (attempts := options.get("attempts")) is None:
        if options.get("backoff") is not None or options.get("retry_on") is not None:
            raise ValueError("backoff and retry_on need attempts: give their number")
        return 1
    if type(attempts) is not int or not 1 <= attempts <= _MOST_ATTEMPTS:
        raise ValueError(f"invalid attempts {quote(attempts)}: give 1 to {_MOST_ATTEMPTS}")
    return attempts


def _policy(options: StepOptions) -> RetryPolicy:
    backoff, retry_on = options.get("backoff"), options.get("retry_on")
    if not isinstance(backoff, Backoff):
        first = _FIRST_PAUSE if backoff is None else seconds("backoff", backoff)
        longest = max(first, _LONGEST_PAUSE) if first else 0.001
        backoff = Backoff(initial=first or longest, maximum=longest)
    return RetryPolicy(Exception if retry_on is None else retry_on, backoff)


def _timeout(timeout: Duration | None) -> float:
    if timeout is None:
        return 0
    if not (limit := seconds("timeout", timeout)):
        raise ValueError("invalid timeout 0: give more, or None for no limit")
    return limit
