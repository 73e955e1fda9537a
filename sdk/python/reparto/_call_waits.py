"""Lets a worker learn which calls its handlers wait for, without an import in the client."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

#: Ends a wait. Any thread may call it, also repeatedly.
End = Callable[[], None]

#: A worker sets it for its handlers. It returns None for a wait that is of no interest.
observer: ContextVar[Callable[[str], End | None] | None]
observer = ContextVar("reparto.call_waits", default=None)


def begin(function: str) -> End | None:
    """Report that the calling code waits for a function. Return None if no worker cares."""
    observe = observer.get()
    return observe(function) if observe else None


@contextmanager
def during(function: str) -> Iterator[End]:
    """Report a wait until the end of the block, or until the yielded function is called."""
    end = begin(function) or (lambda: None)
    try:
        yield end
    finally:
        end()
