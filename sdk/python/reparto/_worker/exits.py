"""Keeps an event loop running when code that a handler has started exits.

asyncio lets SystemExit and KeyboardInterrupt end the loop, from any task or callback, even if a
handler awaits that task. It has no public way to prevent that.
"""

import asyncio
import contextlib
import dis
import functools
import signal
import traceback
from collections.abc import Callable, Iterator
from typing import Any

from .._raised import attribute, is_a
from .context import Context, current

#: Gets an exit of code that belongs to a context, and reports whether that context is its own.
Catcher = Callable[[Context, BaseException], bool]


class _Guard:
    """Takes the place of a loop's _run_once. It costs one call for each turn of the loop."""

    def __init__(self, run_once: Callable[[], None]) -> None:
        self.catchers: list[Catcher] = []
        self._run_once = run_once

    def __call__(self) -> None:
        try:
            self._run_once()
        except (SystemExit, KeyboardInterrupt) as error:
            ctx = _context_of(error)
            if not ctx or from_signal(error) or not any(c(ctx, error) for c in self.catchers):
                raise


@contextlib.contextmanager
def caught(catcher: Catcher) -> Iterator[None]:
    """Pass exits to `catcher` during the block. Do nothing on another kind of loop (uvloop)."""
    loop: Any = asyncio.get_running_loop()
    if not hasattr(loop, "_run_once"):
        yield
        return
    if not isinstance(loop._run_once, _Guard):
        loop._run_once = _Guard(loop._run_once)
    guard = loop._run_once
    guard.catchers.append(catcher)
    try:
        yield
    finally:
        guard.catchers.remove(catcher)
        if not guard.catchers and loop._run_once is guard:
            del loop._run_once


def from_signal(error: BaseException) -> bool:
    """Report whether a signal has raised an exit. That is for the program, wherever it arrives."""
    if not is_a(error, SystemExit, KeyboardInterrupt):
        return False
    if not (last := attribute(error, "__traceback__")):
        return False
    handlers = [_code(signal.getsignal(number)) for number in signal.valid_signals()]
    if any(frame.f_code in handlers for frame, _ in traceback.walk_tb(last)):
        return True
    while last.tb_next:
        last = last.tb_next
    # Python's own handler of SIGINT has no frame, and interrupts something other than `raise`.
    raised = dis.opname[last.tb_frame.f_code.co_code[last.tb_lasti]] == "RAISE_VARARGS"
    default = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    return isinstance(error, KeyboardInterrupt) and default and not raised


def _code(handler: Any) -> object:
    if isinstance(handler, functools.partial):
        return _code(handler.func)
    return getattr(handler, "__code__", None)


def _context_of(error: BaseException) -> Context | None:
    """Return the context of the callback, or the step of a task, that has raised an error."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        if isinstance(handle := frame.f_locals.get("self"), asyncio.Handle):
            ctx: Context | None = getattr(handle, "_context", {}).get(current)
            return ctx
    return None
