"""Decides which failures are forgotten when a handler, or a step's function, ends with an error.

The next attempt runs their steps again. The others stay, since the handler has acted on them.
"""

import asyncio
import concurrent.futures
import dis
import itertools
import traceback
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from types import CodeType
from typing import Any

from .copies import class_name, members_of
from .failures import VERDICTS, Failure, Failures
from .journal import Journal
from .records import Entry, Event

# No handler reports the failures of its steps with these.
_BUGS = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    ImportError,
    LookupError,
    NameError,
    TypeError,
)
_COLLECTIONS = list, tuple, set, frozenset, deque
_MOST_ITEMS = 100_000  # of one variable, in the search for collected errors


@dataclass
class Forgetting:
    """What one error does to the entries of one scope."""

    entries: list[Entry]
    forgotten: set[Entry]
    #: Of the calls that will be made anew. They include those of failed children.
    keys: set[str]
    #: Identifies the error for the next attempt.
    signature: str
    #: The handler has asked for a new start, so all failures go, also those within steps.
    total: bool = False
    #: Only failures of earlier attempts have caused the error, so this attempt has tried nothing.
    futile: bool = False
    #: The name of a failed step of an earlier attempt that stays, since the error names none.
    kept: str = ""

    def apply(self, journal: Journal) -> None:
        after_change = False
        for entry in self.entries:
            if entry in self.forgotten or entry.cause in self.keys:
                after_change |= entry.acted
                if entry.acted:
                    journal.overwrite(entry, Entry(entry.key, entry.scope, Event.FORGOTTEN))
                else:
                    journal.drop([entry])
            elif entry.failed:
                journal.update(entry, survived=self.signature, follows_change=after_change)
            elif after_change:
                journal.update(entry, follows_change=True)
        for scope in journal.scopes() if self.total else ():
            journal.drop(filter(_is_setback, journal.entries(scope)))


def plan(entries: list[Entry], failures: Failures, error: BaseException) -> Forgetting:
    named = failures.nearest(error)
    signature = class_name(type(named[0].error)) if named else _place(error)
    result = Forgetting(entries, set(), set(), signature)
    if named:
        result.keys = {f.entry.key for f in named + _collected(failures, named, error) if f.entry}
        result.forgotten = {entry for entry in entries if entry.failed and entry.key in result.keys}
        stale = all(
            f.entry and f.entry.survived == signature and not f.entry.handled for f in named
        )
        if stale and all(f.entry and f.entry.follows_change for f in named):
            later = _passed_over(entries, result.forgotten, signature)
            result.forgotten |= later & _caught_alike(failures, named[0])
    elif _is_verdict(error):
        result.forgotten, result.total, stale = set(filter(_is_setback, entries)), True, False
    else:
        result.forgotten = _replaced(failures, error, signature)
        stale = bool(result.forgotten)
        old = (f.name for f in failures.all if f.entry and f.entry.acted and f.entry.survived)
        result.kept = "" if stale else next(old, "")
    result.forgotten |= {entry for entry in entries if entry.failed and not entry.acted}
    result.keys |= {entry.key for entry in result.forgotten if entry.failed}
    result.futile = stale and not any(failure.fresh for failure in failures.all)
    return result


def blamed(failures: Failures, error: BaseException) -> Failure | None:
    """Return the failure that an error is or wraps, also by a `raise` without `from`."""
    return next(iter(failures.nearest(error, implicit=_is_raised_in_except(error))), None)


def _is_setback(entry: Entry) -> bool:
    """A MADE may stand for a timeout that has cancelled nothing."""
    return entry.failed or entry.event is Event.MADE


def _is_verdict(error: BaseException) -> bool:
    members = members_of(error)
    return all(map(_is_verdict, members)) if members else isinstance(error, VERDICTS)


def _place(error: BaseException) -> str:
    lines = [line for _, line in traceback.walk_tb(error.__traceback__)]
    return f"{class_name(type(error))}@{lines[-1] if lines else 0}"


def _passed_over(entries: list[Entry], escaping: set[Entry], kind: str) -> set[Entry]:
    """Return the later failures of the same class, if a sequential handler raises each in turn."""
    rest = itertools.dropwhile(lambda entry: entry.raced or entry not in escaping, entries)
    noted = (entry for entry in rest if not (entry.raced or entry.handled))
    return {entry for entry in noted if entry.error and kind in entry.error.get("classes", ())}


def _caught_alike(failures: Failures, escaping: Failure) -> set[Entry]:
    """Return the failures that were caught at a line through which the escaping one has come."""
    lines = set(_lines(escaping.error))
    return {f.entry for f in failures.all if f.entry and next(_lines(f.error), None) in lines}


def _lines(error: BaseException) -> Iterator[tuple[CodeType, int]]:
    """Yield those that an error has passed, the last first."""
    return ((frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__))


def _replaced(failures: Failures, error: BaseException, signature: str) -> set[Entry]:
    """Return the failures whose `except` raises this error without `from`, as in the last attempt.

    An error of a function that is called there is unrelated, however often it comes.
    """
    if isinstance(error, _BUGS) or not _is_raised_in_except(error):
        return set()
    wrapped = (failure.entry for failure in failures.nearest(error, implicit=True))
    return {entry for entry in wrapped if entry and entry.survived == signature}


def _is_raised_in_except(error: BaseException) -> bool:
    """Report whether it comes from a `raise` in the function that has caught its context."""
    origin, caught = error.__traceback__, error.__context__ and error.__context__.__traceback__
    while origin and origin.tb_next:
        origin = origin.tb_next
    if not (origin and caught and origin.tb_frame.f_code is caught.tb_frame.f_code):
        return False
    return origin.tb_frame.f_code.co_code[origin.tb_lasti] == dis.opmap["RAISE_VARARGS"]


def _collected(failures: Failures, named: list[Failure], error: BaseException) -> list[Failure]:
    """Return the failures that the handler holds in one collection with the one that it raises."""
    escaping = set(named)
    found: list[Failure] = []
    others = {f for f in failures.all if f.joins == failures.joins} - escaping
    for frame, _ in traceback.walk_tb(error.__traceback__) if others else ():
        module = str(frame.f_globals.get("__name__"))
        for value in () if module.startswith(__package__) else list(frame.f_locals.values()):
            errors = itertools.islice(_items(value, 3), _MOST_ITEMS)
            held = {f for e in errors if isinstance(e, BaseException) for f in failures.nearest(e)}
            # Executor.map has taken the first out of its list.
            if held & escaping or module.startswith("concurrent.futures"):
                found += held & others
    return found


def _items(value: object, levels: int) -> Iterator[object]:
    kind = type(value)  # isinstance would evaluate a lazy object
    if issubclass(kind, (asyncio.Future, concurrent.futures.Future)):
        yield getattr(value, "_exception", None)  # exception() may block, or mark it as retrieved
    elif issubclass(kind, BaseException) or not levels:
        yield value if issubclass(kind, BaseException) else None
    elif issubclass(kind, (dict, *_COLLECTIONS)):
        for item in _parts(value):
            yield from _items(item, levels - 1)
    else:
        yield None


def _parts(collection: Any) -> list[object]:
    """Copy them, since another thread may change the collection."""
    parts = list(itertools.islice(collection, _MOST_ITEMS))
    if isinstance(collection, dict):
        parts += itertools.islice(dict.values(collection), _MOST_ITEMS)
    return parts
