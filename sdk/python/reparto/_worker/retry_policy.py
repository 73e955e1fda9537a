"""A handler's own rule for which errors ask for another attempt, and when."""

import contextlib
import logging
import math
import random
from collections.abc import Callable, Iterable
from typing import Any, Union

from .. import _rollback
from .._backoff import Backoff, default_maximum
from .._errors import Fail, Retry, Snooze, StepTimeout
from .._raised import is_a
from .._text import quote
from .._time import seconds

log = logging.getLogger("reparto")

RetryOn = Union[type[BaseException], Iterable[type[BaseException]], Callable[[Any], bool]]
"""A class of exceptions, several of them, or a function that judges an exception."""


class RetryPolicy:
    """Raises TypeError or ValueError for invalid arguments."""

    #: The default of a step's `decision`. The worker sets it for each of its handlers.
    keeps_failures = True

    def __init__(self, retry_on: RetryOn | None = None, backoff: Backoff | None = None) -> None:
        self.has_retry_on = retry_on is not None
        self._matches = _matcher(retry_on)
        self._backoff = None if backoff is None else _checked(backoff)

    def matches(self, error: BaseException) -> bool:
        try:
            return bool(self._matches(error))
        except Exception:
            with contextlib.suppress(Exception):  # its context is the error, which may not print
                log.exception("the function in retry_on has failed, so the task is not retried")
            return False

    def retries(self, error: BaseException) -> bool:
        """Report whether an error asks for another attempt, by itself or by this policy."""
        if _rollback.is_needed(error):  # users can't name such an error in `retry_on`
            return self.has_retry_on
        is_final = is_a(error, Fail) and not is_a(error, StepTimeout)
        return is_a(error, Retry, Snooze) or not is_final and self.matches(error)

    def wait(self, attempt: int) -> float:
        """Return the seconds to wait after an attempt; 0 leaves that to the task's backoff."""
        if not self._backoff:
            return 0
        initial, multiplier, maximum, jitter = self._backoff
        steps = min(max(attempt - 1, 0), 100)  # more could overflow
        wait = min(initial * math.pow(multiplier, steps), maximum)
        return max(wait * random.uniform(1 - jitter, 1 + jitter), 0.001)


def _matcher(retry_on: Any) -> Callable[[BaseException], object]:
    if retry_on is None:
        return lambda error: False
    if callable(retry_on) and not isinstance(retry_on, type):
        judge: Callable[[BaseException], object] = retry_on
        return judge
    several = isinstance(retry_on, Iterable) and not isinstance(retry_on, type)
    kinds = tuple(retry_on) if several else (retry_on,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in kinds):
        raise TypeError(
            f"invalid retry_on {quote(retry_on)}: give a class of exceptions, a tuple of them, "
            "or a function that takes the exception"
        )
    return lambda error: is_a(error, *kinds)


def _checked(backoff: Backoff) -> tuple[float, float, float, float]:
    """Return the fields, with the balancer's defaults for those that are 0."""
    if not isinstance(backoff, Backoff):
        raise TypeError(f"invalid backoff {quote(backoff)}: give Backoff(initial=..., ...)")
    initial = seconds("backoff.initial", backoff.initial) or 0.1
    maximum = seconds("backoff.maximum", backoff.maximum)
    maximum = maximum or default_maximum(initial, backoff.multiplier)
    multiplier, jitter = backoff.multiplier or 2, backoff.jitter
    if not 1 <= multiplier <= 100:
        raise ValueError(f"invalid backoff.multiplier {quote(multiplier)}: give 1 to 100")
    if not 0 <= jitter <= 1:
        raise ValueError(f"invalid backoff.jitter {quote(jitter)}: give 0 to 1")
    return initial, multiplier, maximum, jitter
