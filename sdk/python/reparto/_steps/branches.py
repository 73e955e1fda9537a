"""Finds out whether a handler has other branches, which may be about to make a call."""

import asyncio
import contextvars
import gc
import threading
from collections.abc import Callable, Collection
from typing import Any, TypeAlias

#: What makes a call.
Branch: TypeAlias = asyncio.Task[Any] | threading.Thread


def current() -> Branch:
    loop = asyncio._get_running_loop()
    return loop and asyncio.current_task(loop) or threading.current_thread()


def has_ended(branch: Branch) -> bool:
    return not isinstance(branch, threading.Thread) and branch.done()


def is_cancelling(branch: Branch) -> bool:
    """Report whether a task's cancellation still holds: a timeout ends its own with its block."""
    count = getattr(branch, "cancelling", None)  # since Python 3.11
    return not count or bool(count())


def is_borrowed(branch: Branch) -> bool:
    """Report whether it is a thread of the application, such as one of a pool."""
    if not isinstance(branch, threading.Thread) or branch is threading.main_thread():
        return False
    return not (branch.name.startswith("reparto") or _module_of(branch).startswith("grpc"))


class Branches:
    """Those of one attempt. `owns` reports whether context variables are that attempt's."""

    def __init__(self, owns: Callable[[contextvars.Context], bool]) -> None:
        self._owns = owns

    def has_other_task(self, loop: asyncio.AbstractEventLoop, known: Collection[object]) -> bool:
        others = (task for task in asyncio.all_tasks(loop) if task not in known)
        return any(self._owns(variables) for task in others for variables in _variables(task))

    def has_other(self, known: Collection[Branch]) -> bool:
        """Report whether a branch besides these may exist. Any thread may be the handler's."""
        loops = {each.get_loop() for each in known if not isinstance(each, threading.Thread)}
        if loops:
            return any(self.has_other_task(loop, known) for loop in loops)
        others = (thread for thread in threading.enumerate() if thread not in known)
        return all(map(is_borrowed, known)) or any(map(is_borrowed, others))


def _module_of(thread: threading.Thread) -> str:
    return str(getattr(getattr(thread, "_target", None), "__module__", ""))


def _variables(task: asyncio.Task[Any]) -> list[contextvars.Context]:
    if get_context := getattr(task, "get_context", None):  # since Python 3.12
        return [get_context()]
    held = [getattr(task, "_context", None), *gc.get_referents(task)]
    return [each for each in held if isinstance(each, contextvars.Context)]
