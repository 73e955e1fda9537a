"""Refuses unknown keyword arguments, and suggests the nearest name."""

import difflib
import functools
import inspect
from collections.abc import Callable, Collection, Iterable
from typing import Any, TypeVar, cast

from ._text import quote

F = TypeVar("F", bound=Callable[..., Any])


def check(given: Iterable[str], known: Collection[str], others: Iterable[str] = ()) -> None:
    """Raise TypeError for a name that is not `known`. `others` are only suggested."""
    for name in given:
        if name not in known:
            names = [*known, *others]
            nearest = difflib.get_close_matches(name[:100].lower(), names, n=1)
            hint = f"did you mean {nearest[0]!r}? The" if nearest else "the"
            raise TypeError(
                f"unexpected keyword argument {quote(name)}: {hint} options are {', '.join(names)}"
            )


def checked(target: F) -> F:
    """Make a function or a class `check` its keyword arguments. Python 3.13 does that itself."""
    if inspect.isclass(target):
        kind: Any = target
        kind.__init__ = checked(kind.__init__)
        return cast(F, target)
    parameters = inspect.signature(target).parameters.values()
    known = [p.name for p in parameters if p.name != "self" and p.kind is not p.VAR_POSITIONAL]

    def call(*args: Any, **named: Any) -> Any:
        check(named, known)
        return target(*args, **named)

    async def call_async(*args: Any, **named: Any) -> Any:
        return await call(*args, **named)

    wrapper = call_async if inspect.iscoroutinefunction(target) else call
    return cast(F, functools.wraps(target)(wrapper))
