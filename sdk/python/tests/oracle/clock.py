"""An event loop whose time jumps to the next timer."""

import asyncio
import selectors
import sys
from collections import deque


class Stalled(Exception):
    """Nothing can run, and no timer is set."""


class _Selector(selectors.SelectSelector):
    now = 0.0

    def select(self, timeout=None):
        if timeout is None:
            raise Stalled
        self.now += timeout
        return []


class VirtualLoop(asyncio.SelectorEventLoop):
    """`busy` keeps it from seeming idle, as the other handlers of a worker would."""

    def __init__(self, busy=False):
        super().__init__(_Selector())
        if busy:
            self._ready = _NeverEmpty()

    def time(self):
        return self._selector.now

    def _write_to_self(self):
        pass  # no other thread uses it


class _NeverEmpty(deque):
    def __bool__(self):
        return len(self) > 0 or sys._getframe(1).f_globals["__name__"].startswith("reparto")
