"""Compares the arguments of a call with the parameters of a task."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._framework import Task

#: The code of the wrapper of each `ContextDecorator`, such as `transaction.atomic`.
_CONTEXT_WRAPPER = contextlib.ContextDecorator()(print).__code__


def check(task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise TypeError if the task's function does not take these arguments. It calls nothing."""
    context = [None] if task.takes_context else []
    try:
        _signature(task.func).bind(*context, *args, **kwargs)
    except TypeError as error:
        raise TypeError(f"invalid arguments for {task.module_path}: {error}") from None


@functools.lru_cache(maxsize=1024)
def _signature(function: Callable[..., Any]) -> inspect.Signature:
    # That wrapper passes its arguments on. Any other may change them, so its own parameters count.
    called = inspect.unwrap(
        function, stop=lambda each: getattr(each, "__code__", None) is not _CONTEXT_WRAPPER
    )
    return inspect.signature(called, follow_wrapped=False)
