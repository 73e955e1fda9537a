"""Tells workers and clients that a test with a fake is running in this process."""

import contextlib
import threading
from collections.abc import Callable, Iterator

_lock = threading.Lock()
_tests: list[contextlib.ExitStack] = []  # the innermost last
_watchers: set[Callable[[], object]] = set()


def is_active() -> bool:
    return bool(_tests)


@contextlib.contextmanager
def active() -> Iterator[None]:
    """Keep workers away from their default address during the block."""
    with contextlib.ExitStack() as test:
        with _lock:
            _tests.append(test)
        try:
            for watcher in _watchers.copy():
                watcher()
            yield
        finally:
            with _lock:
                _tests.remove(test)


def undo_afterwards(undo: Callable[[], object]) -> None:
    """Call a function at the end of the running test; never, if none is running."""
    if not is_active():  # a program that forks must not depend on the lock
        return
    with _lock:
        if _tests:
            _tests[-1].callback(undo)


@contextlib.contextmanager
def watching(on_begin: Callable[[], object]) -> Iterator[None]:
    """Call a function, in the test's thread, whenever a test begins during the block."""
    _watchers.add(on_begin)
    try:
        yield
    finally:
        _watchers.discard(on_begin)
