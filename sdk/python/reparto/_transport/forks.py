"""Refuses to use gRPC in a process whose parent has used it, where it could hang."""

import os

_connected_in = 0  # the ID of the process that has first opened a channel; 0: none has

#: Python has reported a fork after that. Reading it needs no system call, unlike `refuse_fork`. It
#: misses a fork in C, as in uWSGI, but that never happens within a running event loop.
reported = False


def _after_fork() -> None:
    global reported
    reported = bool(_connected_in)


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_after_fork)


def note_connection() -> None:
    """Call it before opening a channel. It raises as `refuse_fork` does."""
    global _connected_in
    refuse_fork()
    _connected_in = os.getpid()


def refuse_fork() -> None:
    """Raise RuntimeError if a parent process has connected."""
    if _connected_in and _connected_in != os.getpid():
        raise refusal()


def refusal() -> RuntimeError:
    return RuntimeError(
        "this process was forked after reparto had connected, and gRPC does not survive a fork: "
        "make no call while your modules are imported, start gunicorn without --preload or uWSGI "
        'with --lazy-apps, or use multiprocessing.get_context("spawn")'
    )
