"""Records what happens to the calls of a handler, or replays what has happened in earlier passes.

The function of a step has a scope of its own for the calls within it, each time that it runs.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from .._errors import WaitTimeout
from .._text import quote
from . import branches, copies
from .activity import Activity
from .blocking import done_within, now
from .branches import Branch, Branches
from .failures import Failure, Failures
from .journal import Journal
from .order import HOLD_SECONDS, NEW, Order
from .records import Entry, Event

T = TypeVar("T")

_CANCELLATION_TURNS = 3  # of the loop, until a cancellation has reached a call


@dataclass(frozen=True)
class Pass:
    """What the scopes of one attempt share."""

    journal: Journal
    activity: Activity
    branches: Branches
    #: By `blocking.now`. No timer of the handler is older.
    began: float
    #: Returns the seconds until the attempt times out.
    remaining: Callable[[], float]


@dataclass(eq=False, slots=True)
class Ticket:
    """One call's place in its scope."""

    key: str
    name: str
    branch: Branch
    #: It is made on the loop of its scope's order. Threads have no order.
    ordered: bool
    position: int = NEW
    #: Its entry from an earlier pass; None exactly if its position is NEW.
    past: Entry | None = None
    #: The position of its forgotten failure, until that has a new outcome; otherwise NEW.
    vacancy: int = NEW
    #: The error of its own work, which a replay would not get by itself.
    error: dict[str, Any] | None = None
    #: It has raised an inexact copy of an error.
    doubtful: bool = False
    #: It has done work in this pass.
    fresh: bool = False
    #: A sibling's failure has cancelled it, and its step was allowed to finish.
    shielded: bool = False
    #: As in `Entry`. The call then raises WaitTimeout.
    timeout: str = ""


class Scope:
    """Any thread may use it. `owner` is the branch that runs the handler or the function."""

    def __init__(self, shared: Pass, key: str, owner: object) -> None:
        self.key = key
        self.failures = Failures(shared.journal)
        self.order = Order(shared.journal.entries(key), self._limit)
        #: The entries of this pass, in its order.
        self.passed: list[Entry] = []
        self._shared, self._journal, self._owner = shared, shared.journal, owner
        # The positions of forgotten failures that nothing has passed.
        self._vacancies = deque(
            i for i, e in enumerate(self.order.past) if e.event is Event.FORGOTTEN
        )
        self._open = 0  # calls with an order
        self._open_in_threads = 0
        self._raced = False  # other branches exist, or have existed since the owner's last call
        self._last: Branch | None = None  # that has received an outcome
        self._last_failed = ""  # the key of the last failure that others may have reacted to
        self._received_at: dict[Branch, float] = {}
        # Branches that a timer has cancelled sooner than in the pass that is being replayed.
        self._cancelled_early: set[Branch] = set()

    async def follow(
        self,
        key: str,
        name: str,
        work: Callable[[Ticket], Awaitable[object]],
        outcome: Callable[[], T],
    ) -> T:
        """Make a call. An error of `work` is recorded; `outcome` gives the same in each pass."""
        ticket = self._enter(key, name)
        try:
            if ticket.past and ticket.past.event is Event.CANCELLED:
                await self._replay_cancellation(ticket)
            if not ticket.past and self._take_early_cancellation(ticket.branch):
                raise asyncio.CancelledError
            try:
                await self._perform(ticket, work)
                if ticket.timeout:
                    raise WaitTimeout(f"the wait for {quote(name)} has timed out")
                value = outcome()
            except Exception as error:
                await self._receive(ticket, error)
                raise
            await self._receive(ticket, None)
            return value
        except asyncio.CancelledError as error:
            try:
                if not self._shared.activity.over.done():
                    await self.catch_up(ticket)
            finally:
                self._note_cancellation(ticket, error)
            raise
        finally:
            self._leave(ticket)

    def is_uneventful(self) -> bool:
        """Report whether the caller is the only branch so far, and has met no failure."""
        if self.order.past or self.failures.all or self._raced or self._open:
            return False
        branch = branches.current()
        return branch is self._owner or isinstance(branch, threading.Thread)

    def pass_at_once(self, key: str) -> None:
        """Record an outcome for which `is_uneventful` holds."""
        if asyncio._get_running_loop():
            self._add(Entry(key, self.key, raced=False))

    def note_call(self, key: str) -> None:
        """Record a call that has no entry: a handler may make any number of checkpoints."""
        with self._journal.lock:
            self.failures.note_call(key, branches.current())

    def note_error(self, name: str, error: BaseException) -> None:
        """Record the error of a call, unless `follow` has."""
        with self._journal.lock:
            if not self.failures.knows(error) and not self._shared.activity.over.done():
                self.failures.add(Failure(name, error, None, branches.current(), fresh=True))

    def renew(self, ticket: Ticket) -> None:
        """Call it before new work. The call's entry no longer holds, as after a retry by hand."""
        ticket.fresh = True
        if ticket.past and not ticket.past.rerun:
            self.void(ticket)
        if ticket.ordered:
            self.order.stir()
            if not self._raced and ticket.branch is not self._owner:  # wait_for may make a task
                self._raced = self._has_other_task(ticket.branch)

    async def catch_up(self, ticket: Ticket) -> None:
        """Delay a new call until the replay has ended, in which it may lose a race."""
        is_new = not ticket.past and ticket.vacancy == NEW
        if is_new and ticket.ordered and self.order.is_replaying():
            await self.order.turn(NEW)

    async def settle(self) -> None:
        """Let the calls that the handler has just cancelled record that."""
        if self._open > 1 and self.order.loop is asyncio._get_running_loop():
            for _ in range(_CANCELLATION_TURNS):
                await asyncio.sleep(0)

    def _enter(self, key: str, name: str) -> Ticket:
        loop, branch = asyncio._get_running_loop(), branches.current()
        with self._journal.lock:
            ticket = Ticket(key, name, branch, loop is not None and self.order.bind(loop))
            position, mark = self.order.claim(key)
            if position != NEW and self.order.past[position].event is Event.FORGOTTEN:
                ticket.vacancy = position
                self.order.skip(position)  # others need not wait for its work
            elif position != NEW:
                ticket.position, ticket.past = position, self.order.past[position]
            if mark != NEW:
                self._pass(mark)
            alone = not (self._open or self._open_in_threads)
            if alone and branch is not self._last and not branches.is_borrowed(branch):
                self.failures.joins += 1
            self.failures.note_call(key, branch)
            if ticket.ordered:
                self._enter_order(ticket, mark != NEW)
            else:
                self._open_in_threads += 1
                self.order.skip(ticket.position)
        return ticket

    def _enter_order(self, ticket: Ticket, has_mark: bool) -> None:
        if self._open:
            self._raced = True
            if not (self.order.stirring or ticket.past or has_mark):
                self.order.disturbed |= self.order.is_replaying()
                since = self._received_at.get(ticket.branch, self._shared.began)
                self._add(Entry(ticket.key, self.key, Event.MADE, patience=_seconds_since(since)))
        elif ticket.past:
            self._raced = ticket.past.raced
        elif self._raced and ticket.branch is self._owner:
            self._raced = self._has_other_task(ticket.branch)
        if self._open or has_mark:
            self.order.stir()
        self._open += 1

    def _leave(self, ticket: Ticket) -> None:
        with self._journal.lock:
            self.order.skip(ticket.position)
            self._last = ticket.branch
            if not ticket.ordered:
                self._open_in_threads -= 1
                return
            self._open -= 1
        if asyncio._get_running_loop():  # the garbage collector may have closed the call
            self._received_at[ticket.branch] = now()
            if self._open:
                self.order.stir()

    async def _perform(self, ticket: Ticket, work: Callable[[Ticket], Awaitable[object]]) -> None:
        if ticket.past and ticket.past.timeout:
            ticket.timeout = ticket.past.timeout
            return
        if (past := ticket.past) and past.error is not None and not past.rerun:
            copy, exact = copies.rebuild(past.error)
            if exact or past.acted or past.then:
                ticket.doubtful = not exact
                raise copy
        try:
            await work(ticket)
        except Exception as error:
            ticket.error = copies.describe(error)
            raise

    async def _receive(self, ticket: Ticket, error: Exception | None) -> None:
        """Return when it is this outcome's turn, and record it."""
        alone = not self._raced and ticket.branch is self._owner
        position = min(ticket.position, ticket.vacancy)
        if ticket.ordered and not (alone and self.order.is_next(position)):
            if not ticket.past:
                await self.order.turn(position)
            elif await self._await_turn(ticket):
                self._cancelled_early.add(ticket.branch)
        if not self.key and self._shared.activity.over.done():
            return  # the handler can't act on it any more
        with self._journal.lock:
            entry = ticket.past
            if entry:
                self._pass(ticket.position)
            elif ticket.ordered or ticket.error or ticket.timeout or ticket.vacancy != NEW:
                raced = self._raced if ticket.ordered else branches.is_borrowed(ticket.branch)
                outcome = Entry(ticket.key, self.key, raced=raced, error=ticket.error)
                outcome.timeout = ticket.timeout
                entry = self._record(ticket, outcome)
            if error is None:
                self.failures.note_acted(ticket.key)
                return
            failure = Failure(ticket.name, error, entry, ticket.branch)
            failure.fresh, failure.exact = ticket.fresh, not ticket.doubtful
            self.failures.add(failure)
            if ticket.ordered and self.order.stirring:
                self.order.failing, self._last_failed = True, ticket.key

    async def _await_turn(self, ticket: Ticket) -> bool:
        """Wait for the turn of a replayed call, and report whether it was cancelled meanwhile.

        A replay has another pace, so a timeout may end sooner than the journal allows.
        """
        cancelled = False
        while True:
            try:
                await self.order.turn(ticket.position)
                return cancelled
            except asyncio.CancelledError:
                if self._shared.activity.over.done():
                    raise
                cancelled = True

    def _take_early_cancellation(self, branch: Branch) -> bool:
        if branch not in self._cancelled_early:
            return False
        self._cancelled_early.remove(branch)
        return branches.is_cancelling(branch)

    async def _replay_cancellation(self, ticket: Ticket) -> None:
        """Block until the same timeout or sibling cancels the call. Return if none does."""
        assert ticket.past
        if ticket.ordered:
            early = self._take_early_cancellation(ticket.branch)
            if await self._await_turn(ticket) or early:
                raise asyncio.CancelledError
            seconds = self._limit(ticket.past.patience + HOLD_SECONDS)
            if await done_within(self._shared.activity.over, seconds):
                self._shared.activity.raise_if_over()
        self.void(ticket)

    def _note_cancellation(self, ticket: Ticket, error: BaseException) -> None:
        if self._shared.activity.over.done() or not ticket.ordered:
            return
        with self._journal.lock:
            if entry := ticket.past:
                self._pass(ticket.position)
            else:
                entry = Entry(ticket.key, self.key, Event.CANCELLED, self._raced)
                entry.patience = _seconds_since(self._shared.began)
                entry.cause = self._last_failed if ticket.shielded or self.order.failing else ""
                entry = self._record(ticket, entry)
            failure = Failure(ticket.name, error, entry, ticket.branch, fresh=not ticket.past)
            self.failures.add(failure)

    def _record(self, ticket: Ticket, outcome: Entry) -> Entry:
        """Put a new outcome in the place of a forgotten one, unless others have passed that."""
        if ticket.vacancy != NEW:
            forgotten = self.order.past[ticket.vacancy]
            if forgotten.number >= 0:
                self._journal.overwrite(forgotten, outcome)
                self._pass(ticket.vacancy)
                return forgotten
            self.order.disturbed = True
        self._add(outcome)
        return outcome

    def _add(self, entry: Entry) -> None:
        self._close_vacancies(NEW)
        self._journal.add(entry)
        self.passed.append(entry)

    def _pass(self, position: int) -> None:
        self._close_vacancies(position)
        self.passed.append(self.order.past[position])

    def _close_vacancies(self, before: int) -> None:
        while self._vacancies and self._vacancies[0] < before:
            if (entry := self.order.past[self._vacancies.popleft()]).event is Event.FORGOTTEN:
                self._journal.drop([entry])

    def void(self, ticket: Ticket) -> None:
        """Drop the entry of a call, which then gets a new outcome."""
        assert ticket.past
        with self._journal.lock:
            self._journal.drop([ticket.past])
            self.order.skip(ticket.position)
        ticket.past, ticket.position = None, NEW
        if ticket.ordered:
            self.order.stir()

    def _has_other_task(self, branch: Branch) -> bool:
        assert self.order.loop
        return self._shared.branches.has_other_task(self.order.loop, (branch, self._owner))

    def _limit(self, seconds: float) -> float:
        """Leave the attempt time to store that it has waited in vain."""
        return min(seconds, 0.8 * self._shared.remaining())


def _seconds_since(moment: float) -> int:
    return max(0, round(now() - moment))
