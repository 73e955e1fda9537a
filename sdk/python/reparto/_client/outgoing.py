"""Passes the tasks that a client sends through its middleware."""

import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from .._text import quote


@dataclass
class OutgoingTask:
    """A task that a client is about to send. Its middleware may change all but `function`.

    The tasks of batches and graphs pass middleware too, but not those of schedules or the outbox.

    Attributes:
        key: Empty for none.
        priority: 0 for the default.
    """

    function: str
    key: str
    priority: int
    metadata: dict[str, str]


ClientMiddleware = Callable[[OutgoingTask], None]


def checked(given: Sequence[ClientMiddleware] | None) -> tuple[ClientMiddleware, ...]:
    """Raise TypeError unless the argument is a list of plain functions."""
    functions = tuple(given) if isinstance(given, Sequence) else (given,) if given else ()
    if not all(callable(each) and not inspect.iscoroutinefunction(each) for each in functions):
        raise TypeError(f"invalid middleware {quote(given)}: give a list of plain functions")
    return functions


def prepare(middleware: Sequence[ClientMiddleware], function: str, options: Any) -> None:
    """Let the middleware change the options of a task."""
    if middleware:
        given = options.get("key") or "", options.get("priority") or 0, options.get("metadata")
        options.update(apply(middleware, function, *given))


def apply(
    middleware: Sequence[ClientMiddleware], function: str, key: str, priority: int, metadata: Any
) -> Any:
    """Return the options key, priority and metadata, as the middleware has left them."""
    task = OutgoingTask(function, key, priority, dict(metadata or {}))
    for each in middleware:
        each(task)
    return {"key": task.key, "priority": task.priority, "metadata": task.metadata}
