"""An event loop whose time jumps to the next timer."""

import asyncio
import selectors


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
    def __init__(self):
        super().__init__(_Selector())

    def time(self):
        return self._selector.now

    def _write_to_self(self):
        pass  # no other thread uses it
