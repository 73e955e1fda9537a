"""Keeps a handler on the course of its earlier passes, and decides how its attempt ends."""

import asyncio
import contextlib
import contextvars
import logging
import sys
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NoReturn, TypeVar

from .._errors import Fail, Snooze, Suspended, TaskFailed
from .._text import quote
from ..v1 import worker_pb2 as pb
from . import branches, forgetting, revision
from .activity import Activity, Call
from .blocking import now
from .branches import Branches
from .failures import Failure
from .host import Host
from .journal import Journal, LastRecord
from .names import Names
from .records import Entry, Event, Kind, cursor_key, key_of
from .saves import check_answer
from .scope import Pass, Scope, Ticket

T = TypeVar("T")

log = logging.getLogger("reparto")

_AT_ONCE = 0.001  # seconds until an attempt that does not count is repeated
_MOST_REORDERS = 8  # before the end of one pass: each may rewrite the whole journal


@dataclass(eq=False)
class _Body:
    """One execution of the handler, or of a step's function."""

    course: "Course"
    key: str
    owner: object
    scope: Scope | None = None  # once it has made a call
    names: list[str] = field(default_factory=list)  # that its calls have claimed, at any depth
    outer: "_Body | None" = None
    step: str = ""  # its name


_bodies: contextvars.ContextVar[_Body] = contextvars.ContextVar("reparto.body")


class Course:
    """Any thread may use it. `saved` is a live view of the names that have values."""

    def __init__(self, task: pb.AssignTask, host: Host, saved: Collection[str]) -> None:
        others = Branches(host.owns)
        self.activity = Activity(f"task {task.task_id} of {task.function}", others)
        self.names = Names(task)
        #: What the result must store, after `finish`.
        self.last_record = LastRecord()
        #: The steps whose `interrupt` the end of the attempt must call.
        self.on_cancel: set[Call] = set()
        self._task, self._host, self._saved = task, host, saved
        self._journal = Journal(task, host.send if host.knows_journals else None)
        began = now() - (time.monotonic() - host.began)
        self._pass = Pass(self._journal, self.activity, others, began, host.remaining)
        if task.attempt_remaining_ms:
            self._forget_open_loops()
        self._top = Scope(self._pass, "", host.main)
        self._body = _Body(self, "", host.main, self._top)
        self._reorders_left = _MOST_REORDERS
        if host.observer:
            self.activity.on_suspend = host.observer.suspends

    @property
    def keeps_journal(self) -> bool:
        return self._journal.is_stored

    @contextlib.contextmanager
    def call(
        self,
        kind: str,
        names: Sequence[str],
        label: str = "",
        is_final: Callable[[], bool] = lambda: False,
    ) -> Iterator[Call]:
        """Claim names for a call. After an error that is not final, the handler may try again."""
        claimed: Sequence[str] = ()
        label = label or (names[0] if names else "")
        try:
            with self.activity.call(label) as call:
                self.names.claim(kind, names)
                claimed = names
                self._note_claim(names)
                yield call
        except BaseException as error:
            child_has_failed = kind == "child" and isinstance(error, TaskFailed)
            if not (child_has_failed or isinstance(error, Exception) and is_final()):
                self.names.release(claimed)
            if isinstance(error, Exception):
                self._scope().note_error(label if claimed else "", error)
            elif self.activity.suspension or self.activity.verdict:
                _keep_task_quiet()
            raise

    def timeout(self, name: str, milliseconds: int | None) -> pb.Suspend | None:
        """Return the sleep that limits a wait. `name` is its own, or that of a child."""
        if milliseconds is None:
            return None
        body = self._current()
        if body.key and name not in body.names:
            # A replay skips a saved step, so its waits must not count among those outside it.
            name = f"{body.step}~{name}"
        sleep = self.names.claim_timeout(name)
        self._note_claim([sleep])
        return pb.Suspend(sleep_name=sleep, sleep_ms=milliseconds)

    def follow(
        self,
        kind: Kind,
        name: str,
        work: Callable[[Ticket], Awaitable[object]],
        outcome: Callable[[], T],
    ) -> Awaitable[T]:
        """See `Scope.follow`."""
        scope = self._scope()
        if self._host.observer and scope is self._top:
            self._host.observer.called(kind, name, b"")
        return scope.follow(key_of(kind, name), name, work, outcome)

    def is_uneventful(self) -> bool:
        """Report whether a call with a saved outcome needs only `pass_saved_step`."""
        usual = not (self._host.observer or self.activity.over.done())
        return usual and self._current() is self._body and self._top.is_uneventful()

    def pass_saved_step(self, name: str) -> None:
        self.names.claim("step", [name])
        self._top.pass_at_once(key_of(Kind.STEP, name))

    def note_handling(self) -> None:
        """Call it where the handler asks for a call, which may then run in another task."""
        if (error := sys.exc_info()[1]) is not None:
            with self._journal.lock:
                self._scope().failures.note_handling(error)

    def failure_of(self, name: str, error: Exception) -> Failure | None:
        """Return the record of the error that the call with this name has just raised."""
        with self._journal.lock:
            return self._scope().failures.last(name, error)

    def note_retry(self, entry: Entry, pause: int) -> None:
        self._journal.update(entry, retried=True, pause=pause)

    def blame(self, error: BaseException) -> str:
        """Return the name of the call whose error has ended the handler; empty if there is none."""
        with self._journal.lock:
            failure = forgetting.blamed(self._top.failures, error)
        if not failure:
            return ""
        if failure.entry and failure.entry.key.startswith(Kind.START):
            return failure.name.removesuffix("/")
        if failure.entry and failure.entry.key.startswith(Kind.WAIT):
            return str(getattr(failure.error, "name", "") or failure.name)  # one of its children
        return failure.name

    def revise(self) -> NoReturn:
        """Call it in place of the handler, if a retry has removed names. It ends the attempt."""
        self._journal.drop(revision.outdated(self._journal.all_entries(), self._task))
        record = self._journal.last_record(self._finished_steps, suspended=False)
        self.last_record = record._replace(replaces_journal=True)
        raise Snooze(_AT_ONCE)

    def renew(self, ticket: Ticket) -> None:
        """See `Scope.renew`."""
        self._scope().renew(ticket)

    async def begin(self, ticket: Ticket) -> None:
        """Return when all that has led to a call is stored, so that its work may begin."""
        self.renew(ticket)
        await self._scope().catch_up(ticket)
        self._check_copies()
        await self._commit(Kind(ticket.key[0]), ticket.name)

    async def begin_checkpoint(self, name: str, value: bytes) -> None:
        if self._host.observer and self._scope() is self._top:
            self._host.observer.called(Kind.CHECKPOINT, name, value)
        key = cursor_key(name, value) if self.names.is_read(name) else key_of(Kind.CHECKPOINT, name)
        self._scope().note_call(key)
        self._check_copies()
        await self._commit(Kind.CHECKPOINT, name)

    def failing(self) -> Callable[[], bool]:
        """Return a function that reports whether a sibling of the current call is failing."""
        order = self._scope().order
        return lambda: order.failing

    @contextlib.contextmanager
    def within(self, ticket: Ticket, call: Call) -> Iterator[None]:
        """Run the function of a step in the block. If that is unwound, it has no outcome."""
        body = _Body(self, ticket.key, ticket.branch, outer=self._current(), step=ticket.name)
        before = _bodies.set(body)
        try:
            yield
        except BaseException as error:
            self.names.release(body.names)  # the function may run again
            if isinstance(error, Exception):
                self._end_body(body, call, error)
            raise
        else:
            self._end_body(body, call, None)
        finally:
            with contextlib.suppress(ValueError):  # the garbage collector has closed the call
                _bodies.reset(before)

    async def before_saving(self, ticket: Ticket) -> None:
        """Record what it means for its earlier failures that a step has a value."""
        with self._journal.lock:
            self._scope().failures.note_acted(ticket.key)  # this try may depend on those
        if (entry := ticket.past) and entry.rerun and entry.acted:
            self._journal.update(entry, reversed=True)
            check_answer(ticket.name, await self._journal.commit())

    def end_rerun(self, ticket: Ticket) -> None:
        """Call it if a step that should repeat its failure has a value."""
        assert ticket.past
        reversed_ = ticket.past.reversed
        self._scope().void(ticket)
        if reversed_:
            message = (
                f"the step {quote(ticket.name)} has succeeded, although the handler had acted on "
                "its failure: check what both branches have done, then retry the task"
            )
            self.activity.abort(Fail(message, reason="STEP_OUTCOME_CHANGED"))
            raise Suspended from None

    def cancel(self) -> None:
        self._end()
        for call in list(self.on_cancel):
            if call.interrupt:
                call.interrupt()

    def raise_if_unwound(self, error: BaseException | None) -> None:
        """Raise what takes the place of the handler's result or error, if it was unwound."""
        if self.activity.suspension:
            with self._journal.lock:
                if self._top.failures.nearest(error, implicit=True):  # it came first
                    self.activity.suspension = []
        if self.activity.verdict:
            raise self.activity.verdict from None
        self.activity.raise_if_suspended()

    def settle(self, error: BaseException | None) -> None:
        """Like `raise_if_unwound`, once the handler's outcome is final. It may be called again."""
        self.raise_if_unwound(error)
        with self._journal.lock:
            unrecognized = self._top.failures.unrecognized_at_end(error)
        if unrecognized:
            self._run_again_without(unrecognized)
        elif error is not None and (plan := self._plan(self._top, error)).futile:
            plan.apply(self._journal)
            self.activity.abort(Snooze(_AT_ONCE))
        self.raise_if_unwound(error)

    async def finish(self, error: BaseException | None, cancelled: Callable[[], bool]) -> None:
        """Call it after the handler. It waits for running steps, and raises as `settle` does."""
        self._end()
        if not cancelled():
            await self.activity.idle()
        if cancelled():
            return
        try:
            self.settle(error)
            if error is not None:
                self._journal.drop_unsent()
                self._tidy_journal()
                plan = self._plan(self._top, error)
                plan.apply(self._journal)
                if plan.kept:
                    self._warn_of_kept_failure(plan.kept)
        finally:
            if suspended := bool(self.activity.suspension):
                self._tidy_journal()
            if error is not None or suspended or self.activity.verdict:
                self.last_record = self._journal.last_record(self._finished_steps, suspended)

    def _current(self) -> _Body:
        body = _bodies.get(None)
        return body if body and body.course is self else self._body

    def _note_claim(self, names: Sequence[str]) -> None:
        body: _Body | None = self._current()
        while body and body.key:
            body.names += names
            body = body.outer

    def _scope(self) -> Scope:
        return self._scope_of(self._current())

    def _scope_of(self, body: _Body) -> Scope:
        if not body.scope:
            with self._journal.lock:
                body.scope = body.scope or Scope(self._pass, body.key, body.owner)
        return body.scope

    def _end(self) -> None:
        self.activity.end()
        self._top.order.relax()

    async def _commit(self, kind: Kind, name: str) -> None:
        scope = self._scope()
        await scope.settle()
        if self._top.order.disturbed and self._reorders_left > 0:
            self._reorders_left -= 1
            self._store_present_order()
        check_answer(name, await self._journal.commit())
        if self._host.observer and scope is self._top:
            self._host.observer.begins(kind, name)

    def _end_body(self, body: _Body, call: Call, error: Exception | None) -> None:
        self.activity.detach(call)
        prevails = self._pass_on_failure(body, error)
        if call.unwound and not prevails:
            self.activity.raise_if_over()
        if not body.scope:
            return
        with self._journal.lock:
            unrecognized = body.scope.failures.unrecognized_at_end(error)
        if unrecognized:
            self._run_again_without(unrecognized)
            raise Suspended from None
        if error is not None:
            self._plan(body.scope, error).apply(self._journal)

    def _pass_on_failure(self, body: _Body, error: Exception | None) -> bool:
        """Let a failure that escapes from a function prevail over a suspension, if it does."""
        if not (error and body.scope and body.outer and self.activity.suspension):
            return False
        with self._journal.lock:
            if not body.scope.failures.nearest(error, implicit=True):
                return False
            failure = Failure(body.step, error, None, branches.current(), fresh=True)
            self._scope_of(body.outer).failures.add(failure)
        return True

    def _plan(self, scope: Scope, error: BaseException) -> forgetting.Forgetting:
        with self._journal.lock:
            plan = forgetting.plan(self._journal.entries(scope.key), scope.failures, error)
        plan.total &= scope is self._top
        return plan

    def _check_copies(self) -> None:
        """Unwind the handler before it acts on a copy of an error otherwise than on the error."""
        with self._journal.lock:
            unrecognized = self._scope().failures.unrecognized(branches.current())
        if unrecognized:
            self._run_again_without(unrecognized)
            raise Suspended from None

    def _run_again_without(self, copies: list[Failure]) -> None:
        saved = self._finished_steps()
        for copy in copies:
            if not (entry := copy.entry):
                continue
            if not copy.exact and entry.key.startswith(Kind.STEP) and entry.key not in saved:
                self._journal.update(entry, rerun=True)
            else:
                self._journal.drop([entry])
        if inexact := next((copy for copy in copies if not copy.exact), None):
            kind = inexact.entry and (inexact.entry.error or {}).get("classes", [""])[0]
            self._host.note_flaw(
                f"copy of {kind}",
                f"the step {quote(inexact.name)} must run again, since the handler needs a part of "
                f"its {kind} that can't be saved: catch that inside the step, and return a value "
                "or raise a class with plain fields",
            )
        self.activity.abort(Snooze(_AT_ONCE))

    def _warn_of_kept_failure(self, name: str) -> None:
        message = (
            "task %s of %s does not repeat its failed step %s, since other calls have followed it: "
            "if it should, raise the handler's error from that of the step, or raise Retry"
        )
        log.warning(message, self._task.task_id, self._task.function, quote(name))

    def _finished_steps(self) -> set[str]:
        return {key_of(Kind.STEP, name) for name in list(self._saved)}

    def _tidy_journal(self) -> None:
        """After a deploy or a retry, spare later passes the wait for calls that have moved."""
        for entry in self._top.passed:
            if entry.follows_change and not entry.failed:  # it has come again
                self._journal.update(entry, follows_change=False)
        if self._top.order.has_given_up and self.activity.suspension:
            missing = set(self._journal.entries("")).difference(self._top.passed)
            for entry in missing:
                self._journal.update(entry, raced=False)
            # A deploy may be rolled back.
            self._journal.drop(e for e in missing if not (e.failed or e.timeout))
        if self._top.order.disturbed:
            self._store_present_order()

    def _store_present_order(self) -> None:
        with self._journal.lock:
            self._top.order.disturbed = False
            passed = dict.fromkeys(self._top.passed)
            missing = [entry for entry in self._journal.entries("") if entry not in passed]
            self._journal.reorder("", [*passed, *missing])

    def _forget_open_loops(self) -> None:
        """Begin a loop over one name anew: to replay its pauses may use up each attempt's time."""
        if not (scopes := self._journal.scopes()):
            return
        saved = self._finished_steps()
        for scope in scopes:
            tries: dict[str, list[Entry]] = {}
            for entry in self._journal.entries(scope):
                is_open = entry.then == entry.key and entry.key not in saved
                if entry.failed and is_open and not entry.retried:
                    tries.setdefault(entry.key, []).append(entry)
                elif entry.event is not Event.MADE:
                    tries.pop(entry.key, None)
            for entries in tries.values():
                self._journal.drop(entries)


def _keep_task_quiet() -> None:
    """asyncio would log the suspension of a task that the handler no longer awaits."""
    if asyncio._get_running_loop() and (task := asyncio.current_task()):
        task.add_done_callback(lambda done: done.cancelled() or done.exception())
