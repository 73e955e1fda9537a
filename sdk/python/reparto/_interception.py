"""Tells workers and clients that a test is redirecting this process's calls to a fake balancer."""

import contextlib
import threading
from collections.abc import Callable, Iterator

_lock = threading.Lock()
# One entry for each running test that uses a fake balancer; the innermost test is last.
_tests: list[contextlib.ExitStack] = []
_watchers: set[Callable[[], object]] = set()


def is_active() -> bool:
    return bool(_tests)


@contextlib.contextmanager
def active() -> Iterator[None]:
    """Mark the block as a test that uses a fake balancer.

    During the block, a worker connects to a real balancer only if it has an explicit address.
    """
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
    """Call `undo` when the current test with a fake balancer ends. Outside one, do nothing."""
    # Outside tests, return without taking the lock. If this process was forked while another thread
    # held the lock, taking it would block forever.
    if not is_active():
        return
    with _lock:
        if _tests:
            _tests[-1].callback(undo)


@contextlib.contextmanager
def watching(on_begin: Callable[[], object]) -> Iterator[None]:
    """During the block, call `on_begin` whenever a test starts to use a fake balancer.

    The callback runs in the test's thread.
    """
    _watchers.add(on_begin)
    try:
        yield
    finally:
        _watchers.discard(on_begin)
