"""Keeps a channel usable after Ctrl-C, or another signal's exception, within a call of gRPC.

gRPC sends while it holds the channel's Condition. The first line of Python after that is in
`Condition.__exit__`, so a signal is often raised there, before the lock is released. All other
threads would then wait for the channel for ever, also the one that closes it.
"""

import contextlib
import itertools
import threading
import traceback

_UNSAFE = (threading.Condition.__enter__.__code__, threading.Condition.__exit__.__code__)


def release_channel(error: BaseException) -> None:
    """Release the lock that `error` has left held, if any. Call it in the thread that caught it."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    for caller, frame in itertools.pairwise(frames):
        if frame.f_code in _UNSAFE and "cygrpc" in caller.f_code.co_filename:
            with contextlib.suppress(RuntimeError):  # this thread does not hold it
                frame.f_locals["self"].release()
