"""Checks that a handler would have decided the same way after an interruption at any point.

An attempt runs undisturbed, and leaves a `Point` at each save. From each, a `Rehearsal` runs the
handler again. That stores nothing and begins no work, so the functions of steps run no more often.
"""

import asyncio
import contextvars
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from .._steps.blocking import done_within, either, promise
from .._steps.checkpoints import COUNTS_TWICE
from .._steps.records import Kind
from .._steps.saves import Answer, answered
from .._steps.waits import name_of
from .._text import quote
from .._worker.context import Context, current
from .._worker.handler_clients import HandlerClients
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import OutputItem

# Seconds for which a rehearsal may lack a call, beyond the time that the attempt took: in general,
# and once it has made a call that the attempt has not.
_PATIENCE, _PATIENCE_ASTRAY = 20.0, 1.0
_TIMEOUTS = "Timeout._on_timeout", "_release_waiter"  # the callbacks of asyncio's timers


class Made(NamedTuple):
    """A call of a handler. Only checkpoints have a `turn`, which counts those of their name."""

    kind: str
    name: str
    turn: int = 0

    def __str__(self) -> str:
        return quote(self.name.removesuffix("/") if self.kind == Kind.START else self.name)


class Point(NamedTuple):
    #: What the next attempt would get.
    assignment: pb.AssignTask
    #: So many of `Trace.begun` had begun.
    begun: int


class Trace:
    """The `Observer` of one pass. Any thread may call it."""

    is_rehearsal = False

    def __init__(self) -> None:
        #: With the values of checkpoints.
        self.made: dict[Made, bytes] = {}
        self.begun: list[Made] = []
        self.flaw = self.double_count = ""
        self._lock = threading.RLock()
        self._checkpoints: Counter[str] = Counter()

    def called(self, kind: str, name: str, value: bytes) -> None:
        with self._lock:
            self._checkpoints[name] += kind == Kind.CHECKPOINT
            self.made[Made(kind, name, self._checkpoints[name])] = value

    def begins(self, kind: str, name: str) -> None:
        with self._lock:
            self.begun.append(Made(kind, name, self._checkpoints[name]))

    def suspends(self, waits: list[pb.Suspend]) -> None:
        if _has_timeout():
            name = quote(name_of(waits[0]))
            self.note_flaw(
                "timeout",
                f"a timeout of asyncio runs during the wait for {name}, and ends with the attempt: "
                "use the option timeout of that wait",
            )

    def note_flaw(self, kind: str, message: str) -> None:
        if kind == COUNTS_TWICE:  # apart, since a rehearsal with rewound checkpoints seems to do so
            self.double_count = message
        else:
            self.flaw = self.flaw or message


class Rehearsal(Trace):
    """Also the `Sink` of its pass. `expected` are the calls after which it may stop, if known."""

    is_rehearsal = skips_pauses = True

    def __init__(self, real: Trace, expected: Sequence[Made] | None) -> None:
        super().__init__()
        self.missing = dict.fromkeys(expected or ())
        #: The first call that the real attempt has not made.
        self.stray: Made | None = None
        self._real, self._is_open_ended = real, expected is None
        self._done, self._astray = promise(), promise()
        self._never: Answer = promise()  # until the rehearsal ends

    async def run(
        self,
        assignment: pb.AssignTask,
        clients: HandlerClients,
        call: Callable[[Context], Awaitable[object]],
        seconds: float,
    ) -> None:
        """`seconds` is how long the real attempt took."""
        ctx = Context(assignment, time.monotonic(), lambda report: None, clients, self)
        ctx._observer = self

        async def handle() -> None:
            current.set(ctx)
            await call(ctx)

        task = ctx._task = contextvars.Context().run(lambda: asyncio.create_task(handle()))
        task.add_done_callback(lambda _: self._stop())
        try:
            await done_within(either(self._done, self._astray), _PATIENCE + 2 * seconds)
            await done_within(self._done, _PATIENCE_ASTRAY + 2 * seconds)
        finally:
            ctx._cancel("CANCELLED")
            self._never.set_result(None)
            if ctx._interruptible:
                task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    def called(self, kind: str, name: str, value: bytes) -> None:
        with self._lock:
            if self._never.done():
                return  # the handler cleans up after its cancellation
            super().called(kind, name, value)
            call = Made(kind, name, self._checkpoints[name])
            self.missing.pop(call, None)
            if call not in self._real.made and not self.stray:
                self.stray = call
                self._astray.set_result(None)
            if not (self.missing or self._is_open_ended):
                self._stop()

    def suspends(self, waits: list[pb.Suspend]) -> None:
        pass  # it gets no answer to a wait

    def contact(self, ctx: Context) -> Answer:
        return self._block()

    def save(self, ctx: Context, save: pb.Save) -> Answer:
        only_notes = save.journal or save.poll or save.steps and save.steps[0].replace
        return answered(pb.Saved()) if only_notes else self._block()

    def emit(self, ctx: Context, item: OutputItem) -> None:
        pass

    def log(self, ctx: Context, line: str) -> None:
        pass

    def _block(self) -> Answer:
        with self._lock:  # a checkpoint may rightly be missing, so don't wait long for one
            if self._is_open_ended or all(call.kind == Kind.CHECKPOINT for call in self.missing):
                self._stop()
        return self._never

    def _stop(self) -> None:
        with self._lock:
            if not self._done.done():
                self._done.set_result(None)


class ReplayCheck(Trace):
    """The `Observer` of a real attempt. `state` returns what the next attempt would get now."""

    def __init__(
        self,
        first: pb.AssignTask,
        state: Callable[[], pb.AssignTask],
        clients: HandlerClients,
        call: Callable[[Context], Awaitable[object]],
    ) -> None:
        super().__init__()
        self._first, self._state, self._clients, self._call = first, state, clients, call
        self._points: list[Point] = []
        self._began = time.monotonic()

    def begins(self, kind: str, name: str) -> None:
        super().begins(kind, name)
        self.add_point()

    def add_point(self) -> None:
        begun = len(self.begun)  # first, so that the state has all that has led to these
        point = Point(self._state(), begun)
        with self._lock:
            if self._points and _stored(self._points[-1].assignment) == _stored(point.assignment):
                point = max(point, self._points.pop(), key=lambda each: each.begun)
            self._points.append(point)

    async def problem(self, earlier: Sequence[Made]) -> str:
        """Return what is wrong, if anything. The attempt must have made the `earlier` calls."""
        seconds = time.monotonic() - self._began
        if flaw := self.flaw or self.double_count:
            return flaw
        if not _checkpoints(self._first):
            if lacking := next((call for call in earlier if call not in self.made), None):
                return "after a wait, " + _difference(lacking, next(iter(self.begun), None))
        for point in self._points:
            if point.begun and (found := await self._problem_at(point, seconds)):
                return f"after an interruption at {self.begun[point.begun - 1]}, {found}"
        if self._points and _checkpoints(last := self._points[-1].assignment):
            await (resumed := Rehearsal(self, None)).run(last, self._clients, self._call, seconds)
            return resumed.double_count
        return ""

    async def _problem_at(self, point: Point, seconds: float) -> str:
        # With the checkpoints that the attempt began with, the handler should do the same again.
        rewound = pb.AssignTask()
        rewound.CopyFrom(point.assignment)
        del rewound.steps[:]
        rewound.steps.extend(step for step in point.assignment.steps if not step.replace)
        rewound.steps.extend(_checkpoints(self._first))
        stored = {step.name for step in _checkpoints(point.assignment)}
        begun = self.begun[: point.begun]
        again = Rehearsal(self, [c for c in begun if c.kind != Kind.CHECKPOINT or c.name in stored])
        await again.run(rewound, self._clients, self._call, seconds)
        repeated = (call for call in again.made if call.name in stored and call in self.made)
        changed = (call for call in repeated if again.made[call] != self.made[call])
        found = again.flaw or _changed_value(next(changed, None))
        if again.missing and not found:
            found = _difference(next(iter(again.missing)), again.stray)
        if found and stored:
            return await self._problem_when_resumed(point, seconds)
        return found

    async def _problem_when_resumed(self, point: Point, seconds: float) -> str:
        """A handler that continues at a checkpoint may skip calls, but should make no others."""
        resumed = Rehearsal(self, None)
        await resumed.run(point.assignment, self._clients, self._call, seconds)
        known = {(call.kind, call.name, value) for call, value in self.made.items()}
        for call, value in resumed.made.items():
            if (call.kind, call.name, value) not in known:
                other = f"the handler makes the call {call}, which it had not made"
                return _changed_value(call) if call.kind == Kind.CHECKPOINT else other
        return resumed.flaw


def _stored(assignment: pb.AssignTask) -> tuple[object, ...]:
    return assignment.steps, assignment.inputs, assignment.journal


def _checkpoints(assignment: pb.AssignTask) -> list[pb.Step]:
    return [step for step in assignment.steps if step.replace]


def _changed_value(checkpoint: Made | None) -> str:
    advice = "compute changing values inside a step"
    return f"the checkpoint {checkpoint} gets another value: {advice}" if checkpoint else ""


def _difference(lacking: Made, stray: Made | None) -> str:
    what = f"makes the call {stray} in place of" if stray else "no longer makes the call"
    return f"the handler {what} {lacking}: decide only by its payload and by what its calls return"


def _has_timeout() -> bool:
    """Report whether the current attempt is within asyncio.timeout or wait_for."""
    for timer in getattr(asyncio._get_running_loop(), "_scheduled", ()):
        if not timer.cancelled() and timer._context.get(current) is current.get(None):
            if getattr(timer._callback, "__qualname__", "") in _TIMEOUTS:
                return True
    return False
