"""The failures that a handler has received in one pass, and what it has done next."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass

from .._errors import Fail, Retry, Snooze, Suspended
from . import branches
from .branches import Branch
from .copies import members_of
from .journal import Journal
from .records import Entry, Kind, without_value

#: With these, a handler says what should become of its task.
VERDICTS = Fail, Retry, Snooze

# These wrap the error during which they are raised, also without `from`.
_WRAPPERS = *VERDICTS, asyncio.CancelledError, asyncio.TimeoutError
_MOST_LINKS = 32  # from an error to its causes and members
_EFFECTS = Kind.STEP, Kind.START, Kind.CALL, Kind.CHECKPOINT, Kind.RECEIVE
_PAUSES = Kind.SLEEP, Kind.CURSOR


@dataclass(eq=False)
class Failure:
    #: Of the call.
    name: str
    error: BaseException
    #: None if the call was refused before it began.
    entry: Entry | None
    branch: Branch
    #: `Failures.joins` when it was received.
    joins: int = 0
    #: It has happened in this pass.
    fresh: bool = False
    #: It is no copy, or one that lacks nothing.
    exact: bool = True


class Failures:
    """Those of one handler or step function. Callers hold the journal's lock."""

    def __init__(self, journal: Journal) -> None:
        self.all: list[Failure] = []
        #: How often one branch has continued after all others had ended, as after a gather.
        self.joins = 0
        self._journal = journal
        self._by_error: dict[int, list[Failure]] = {}  # by its id
        self._unacted: dict[str, list[Entry]] = {}  # by key
        self._unfollowed: dict[Branch, Entry] = {}  # the last of each, until its next call
        # Doubtful copies, after which the handler has not yet made the call that it made at first.
        self._doubts: dict[str, list[Failure]] = {}  # by the key of that call
        self._made: set[str] = set()  # the keys of all calls

    def add(self, failure: Failure) -> None:
        failure.joins = self.joins
        self.all.append(failure)
        for error in {id(each): each for each in _with_members(failure.error)}:
            self._by_error.setdefault(error, []).append(failure)
        if not (entry := failure.entry) or not entry.failed:
            return
        if not entry.acted:
            self._unacted.setdefault(entry.key, []).append(entry)
        if not entry.then:
            # The next call of a pool's thread may belong to any other job.
            if not branches.is_borrowed(failure.branch):
                self._unfollowed[failure.branch] = entry
        elif entry.then == entry.key or entry.then not in self._made:
            if _is_doubtful(failure, entry):
                self._doubts.setdefault(entry.then, []).append(failure)

    def knows(self, error: BaseException) -> bool:
        return id(error) in self._by_error

    def last(self, name: str, error: BaseException) -> Failure | None:
        """Return the last failure of the call with this name that has raised this error."""
        return next(
            (f for f in reversed(self._by_error.get(id(error), ())) if f.name == name), None
        )

    def note_call(self, key: str, branch: Branch) -> None:
        self._made.add(key)
        if not self.all:
            return
        self._doubts.pop(key, None)
        self._doubts.pop(without_value(key), None)
        if entry := self._unfollowed.pop(branch, None):
            self._journal.update(entry, then=key)
        while self._unfollowed and branches.has_ended(next(reversed(self._unfollowed))):
            self._journal.update(self._unfollowed.popitem()[1], then=key)
        if key.startswith(_EFFECTS):
            for other in [each for each in self._unacted if each != key]:
                self.note_acted(other)

    def note_acted(self, key: str) -> None:
        for entry in self._unacted.pop(key, ()):
            self._journal.update(entry, acted=True, then=without_value(entry.then))

    def note_handling(self, error: BaseException) -> None:
        """Record that the handler makes a call while it handles an error."""
        for failure in self.nearest(error, implicit=True):
            if failure.entry and failure.entry.failed:
                self._journal.update(failure.entry, handled=True)

    def nearest(self, error: BaseException | None, *, implicit: bool = False) -> list[Failure]:
        """Return the failures that an error is, wraps or groups, but not their own causes.

        With `implicit`, any error wraps the one during whose handling it was raised.
        """
        found: list[Failure] = []
        waiting = [(error, 0)]
        for each, links in waiting:
            if each is None or isinstance(each, Suspended) or links > _MOST_LINKS:
                continue
            if id(each) in self._by_error:
                found += self._by_error[id(each)]
            elif members := members_of(each):
                waiting += ((member, links + 1) for member in members)
            elif each.__cause__ is not None:
                waiting.append((each.__cause__, links + 1))
            elif implicit or isinstance(each, _WRAPPERS):
                waiting.append((each.__context__, links + 1))
        return found

    def unrecognized(self, branch: Branch) -> list[Failure]:
        """Return the copies that a branch has not recognized, if it begins something new now."""
        doubts = (failure for each in self._doubts.values() for failure in each)
        return [f for f in doubts if f.branch is branch or branches.has_ended(f.branch)]

    def unrecognized_at_end(self, error: BaseException | None) -> list[Failure]:
        found = [f for each in self._doubts.values() for f in each if not f.exact]
        if isinstance(error, (AttributeError, TypeError)) and not self.knows(error):
            lacking = self._by_error.get(id(getattr(error, "obj", None)), [])
            found += (f for f in self.nearest(error, implicit=True) + lacking if not f.exact)
        return found


def _is_doubtful(failure: Failure, entry: Entry) -> bool:
    """Report whether the step must run again if the handler now continues otherwise.

    That includes a handler that polls, and names its pauses by a counter of its own: it would
    begin a new pause in each pass, and never get past the failure.
    """
    only_paused = entry.then.startswith(_PAUSES) and not entry.acted
    return not failure.exact or only_paused and not failure.fresh


def _with_members(error: BaseException) -> Iterator[BaseException]:
    yield error
    for member in members_of(error):
        yield from _with_members(member)
