"""Releases the outcomes of overlapping calls one at a time, and in each pass in the same order."""

import asyncio
import enum
import heapq
import itertools
from collections import deque
from collections.abc import Callable

from .call import NEW
from .records import Entry, Event

#: How long a replay waits for something that is late, in addition to the entry's own patience.
HOLD_SECONDS = 1.0

# An outcome takes two or three turns of the loop through each gather, wait or TaskGroup.
_TURNS = 24
_MOST_HOLDS = 3  # that may run out in one pass: a deploy may have changed any number of calls


class _State(enum.Enum):
    OPEN = enum.auto()  # its call has not been made in this pass
    CLAIMED = enum.auto()
    PASSED = enum.auto()


class Order:
    """The order within one handler or step function.

    Any thread may call `claim` and `skip`, under the journal's lock. Only `loop` calls the others.
    `limit` shortens a time so that it ends before the attempt does.
    """

    def __init__(self, past: list[Entry], limit: Callable[[float], float]) -> None:
        self.past = past
        self.loop: asyncio.AbstractEventLoop | None = None
        #: A failure is passing through the handler.
        self.failing = False
        #: An outcome was released before one that had come first in an earlier pass.
        self.disturbed = False
        #: A call has not come in time.
        self.has_given_up = False
        self._limit = limit
        self._states = [_State.OPEN] * len(past)
        # The open positions by key.
        self._outcomes: dict[str, deque[int]] = {}
        self._marks: dict[str, deque[int]] = {}
        for position, entry in enumerate(past):
            positions = self._marks if entry.event is Event.MADE else self._outcomes
            positions.setdefault(entry.key, deque()).append(position)
        self._cursor = 0  # no entry before it delays another
        self._ready: list[tuple[int, int, asyncio.Future[None]]] = []  # a heap
        self._arrivals = itertools.count()
        self._turns = 0  # that are left until the next release
        self._hold: asyncio.TimerHandle | None = None
        self._holds_left = _MOST_HOLDS
        self._waits_for_missing = True

    @property
    def stirring(self) -> bool:
        """Whether the handler may still be reacting to the last call or outcome."""
        return self._turns > 0

    def bind(self, loop: asyncio.AbstractEventLoop) -> bool:
        """Report whether calls on this loop have an order. A plain handler may run several."""
        if self.loop is not loop and (self.loop is None or self.loop.is_closed()):
            self.loop, self._turns, self._hold, self._ready = loop, 0, None, []
        return self.loop is loop

    def claim(self, key: str) -> tuple[int, int]:
        """Return the positions of a call's outcome and its MADE. The Nth call gets the Nth."""
        outcomes, marks = self._outcomes.get(key), self._marks.get(key)
        position, mark = outcomes.popleft() if outcomes else NEW, NEW
        if position != NEW:
            self._states[position] = _State.CLAIMED
            self._cursor = min(self._cursor, position)
        if marks and marks[0] < position:
            self.skip(mark := marks.popleft())
        if min(position, mark) != NEW:
            self._waits_for_missing = self._holds_left > 0
        return position, mark

    def skip(self, position: int) -> None:
        """Let later outcomes pass this one."""
        if position != NEW:
            self._states[position] = _State.PASSED

    def is_replaying(self) -> bool:
        """Report whether a new outcome would have to wait for one of an earlier pass."""
        return self._obstacle(NEW) is not None

    def is_next(self, position: int) -> bool:
        return not self._ready and self._obstacle(position) is None

    def turn(self, position: int) -> asyncio.Future[None]:
        """Return a future for the turn of an outcome. Then call `skip`."""
        assert self.loop
        turn = self.loop.create_future()
        heapq.heappush(self._ready, (position, next(self._arrivals), turn))
        if not self._turns:
            self.stir()
        return turn

    def stir(self) -> None:
        """Give the handler time to react before the next release."""
        assert self.loop
        if not self._turns:
            self.loop.call_soon(self._tick)
        self._turns = _TURNS

    def relax(self) -> None:
        """Wait for no missing call any more. Any thread may call it."""
        self._holds_left, self._waits_for_missing = 0, False
        if self._ready and self.loop and not self.loop.is_closed():
            self.loop.call_soon_threadsafe(self.stir)

    def _tick(self) -> None:
        assert self.loop
        self._turns -= 1
        if self._turns:
            self.loop.call_soon(self._tick)
        else:
            self.failing = False
            self._release()

    def _release(self) -> None:
        assert self.loop
        while self._ready and self._ready[0][2].done():
            heapq.heappop(self._ready)
        cursor = self._cursor
        obstacle = self._obstacle(self._ready[0][0]) if self._ready else None
        if self._hold and (obstacle is None or cursor != self._cursor):
            self._hold.cancel()
            self._hold = None
        if obstacle is None and self._ready:
            heapq.heappop(self._ready)[2].set_result(None)
            self.stir()
        elif obstacle is _State.OPEN and not self._hold:
            seconds = self._limit(self.past[self._cursor].patience + HOLD_SECONDS)
            self._hold = self.loop.call_later(seconds, self._give_up, self._cursor)

    def _obstacle(self, position: int) -> _State | None:
        """Return the state of the entry at the cursor, if that must come before this position."""
        while self._cursor < min(position, len(self.past)):
            state, entry = self._states[self._cursor], self.past[self._cursor]
            if state is _State.CLAIMED:
                return state
            if state is _State.OPEN and entry.raced and entry.event in (Event.ENDED, Event.MADE):
                may_be_gone = entry.follows_change and entry.event is Event.ENDED
                if self._waits_for_missing and not may_be_gone:
                    return state
                self.disturbed |= may_be_gone or position == NEW
                if position == NEW:  # the cursor stays, since it may still come
                    return None
            self._cursor += 1
        return None

    def _give_up(self, position: int) -> None:
        self._hold = None
        if self._states[position] is _State.OPEN:
            self._holds_left -= 1
            self._waits_for_missing = False
            self.disturbed = self.has_given_up = True
        self.stir()
