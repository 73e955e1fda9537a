"""The failures that a handler has received in one pass, and what it has done next."""

import asyncio
import itertools
from collections.abc import Iterator

from .._errors import Suspended
from .._raised import attribute, is_a, leaves_of, members_of
from . import branches
from .call import Call
from .journal import Journal
from .records import Entry, Kind, without_value

MOST_LINKS = 32  # from an error to its causes and members


class Failures:
    """Those of one handler or step function. Callers hold the journal's lock."""

    def __init__(self, journal: Journal) -> None:
        self.all: list[Call] = []
        #: By key, the recorded ones of each name that has not succeeded since.
        self.open: dict[str, list[Call]] = {}
        #: The entries of the others.
        self.settled: set[Entry | None] = set()
        #: The last of each branch, until its next call that is no checkpoint.
        self.unfollowed: dict[branches.Branch, Call] = {}
        #: The replayed ones on which an earlier pass has acted, with the key of its next call.
        self.acted_on: dict[Call, str] = {}
        #: The keys of the calls since the first failure, in any branch.
        self.called: set[str] = set()
        self._journal = journal
        self._by_error: dict[int, list[Call]] = {}  # by its id
        # The entries that still lack `acted` (by key), and `paused`.
        self._unacted: dict[str, list[Entry]] = {}
        self._unpaused: list[Entry] = []
        self._unmoved: dict[str, int] = {}  # by cursor, the first in `all` that it has to mark

    def add(self, call: Call, error: BaseException) -> None:
        call.error = error
        self.all.append(call)
        for each in {id(error), *map(id, leaves_of(error))}:
            self._by_error.setdefault(each, []).append(call)
        if not (entry := call.entry) or not entry.failed:
            return
        self.open.setdefault(call.key, []).append(call)
        # After a retry has mended an earlier step, the same code may go another way.
        if call.copy and entry.acted and entry.next_call and not entry.follows_change:
            self.acted_on[call] = entry.next_call
        if not entry.acted:
            self._unacted.setdefault(call.key, []).append(entry)
            self._unpaused.append(entry)
        if not branches.is_borrowed(call.branch):  # its next call may belong to any other job
            self.unfollowed[call.branch] = call

    def note_call(self, call: Call) -> list[Call]:
        """Return the failures after which an earlier pass has made another call than this one.

        Their entries keep that other call, until the caller accepts the change.
        """
        strayed = []
        self.called.add(call.key)
        ended = itertools.takewhile(branches.has_ended, reversed(self.unfollowed))
        for branch in [call.branch, *ended]:
            if (failure := self.unfollowed.get(branch)) and (entry := failure.entry):
                self._journal.update(entry, then=entry.then or call.key)
                if call.kind is not Kind.CHECKPOINT:
                    if entry.next_call in ("", call.key):
                        self._journal.update(entry, next_call=call.key)
                    else:
                        strayed.append(failure)
                    del self.unfollowed[branch]
        if call.kind in (Kind.SLEEP, Kind.CHECKPOINT):
            while self._unpaused:
                if not (entry := self._unpaused.pop()).acted:
                    self._journal.update(entry, paused=True)
        elif call.kind is not Kind.WAIT:
            for key in self._unacted.keys() - {call.key}:
                self._note_acted(key)
        return strayed

    def in_doubt(self) -> list[Call]:
        """Return the replayed failures whose next call is still to be compared."""
        return [call for call in self.unfollowed.values() if call.past and call.past.next_call]

    def note_read(self, cursor: str) -> None:
        self._unmoved.setdefault(cursor, len(self.all))

    def note_move(self, cursor: str) -> None:
        """Mark the failures since the read of a checkpoint, which now gets another value."""
        for call in set(self.all[self._unmoved[cursor] :]).difference(self.in_doubt()):
            if call.entry and call.entry.failed:
                self._journal.update(call.entry, moved=True)
        self._unmoved[cursor] = len(self.all)

    def note_success(self, key: str) -> None:
        """Let the earlier failures of a name stay, since its value may depend on them."""
        self._note_acted(key)
        self.settled.update(call.entry for call in self.open.pop(key, ()))

    def wrapped_by(
        self, error: BaseException | None, *, implicit: bool = False
    ) -> Iterator[list[Call]]:
        """For each failure that an error is, wraps or groups, yield the calls that have raised it.

        With `implicit`, an error also wraps the one during whose handling it was raised.
        """
        waiting = [(error, 0)]
        for each, links in waiting:
            if each is None or is_a(each, Suspended) or links > MOST_LINKS:
                continue
            if calls := self._by_error.get(id(each)):
                yield calls
            elif members := members_of(each):
                waiting += ((member, links + 1) for member in members)
            elif (cause := attribute(each, "__cause__")) is not None:
                waiting.append((cause, links + 1))
            else:  # the timeouts of asyncio leave out `from`
                context = attribute(each, "__context__")
                is_timeout = is_a(each, asyncio.TimeoutError, asyncio.CancelledError)
                if implicit or is_timeout and is_a(context, asyncio.CancelledError):
                    waiting.append((context, links + 1))

    def source_of(self, error: BaseException | None) -> Call | None:
        """Return a failure that has led to an error, also if that was raised in its `except`."""
        return next((calls[-1] for calls in self.wrapped_by(error, implicit=True)), None)

    def _note_acted(self, key: str) -> None:
        for entry in self._unacted.pop(key, ()):
            self._journal.update(entry, acted=True, then=without_value(entry.then))
