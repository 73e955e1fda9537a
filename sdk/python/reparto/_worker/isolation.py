"""Decides whether an asyncio task that has run one handler may run another."""

import asyncio
import sys
from contextvars import copy_context
from typing import Any, Callable
from weakref import getweakrefcount

from .context import current


def reuse_check(loop: asyncio.AbstractEventLoop) -> Callable[[], bool] | None:
    """Return a function that reports whether the running task is still as it is now.

    It is not if a handler has set a context variable, cancelled the task, added a callback to it,
    or kept a reference, with which it could do so later. Return None if this interpreter can't
    tell; each handler then needs a new task.
    """
    # Not an argument: Python 3.10 would count the caller's reference to it, but only at first.
    task: Any = asyncio.current_task(loop)
    references: Any = getattr(sys, "getrefcount", None)
    if not (references and hasattr(task, "_must_cancel") and hasattr(task, "_callbacks")):
        return None
    inherited = [item for item in copy_context().items() if item[0] is not current]
    variables = len(inherited) + 1
    strong, weak = references(task), getweakrefcount(task)

    def unchanged() -> bool:
        for variable, value in inherited:
            if variable.get() is not value:
                return False
        return (
            len(copy_context()) == variables
            and references(task) == strong
            and getweakrefcount(task) == weak
            and not task._must_cancel
            and not task._callbacks
        )

    return unchanged
