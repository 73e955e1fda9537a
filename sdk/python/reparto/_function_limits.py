"""The limits of a function, and their messages."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import InitVar, dataclass, field
from typing import Any, Literal, cast

from . import _keywords
from ._client.options import duration
from ._proto import limits_pb2 as pb
from ._text import quote
from ._time import Duration

#: The names of each enum's values, by their numbers in admin.proto. The first is the default.
_CHOICES = {
    "on_limit": ("wait", "refuse", "keep-latest", "wait", "keep-first"),
    "admit": ("all", "would-meet-deadline"),
    "scope": ("balancer", "cluster", "balancer"),
    "key_order": ("none", "strict", "none"),
    "balance": ("round-robin", "least-busy", "by-key", "round-robin"),
}
_COUNTS = "max_running", "key_max_running", "default_max_attempts"
_DURATIONS = (
    "key_debounce",
    "key_debounce_max",
    "default_attempt_timeout",
    "default_retention",
    "max_wait",
)
_BALANCE_ROUND_ROBIN = 3
SCOPE_BALANCER = 2


class _Unchosen(str):
    """A default that equals its text, and still shows that the caller has not chosen it."""


_NO_SCOPE = cast("Literal['balancer']", _Unchosen("balancer"))


@_keywords.checked
@dataclass(frozen=True)
class Rate:
    """`count` starts in each `per`, evenly spaced. After a pause, `burst` may start at once.

    Attributes:
        count: 1 to 1,000,000.
        per: 1 ms to 24 h.
        burst: Up to 1,000,000. 0: one more than the rate allows in 100 ms.
    """

    count: int
    per: Duration = 1
    burst: int = 0


@_keywords.checked
@dataclass(frozen=True, kw_only=True)
class Limits:
    """The limits of a function, named like the flags of `reparto functions limits`.

    A value names the limits that you pass to it, and one from `Client.get_limits` names all.
    0 and None mean no limit. A pattern is a key, or a prefix and `*`. `Client.get_limits` returns
    durations as `timedelta`.

    A function can have only one of a strict `key_order`, a `key_debounce`, "keep-latest" and
    "keep-first". A mapping has at most 100 patterns. `Client.update_limits` refuses a value from
    `dataclasses.replace`, unless the original is from `Client.get_limits`.

    Attributes:
        max_running, key_max_running: How many tasks run at a time, in all and for each key.
        rate, key_rate: How often a task starts, in all and for each key.
        key_max_running_for, key_rate_for: By pattern, what replaces the limit for some keys.
        key_weights: By pattern, the turns of a key for each turn of an ordinary one, 1 to
            1,000.
        on_limit: What happens to a new task that can't run at once.
        admit: Whether to refuse a task that is predicted to miss its deadline.
        scope: Whether the limits hold at each balancer, or for all on a store together.
            In a cluster, "keep-latest" needs one.
        key_order: With "strict", the tasks of a key run one after another.
        key_debounce, key_debounce_max: Only the last task of a key's burst runs, after the
            first of these times. Constant traffic postpones the run by at most the second, by
            default ten times the first.
        default_max_attempts, default_attempt_timeout, default_retention: For tasks without them.
        balance: Which free worker gets a task: each in turn, the one with the smallest share of
            its slots in use, or the same one for all tasks of a key.
        max_wait: A call that has not started after this time (1 ms to 24 h) raises NoVerdict
            with the reason TASK_EXPIRED. Jobs wait on.
    """

    max_running: int = 0
    key_max_running: int = 0
    rate: Rate | None = None
    key_rate: Rate | None = None
    key_max_running_for: Mapping[str, int] = field(default_factory=dict)
    key_rate_for: Mapping[str, Rate | None] = field(default_factory=dict)
    key_weights: Mapping[str, int] = field(default_factory=dict)
    on_limit: Literal["wait", "refuse", "keep-latest", "keep-first"] = "wait"
    admit: Literal["all", "would-meet-deadline"] = "all"
    scope: Literal["balancer", "cluster"] = _NO_SCOPE
    key_order: Literal["none", "strict"] = "none"
    key_debounce: Duration | None = None
    key_debounce_max: Duration | None = None
    default_max_attempts: int = 0
    default_attempt_timeout: Duration | None = None
    default_retention: Duration | None = None
    balance: Literal["round-robin", "least-busy", "by-key"] = "round-robin"
    max_wait: Duration | None = None
    #: The arguments that the caller has passed. As an InitVar it survives `dataclasses.replace`,
    #: which passes every field, and it is left out of comparisons and of `dataclasses.asdict`.
    _passed: InitVar[frozenset[str]] = frozenset()

    def __new__(cls, *args: Any, **given: Any) -> Limits:
        limits = super().__new__(cls)
        object.__setattr__(limits, "_passed", given.get("_passed", frozenset(given)))
        object.__setattr__(limits, "_is_changed_copy", "_passed" in given)
        return limits


def update_request(function: str, limits: Limits) -> pb.UpdateFunctionLimitsRequest:
    """Return the request that changes only the limits that the value names."""
    request = _request(function, limits)
    names_all = len(request.remove) == len(dataclasses.fields(Limits))
    # `replace` passes every field, so a `rate=None` of its caller looks like one that it copied.
    if vars(limits).get("_is_changed_copy") and not names_all:
        raise ValueError(
            "invalid limits: a value from dataclasses.replace does not show which limits you "
            "remove: give a new value, such as Limits(rate=None), or change one from get_limits"
        )
    if _chooses_balancer(limits):
        request.limits.scope = SCOPE_BALANCER
    return request


def set_request(function: str, limits: Limits) -> pb.UpdateFunctionLimitsRequest:
    """Return a request that the balancer refuses if the function has further limits."""
    request = _request(function, limits)
    request.refuse_unnamed = True
    return request


def _request(function: str, limits: Limits) -> pb.UpdateFunctionLimitsRequest:
    converted = values(limits)
    passed, defaults = vars(limits).get("_passed", ()), Limits()
    named = [
        each.name
        for each in dataclasses.fields(Limits)
        if each.name in passed or getattr(limits, each.name) != getattr(defaults, each.name)
    ]
    return pb.UpdateFunctionLimitsRequest(function=function, limits=converted, remove=named)


def message(limits: Limits) -> pb.FunctionLimits:
    """Convert limits that are to replace all others."""
    converted = values(limits)
    if converted.ByteSize():  # the function would keep these two if they were absent
        converted.balance = converted.balance or _BALANCE_ROUND_ROBIN
        converted.max_wait.SetInParent()
    return converted


def _chooses_balancer(limits: Limits) -> bool:
    return limits.scope == "balancer" and not isinstance(limits.scope, _Unchosen)


def values(limits: Limits) -> pb.FunctionLimits:
    """Raise TypeError or ValueError for a value of the wrong kind. The balancer checks ranges."""
    if not isinstance(limits, Limits):
        raise TypeError(f"invalid limits {quote(limits)}: give Limits(max_running=..., ...)")
    fields: dict[str, Any] = {name: getattr(limits, name) for name in _COUNTS}
    fields |= {name: duration(name, getattr(limits, name)) for name in _DURATIONS}
    for name, choices in _CHOICES.items():
        if (choice := getattr(limits, name)) not in choices:
            raise ValueError(f"invalid {name} {quote(choice)}: give one of {sorted({*choices})}")
        fields[name] = choices.index(choice)
    if _chooses_balancer(limits) and limits.on_limit == "keep-latest":
        fields["scope"] = SCOPE_BALANCER
    converted = pb.FunctionLimits(
        rate=_rate(limits.rate), key_rate=_rate(limits.key_rate), **fields
    )
    for pattern, most in limits.key_max_running_for.items():
        converted.key_max_running_for.add(pattern=pattern, max_running=most)
    for pattern, rate in limits.key_rate_for.items():
        converted.key_rate_for.add(pattern=pattern, rate=_rate(rate))
    for pattern, weight in limits.key_weights.items():
        converted.key_weights.add(pattern=pattern, weight=weight)
    return converted


def limits_of(limits: pb.FunctionLimits) -> Limits:
    fields: dict[str, Any] = {name: getattr(limits, name) for name in _COUNTS}
    fields |= {name: getattr(limits, name).ToTimedelta() or None for name in _DURATIONS}
    for name, choices in _CHOICES.items():
        number = getattr(limits, name)
        # `message` refuses the value of a later balancer, so that it is not lost unnoticed.
        fields[name] = choices[number] if number < len(choices) else f"unknown ({number})"
    if limits.scope in (0, SCOPE_BALANCER):
        fields["scope"] = _NO_SCOPE
    return Limits(
        rate=_rate_of(limits.rate),
        key_rate=_rate_of(limits.key_rate),
        key_max_running_for={each.pattern: each.max_running for each in limits.key_max_running_for},
        key_rate_for={each.pattern: _rate_of(each.rate) for each in limits.key_rate_for},
        key_weights={each.pattern: each.weight for each in limits.key_weights},
        **fields,
    )


def _rate(rate: Rate | None) -> pb.Rate | None:
    if rate is None:
        return None
    if not isinstance(rate, Rate):
        raise TypeError(f'invalid rate {quote(rate)}: give Rate(50, per="1s")')
    return pb.Rate(count=rate.count, per=duration("per", rate.per), burst=rate.burst)


def _rate_of(rate: pb.Rate) -> Rate | None:
    return Rate(rate.count, rate.per.ToTimedelta(), rate.burst) if rate.count else None
