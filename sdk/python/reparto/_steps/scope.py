"""Records what happens to the calls of a handler, or replays what has happened in earlier passes.

The function of a step has a scope of its own for the calls within it, each time that it runs.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, TypeVar

from .._errors import WaitTimeout
from .._text import quote
from . import branches
from .activity import Activity
from .blocking import done_within, now
from .branches import Branch
from .call import NEW, Call
from .contest import Contest
from .copies import Copy
from .descriptions import describe
from .failures import Failures
from .host import Host
from .journal import Journal
from .order import HOLD_SECONDS, Order
from .polls import Race
from .records import Entry, Event, Kind, key_of

T = TypeVar("T")

_CANCELLATION_TURNS = 3  # of the loop, until a cancellation has reached a call
_MOST_REORDERS = 8  # before the end of one pass: each may rewrite the whole journal


@dataclass(slots=True)
class Pass:
    """What the scopes of one attempt share."""

    journal: Journal
    activity: Activity
    host: Host
    #: By `blocking.now`. No timer of the handler is older.
    began: float
    #: Two calls of one scope have been open at once.
    overlaps: bool = False
    #: The calls that have raised copies.
    copied: list[Call] = field(default_factory=list)
    #: So many of them have come before the handler's last read of a saved checkpoint.
    copied_before_read: int = 0


class Scope:
    """Any thread may use it. `owner` is the branch that runs the handler or the function."""

    def __init__(self, shared: Pass, key: str, owner: object) -> None:
        self.key = key
        self.failures = Failures(shared.journal)
        self.order = Order(shared.journal.entries(key), self._limit)
        self._contest: Contest | None = None  # from its first wait on
        self._passed: list[Entry] = []  # the entries of this pass, in its order
        self._shared, self._journal, self._owner = shared, shared.journal, owner
        # The positions of forgotten failures that nothing has passed.
        self._vacancies = deque(
            i for i, e in enumerate(self.order.past) if e.event is Event.FORGOTTEN
        )
        self._open = 0  # calls with an order
        self._reorders_left = _MOST_REORDERS
        self._raced = False  # other branches exist, or have existed since the owner's last call
        self._last_failed = ""  # the key of the last failure that others may have reacted to
        self._received_at: dict[Branch, float] = {}
        # Branches that a timer has cancelled sooner than in the pass that is being replayed.
        self._cancelled_early: set[Branch] = set()

    async def follow(
        self, call: Call, work: Callable[[], Awaitable[object]], outcome: Callable[[], T]
    ) -> T:
        """Make a call. An error of `work` is recorded; `outcome` gives the same in each pass."""
        self._enter(call)
        try:
            if call.past and call.past.event is Event.CANCELLED:
                await self._replay_cancellation(call)
            if not call.past and self._take_early_cancellation(call.branch):
                raise asyncio.CancelledError
            worked = False
            try:
                if not (call.past and self._replay(call, call.past)):
                    await work()
                worked = True
                if call.timeout:
                    raise WaitTimeout(f"the wait for {quote(call.name)} has timed out")
                value = outcome()
            except Exception as error:
                is_new = not (worked or call.past)
                description = describe(error, brief=self._journal.is_large) if is_new else None
                await self._receive(call, error, description)
                raise
            await self._receive(call, None, None)
            return value
        except asyncio.CancelledError as error:
            try:
                if not self._shared.activity.over.done():
                    await self.catch_up(call)
            finally:
                self._note_cancellation(call, error)
            raise
        finally:
            self._leave(call)

    def is_uneventful(self) -> bool:
        """Report whether the caller is the only branch so far, and has met no failure."""
        if self.order.past or self.failures.all or self._raced or self._open:
            return False
        branch = branches.current()
        return branch is self._owner or isinstance(branch, threading.Thread)

    def pass_at_once(self, name: str) -> None:
        """Record a saved step for which `is_uneventful` holds."""
        if asyncio._get_running_loop():
            self._add(Entry(key_of(Kind.STEP, name), self.key, raced=False))

    def renew(self, call: Call) -> None:
        """Call it before new work. The call's entry no longer holds, as after a retry by hand."""
        call.fresh = True
        if call.past and not call.past.rerun:
            self.void(call)
        if call.ordered and (self._raced or call.branch is not self._owner):
            self.order.stir()
            self._raced = self._raced or self._has_other_task(call.branch)  # wait_for makes a task

    async def catch_up(self, call: Call) -> None:
        """Delay a new call until the replay has ended, in which it may lose a race."""
        is_new = not call.past and call.vacancy == NEW
        if is_new and call.ordered and self.order.is_replaying():
            await self.order.turn(NEW)

    def compete(self, call: Call, race: Race, *, end: int = 0, is_new: bool = False) -> None:
        """Call it when a wait is made; see `Contest.join`."""
        if call.ordered and not call.past:
            shared = self._shared
            self._contest = self._contest or Contest(shared.host, self.order, shared.activity.over)
            self._contest.join(call, race, end=end, is_new=is_new)

    async def turn(self, call: Call) -> bool:
        """Call it before a wait returns or takes a signal; see `Contest.turn`."""
        # `renew` has looked for the other branches of a fresh call.
        alone = not self._raced and (call.fresh or call.branch is self._owner)
        return not self._contest or await self._contest.turn(call, alone=alone)

    def give_back(self, call: Call) -> None:
        """Call it if a receive has found no signal in its turn."""
        if self._contest and call.ordered:
            self._contest.give_back(call)

    def withdraw(self, call: Call) -> None:
        """Let other waits pass a call."""
        if self._contest:
            self._contest.leave(call)

    async def settle(self) -> None:
        """Let the calls that the handler has just cancelled record that."""
        if self._open > 1 and self.order.loop is asyncio._get_running_loop():
            for _ in range(_CANCELLATION_TURNS):
                await asyncio.sleep(0)

    def store_order(self, *, at_end: bool = False) -> None:
        """Replace the recorded order with that of this pass, which has departed from it."""
        with self._journal.lock:
            self._reorders_left -= 1
            if at_end or self._reorders_left >= 0:
                self.order.disturbed = False
                entries = dict.fromkeys([*self._passed, *self._journal.entries(self.key)])
                self._journal.reorder(self.key, list(entries))

    def tidy(self) -> None:
        """After a deploy or a retry, spare later passes the wait for calls that have moved."""
        for entry in self._passed:
            if entry.follows_change and not entry.failed:  # it has come again
                self._journal.update(entry, follows_change=False)
        if self.order.has_given_up and self._shared.activity.suspension:
            missing = set(self._journal.entries(self.key)).difference(self._passed)
            for entry in missing:
                self._journal.update(entry, raced=False)
            # A deploy may be rolled back.
            self._journal.drop(e for e in missing if not (e.failed or e.timeout))
        if self.order.disturbed:
            self.store_order(at_end=True)

    def _enter(self, call: Call) -> None:
        loop = asyncio._get_running_loop()
        with self._journal.lock:
            if loop and loop is not self.order.loop and self.order.bind(loop):
                # A plain handler may run a loop of its own, as Django does for an async task.
                is_here = isinstance(self._owner, asyncio.Task) and self._owner.get_loop() is loop
                if not is_here and not self._has_other_task(call.branch):
                    self._owner = call.branch
            call.ordered = loop is not None and loop is self.order.loop
            position, mark = self.order.claim(call.key)
            if position != NEW and self.order.past[position].event is Event.FORGOTTEN:
                call.vacancy = position
                self.order.skip(position)  # others need not wait for its work
            elif position != NEW:
                call.position, call.past = position, self.order.past[position]
            if mark != NEW:
                self._pass(mark)
            if call.ordered:
                self._enter_order(call, mark != NEW)
            else:
                self._shared.overlaps |= branches.is_borrowed(call.branch)
                self.order.skip(call.position)

    def _enter_order(self, call: Call, has_mark: bool) -> None:
        if self._open:
            self._raced = self._shared.overlaps = True
            if not (self.order.stirring or call.past or has_mark):
                self.order.disturbed |= self.order.is_replaying()
                since = self._received_at.get(call.branch, self._shared.began)
                self._add(Entry(call.key, self.key, Event.MADE, patience=_seconds_since(since)))
        elif call.past:
            self._raced = call.past.raced
        elif self._raced and call.branch is self._owner:
            self._raced = self._has_other_task(call.branch)
        if self._open or has_mark:
            self.order.stir()
        self._open += 1

    def _leave(self, call: Call) -> None:
        with self._journal.lock:
            self.order.skip(call.position)
            if not call.ordered:
                return
            self._open -= 1
        if asyncio._get_running_loop():  # the garbage collector may have closed the call
            self._received_at[call.branch] = now()
            self.withdraw(call)
            if self._open:
                self.order.stir()

    def _replay(self, call: Call, past: Entry) -> bool:
        """Raise the recorded error of a call, or report whether it had timed out."""
        if past.error is not None and not past.rerun:
            call.copy = Copy(past.error)
            self._shared.copied.append(call)
            raise call.copy.error
        call.timeout = past.timeout
        return bool(past.timeout)

    async def _receive(
        self, call: Call, error: Exception | None, description: dict[str, Any] | None
    ) -> None:
        """Return when it is this outcome's turn, and record it."""
        alone = not self._raced and call.branch is self._owner
        self._shared.overlaps |= call.ordered and self._raced
        position = min(call.position, call.vacancy)
        if call.ordered and not (alone and self.order.is_next(position)):
            if not call.past:
                await self.order.turn(position)
                if position == NEW and self._contest and await self._contest.follow_receive(call):
                    await self.order.turn(NEW)
            elif await self._await_turn(call):
                self._cancelled_early.add(call.branch)
        if not self.key and self._shared.activity.over.done():
            return  # the handler can't act on it any more
        with self._journal.lock:
            if call.past:
                call.entry = self._pass(call.position)
            elif call.ordered or description or call.timeout or call.vacancy != NEW:
                raced = self._raced if call.ordered else branches.is_borrowed(call.branch)
                outcome = Entry(call.key, self.key, raced=raced, error=description)
                outcome.timeout = call.timeout
                call.entry = self._record(call, outcome)
            if error is None:
                if self.failures.all:
                    self.failures.note_success(call.key)
                return
            self.failures.add(call, error)
            if call.ordered and self.order.stirring:
                self.order.failing, self._last_failed = True, call.key

    async def _await_turn(self, call: Call) -> bool:
        """Wait for the turn of a replayed call, and report whether it was cancelled meanwhile.

        A replay has another pace, so a timeout may end sooner than the journal allows.
        """
        cancelled = False
        while True:
            try:
                await self.order.turn(call.position)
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

    async def _replay_cancellation(self, call: Call) -> None:
        """Block until the same timeout or sibling cancels the call. Return if none does."""
        assert call.past
        if call.ordered:
            early = self._take_early_cancellation(call.branch)
            if await self._await_turn(call) or early:
                raise asyncio.CancelledError
            seconds = self._limit(call.past.patience + HOLD_SECONDS)
            if await done_within(self._shared.activity.over, seconds):
                self._shared.activity.raise_if_over()
        self.void(call)

    def _note_cancellation(self, call: Call, error: BaseException) -> None:
        activity = self._shared.activity
        # A step that outlasts its handler may still act on the timeout of a step within it.
        counts_late = self.key and call.attempt and not (call.unwound or activity.suspension)
        if activity.over.done() and not counts_late or not call.ordered:
            return
        with self._journal.lock:
            if call.past:
                call.entry = self._pass(call.position)
            else:
                entry = Entry(call.key, self.key, Event.CANCELLED, self._raced)
                entry.patience = _seconds_since(self._shared.began)
                entry.cause = self._last_failed if call.shielded or self.order.failing else ""
                call.entry = self._record(call, entry)
            self.failures.add(call, error)

    def _record(self, call: Call, outcome: Entry) -> Entry:
        """Put a new outcome in the place of a forgotten one, unless others have passed that."""
        if call.vacancy != NEW:
            forgotten = self.order.past[call.vacancy]
            if forgotten.number >= 0:
                self._journal.overwrite(forgotten, outcome)
                return self._pass(call.vacancy)
            self.order.disturbed = True
        self._add(outcome)
        return outcome

    def _add(self, entry: Entry) -> None:
        self._close_vacancies(NEW)
        self._journal.add(entry)
        self._passed.append(entry)

    def _pass(self, position: int) -> Entry:
        self._close_vacancies(position)
        self._passed.append(self.order.past[position])
        return self._passed[-1]

    def _close_vacancies(self, before: int) -> None:
        while self._vacancies and self._vacancies[0] < before:
            if (entry := self.order.past[self._vacancies.popleft()]).event is Event.FORGOTTEN:
                self._journal.drop([entry])

    def void(self, call: Call) -> None:
        """Drop the entry of a call, which then gets a new outcome."""
        assert call.past
        with self._journal.lock:
            self._journal.drop([call.past])
            self.order.skip(call.position)
        call.past, call.position = None, NEW
        if call.ordered:
            self.order.stir()

    def _has_other_task(self, branch: Branch) -> bool:
        assert self.order.loop
        return self._shared.host.branches.has_other_task(self.order.loop, (branch, self._owner))

    def _limit(self, seconds: float) -> float:
        """Leave the attempt time to store that it has waited in vain."""
        return min(seconds, 0.8 * self._shared.host.remaining())


def _seconds_since(moment: float) -> int:
    return max(0, round(now() - moment))
