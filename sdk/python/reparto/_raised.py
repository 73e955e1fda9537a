"""Reads what an application has raised. Any attribute of such an error may raise in turn."""

from collections.abc import Iterator
from typing import Any


def is_a(error: object, *kinds: type) -> bool:
    """Unlike isinstance, it reads no attribute."""
    return issubclass(type(error), kinds)


def attribute(error: object, name: str) -> Any:
    """Return None for one that is missing or can't be read."""
    try:
        return getattr(error, name)
    except BaseException:
        return None


def text_of(error: object) -> str:
    try:
        return str(error)
    except BaseException:
        return f"<{type(error).__name__} without a text>"


def type_of(error: BaseException) -> str:
    """Return the name for Failure.error_type."""
    kind = type(error)
    own = kind.__module__ in ("builtins", "__main__", "__mp_main__")
    return kind.__qualname__ if own else f"{kind.__module__}.{kind.__qualname__}"


def members_of(error: BaseException) -> tuple[BaseException, ...]:
    # By name, since Python 3.10 has groups only from a package.
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
    return is_group and attribute(error, "exceptions") or ()


def leaves_of(error: BaseException) -> Iterator[BaseException]:
    if not (members := members_of(error)):
        yield error
    for member in members:
        yield from leaves_of(member)


def chain_of(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error and all its causes, contexts and members, each once."""
    waiting: list[Any] = [error]
    seen = set()
    for each in waiting:
        if is_a(each, BaseException) and id(each) not in seen:
            seen.add(id(each))
            yield each
            waiting += attribute(each, "__cause__"), attribute(each, "__context__")
            waiting += members_of(each)
