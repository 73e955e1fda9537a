"""Starts a Python process that ends with this one."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence

STOP_SIGNALS = signal.SIGINT, signal.SIGTERM

#: The name of the signal on which a child writes its stacks and ends. Windows does not have it.
DUMP_SIGNAL = "SIGVTALRM"


def interpreter() -> list[str]:
    """Return the command of this interpreter, with options such as -O and -W."""
    return [sys.executable, *getattr(subprocess, "_args_from_interpreter_flags", list)()]


def spawn(
    command: Sequence[str], env: Mapping[str, str], fds: Sequence[int] = (), *, apart: bool = False
) -> tuple[int, int]:
    """Start a program with `fds` as its descriptors from 3 on. Return its ID and its lifeline.

    The lifeline is a descriptor. On Linux the kernel kills the program when that is closed, so
    also when this process is killed, and whatever the program is doing.

    A program that is `apart` leads a process group, which the lifeline kills as a whole. It has no
    standard input, and begins with STOP_SIGNALS blocked.
    """
    import fcntl  # not on Windows

    with contextlib.ExitStack() as always, contextlib.ExitStack() as on_error:
        watched, lifeline = os.pipe()
        always.callback(os.close, watched)
        on_error.callback(os.close, lifeline)
        actions: list[tuple[object, ...]] = []
        for target, fd in enumerate([*fds, watched], 3):
            copy = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 4 + len(fds))  # above all targets
            always.callback(os.close, copy)
            actions.append((os.POSIX_SPAWN_DUP2, copy, target))
        # Unlike fork, posix_spawn copies no memory and runs none of gRPC's fork handlers.
        if apart:
            actions.append((os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0))
            pid = os.posix_spawn(
                command[0],
                [*command],
                env,
                file_actions=actions,
                setpgroup=0,
                setsigmask=STOP_SIGNALS,
            )
        else:
            pid = os.posix_spawn(command[0], [*command], env, file_actions=actions)
        on_error.pop_all()
        if sys.platform == "linux":
            with contextlib.suppress(OSError):  # it has ended already, or a sandbox lacks this
                fcntl.fcntl(watched, fcntl.F_SETOWN, -pid if apart else pid)
                fcntl.fcntl(watched, fcntl.F_SETSIG, signal.SIGKILL)
                fcntl.fcntl(watched, fcntl.F_SETFL, os.O_ASYNC)
    return pid, lifeline


def describe_exit(code: int) -> str:
    """Say how a process has ended; `code` is from os.waitstatus_to_exitcode."""
    if code >= 0:
        return f"exited with status {code}"
    try:
        return f"was ended by {signal.Signals(-code).name}"
    except ValueError:
        return f"was ended by signal {-code}"
