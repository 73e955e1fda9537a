"""The waits between the attempts of a task."""

from __future__ import annotations

from dataclasses import dataclass

from . import _keywords
from ._time import Duration


@_keywords.checked
@dataclass(frozen=True)
class Backoff:
    """The waits between the attempts at a task. A field that is 0 has the balancer's default.

    Attributes:
        initial: The first wait (100 ms).
        multiplier: The factor for each further wait, 1 to 100 (2).
        maximum: The longest wait (10 s). If `initial` reaches that, the default is `initial`, and
            with a `multiplier` at least an hour.
        jitter: How much each wait varies, 0 to 1.
    """

    initial: Duration = 0
    multiplier: float = 0
    maximum: Duration = 0
    jitter: float = 0


def default_maximum(initial: float, multiplier: float) -> float:
    """Return the longest wait of a backoff that names none, in seconds."""
    return max(initial, 3600 if multiplier and initial >= 10 else 10)
