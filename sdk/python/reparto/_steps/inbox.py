"""Takes signals from a task's inbox; see SIGNALS in worker.proto."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, TypeVar, get_args

from .. import _codecs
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
from .waits import Waits

T = TypeVar("T")

log = logging.getLogger("reparto")


@dataclass(frozen=True)
class Signal:
    """A signal that `Context.close_inbox` has taken.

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
            raise InvalidSignal(f"{what} is no {_type_name(kind)}: {shorten(str(error))}") from None
        return value


class Inbox:
    """That of one attempt. Any thread may use it."""

    def __init__(self, task: pb.AssignTask, host: Host, course: Course, waits: Waits) -> None:
        #: It has saved a receive.
        self.advanced = False
        self._host, self._course, self._waits = host, course, waits
        # By the names of the saved receives.
        self._taken: dict[str, list[Signal]] = {}
        self._add(task)

    async def receive(self, name: str, signal: str, timeout_ms: int | None, returns: Any) -> Any:
        call = Call(Kind.RECEIVE, name, [name])

        def prepare() -> None:
            check_name(signal, "signal")
            self._course.names.claim_timeout(call, name, timeout_ms)

        async def work() -> None:
            if name in self._taken:
                return
            await self._begin(call)
            request = pb.Receive(name=name, signal=signal)
            request.or_none = bool(call.limit and call.limit.sleep_name in self._waits.slept)
            while not await self._take(request):
                request.or_none = not await self._waits.until(call, pb.Suspend(signal=signal))

        def outcome() -> Any:
            call.final = True
            if not self._taken[name]:
                raise WaitTimeout(f"no signal {quote(signal)} has come in time for {quote(name)}")
            return self._taken[name][0].value(returns)

        try:
            return await self._course.make(call, work, outcome, prepare)
        except asyncio.CancelledError:
            if call.fresh:
                self._warn_of_unread(name, self._taken.get(name, ()))
            raise

    async def close(self, name: str) -> list[Signal]:
        call = Call(Kind.RECEIVE, name, [name])

        async def work() -> None:
            if name not in self._taken:
                await self._begin(call)
                await self._take(pb.Receive(name=name, close_inbox=True))

        return await self._course.make(call, work, lambda: [*self._taken[name]])

    async def _begin(self, call: Call) -> None:
        self._host.require(call.name, "signals", "signals")
        await self._course.begin(call)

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


def _signal(message: pb.Signal) -> Signal:
    return Signal(message.name, message.signal_id, message.value)


def _type_name(kind: object) -> str:
    """It is the same in each pass, unlike the repr of a codec."""
    if isinstance(kind, type) and not get_args(kind):
        return kind.__name__
    return "value of its codec" if hasattr(kind, "loads") else str(kind)
