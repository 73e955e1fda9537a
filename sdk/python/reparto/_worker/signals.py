"""Drains a worker on SIGINT and SIGTERM."""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator

from . import reload as _reload


@contextlib.contextmanager
def handled(stop: Callable[[], None]) -> Iterator[None]:
    """Handle signals outside the event loop, so that they work while it is blocked."""
    pid, first, supervised = os.getpid(), 0.0, _reload.is_supervised()

    def handle(number: int, frame: object) -> None:
        nonlocal first
        if os.getpid() != pid:  # a forked child has no worker to drain
            os._exit(128 + number)
        if not first:
            first = time.monotonic()
            stop()
        elif not supervised and time.monotonic() - first > _reload.SAME_SIGNAL:
            os._exit(128 + number)

    with contextlib.ExitStack() as restore:
        if threading.current_thread() is threading.main_thread():
            for number in signal.SIGINT, signal.SIGTERM:
                before = signal.signal(number, handle)
                # A supervisor's copy of a Ctrl-C may come late. It handles a second one itself.
                restore.callback(signal.signal, number, signal.SIG_IGN if supervised else before)
        yield
