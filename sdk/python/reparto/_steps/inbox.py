"""Takes signals from a task's inbox; see SIGNALS in worker.proto."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias, TypeVar, get_args

from .. import _codecs, _unfit
from .._codecs import Codec
from .._errors import InvalidSignal, WaitTimeout
from .._text import quote, shorten
from ..v1 import worker_pb2 as pb
from . import pages
from .blocking import result_of
from .call import Call
from .course import Course
from .host import Host
from .names import check_name
from .records import Kind
from .saves import Answer, check_answer
from .waits import Waits, race_of

T = TypeVar("T")

#: Not a Sequence, since a str is one too.
SignalNames: TypeAlias = list[str] | tuple[str, ...] | set[str] | frozenset[str]

log = logging.getLogger("reparto")

_MOST_SIGNALS = 100  # names in one receive


@dataclass(frozen=True)
class Signal:
    """What `Context.close_inbox` returns, and `Context.receive` for a list of names.

    Attributes:
        name, id: As the sender has given them to `Client.send`.
        data: Its value as it was sent; see `value`.
    """

    name: str
    id: str
    data: bytes = field(repr=False)

    def value(self, kind: type[T] | Codec[T]) -> T:
        """Return the value as a type or by a `Codec`, like a payload, or raise `InvalidSignal`."""
        decode = _codecs.decoder(kind)
        try:
            value: T = decode(self.data)
        except Exception as error:
            what = f"the signal {quote(self.name)} with the ID {quote(self.id)}"
            problem = f"{what} is no {_type_name(kind)}"
            invalid = InvalidSignal(f"{problem}: {shorten(str(error))}")
            raise _unfit.logged(invalid, f"{problem}: {_unfit.reason_of(error)}") from None
        return value


class Inbox:
    """That of one attempt. Any thread may use it."""

    def __init__(self, task: pb.AssignTask, host: Host, course: Course, waits: Waits) -> None:
        #: It has saved a receive.
        self.advanced = False
        #: The names of the receives of this pass whose outcomes have not reached the handler.
        self.undelivered: set[str] = set()
        self._host, self._course, self._waits = host, course, waits
        # By the names of the saved receives.
        self._taken: dict[str, list[Signal]] = {}
        self._ends: dict[str, int] = {}
        self._add(task)

    async def receive(
        self,
        name: str,
        signals: Sequence[str],
        timeout_ms: int | None,
        decode: Callable[[Signal], T],
    ) -> T:
        call = Call(Kind.RECEIVE, name, [name])

        def prepare() -> None:
            _check_signals(name, signals)
            self._course.names.claim_timeout(call, name, timeout_ms)
            self.undelivered.add(name)

        async def work() -> None:
            if name in self._taken:
                scope = self._course.scope_of(call)
                scope.compete(call, (), end=self._ends[name] or 1)
                await scope.turn(call)
            else:
                await self._take_next(call, list(dict.fromkeys(signals)))

        def outcome() -> T:
            call.final = True
            if not self._taken[name]:
                awaited = shorten(" or ".join(map(quote, signals)))
                raise WaitTimeout(f"no signal {awaited} has come in time for {quote(name)}")
            return decode(self._taken[name][0])

        try:
            return await self._deliver(call, self._course.make(call, work, outcome, prepare))
        except asyncio.CancelledError:
            if call.fresh:
                self._warn_of_unread(name, self._taken.get(name, ()))
            raise

    async def close(self, name: str) -> list[Signal]:
        call = Call(Kind.RECEIVE, name, [name])

        async def work() -> None:
            if name not in self._taken:
                await self._course.begin(call)
                await self._take(pb.Receive(name=name, close_inbox=True))

        def prepare() -> None:
            self.undelivered.add(name)

        made = self._course.make(call, work, lambda: [*self._taken[name]], prepare)
        return await self._deliver(call, made)

    async def _deliver(self, call: Call, made: Awaitable[T]) -> T:
        try:
            value = await made
        except Exception:
            if call.final:
                self.undelivered.discard(call.name)
            raise
        self.undelivered.discard(call.name)
        return value

    async def _take_next(self, call: Call, signals: list[str]) -> None:
        """Return once the receive is saved, with a signal or with its timeout."""
        wait = pb.Suspend(signals=signals) if len(signals) > 1 else pb.Suspend(signal=signals[0])
        request = pb.Receive(name=call.name, signal=wait.signal, signals=wait.signals)
        if call.limit:
            request.timeout = call.limit.sleep_name
            request.or_none = call.limit.sleep_name in self._waits.slept
        scope = self._course.scope_of(call)
        scope.compete(call, race_of(call, wait))
        await self._course.begin(call)
        while True:
            if await scope.turn(call) or request.or_none:
                if not call.outer:  # a step may outlast its handler
                    self._course.activity.raise_if_over()
                if await self._take(request):
                    return
                scope.give_back(call)
            request.or_none = not await self._waits.until(call, wait)

    async def _take(self, request: pb.Receive) -> bool:
        """Report whether the receive is saved."""
        name = request.name

        def warn(late: Answer) -> None:
            if saved := late.result():
                self._warn_of_unread(name, [*map(_signal, saved.signals)])

        answer = self._host.send(pb.Save(receive=request))
        try:
            saved = check_answer(name, await result_of(answer))
            await pages.complete(saved, self._host.send)
        except asyncio.CancelledError:
            answer.add_done_callback(warn)
            raise
        self._add(saved)
        self.advanced |= name in self._taken
        return name in self._taken

    def _add(self, message: pb.AssignTask | pb.Saved) -> None:
        taken: dict[str, list[Signal]] = {step.name: [] for step in message.steps if step.received}
        for signal in message.signals:
            taken[signal.taken_by].append(_signal(signal))
        self._ends |= {step.name: step.end_us for step in message.steps if step.received}
        self._taken |= taken

    def _warn_of_unread(self, name: str, signals: Collection[Signal]) -> None:
        if self._course.activity.over.done():
            return  # the next pass gets them
        for signal in signals:
            log.warning(
                "%s has cancelled its receive %s, which has taken the signal %s with "
                "the ID %s all the same: use the option timeout, or receive under that name again",
                *(self._host.label, quote(name), quote(signal.name), quote(signal.id)),
            )


def _check_signals(name: str, signals: Sequence[str]) -> None:
    for signal in signals:
        check_name(signal, "signal")
    if not 0 < len(signals) <= _MOST_SIGNALS:
        message = f"the receive {quote(name)} has {len(signals)} signals: give 1 to {_MOST_SIGNALS}"
        raise _unfit.sdk_fail(message, reason="INVALID_STEP")


def _signal(message: pb.Signal) -> Signal:
    return Signal(message.name, message.signal_id, message.value)


def _type_name(kind: object) -> str:
    """It is the same in each pass, unlike the repr of a codec."""
    if isinstance(kind, type) and not get_args(kind):
        return kind.__name__
    return "value of its codec" if hasattr(kind, "loads") else str(kind)
