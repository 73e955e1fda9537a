"""Asks the balancer when waits have ended, without waiting; see ORDER in worker.proto."""

import contextlib
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, InvalidStateError
from typing import TypeAlias

from ..v1 import worker_pb2 as pb
from .blocking import Timer, later, promise
from .call import Call
from .host import Host
from .names import MAX_NAMES
from .saves import Answer, count_names

#: A wait, and then its timeout if it has one.
Race: TypeAlias = Sequence[pb.Suspend]

_INTERVAL_SECONDS = 0.4


class Poll:
    """One question. It is sent at once, in as many saves as it needs."""

    def __init__(self, host: Host, races: Sequence[Race]) -> None:
        #: Gets the end of each race, or 0 if that is not over; None if the balancer can't tell.
        self.ends: Future[list[int] | None] = promise()
        self._host, self._sizes = host, [len(race) for race in races]
        self._waits = [wait for race in races for wait in race]
        self._answers: list[int] = []  # for the first of these
        self._send()

    def _send(self) -> None:
        save, room = pb.Save(), MAX_NAMES
        for wait in self._waits[len(self._answers) :]:
            room -= count_names(wait)
            if room < 0 and save.poll:
                break
            save.poll.append(wait)
        self._host.send(save).add_done_callback(self._accept)

    def _accept(self, answer: Answer) -> None:
        saved = answer.result() or pb.Saved()
        self._answers += saved.end_us
        if saved.error.retry_after_ms:
            later(saved.error.retry_after_ms / 1000, self._send)
        elif not saved.end_us:
            self.ends.set_result(None)
        elif len(self._answers) < len(self._waits):
            later(0, self._send)  # not under the lock of the sink
        else:
            answers = iter(self._answers)
            races = ([next(answers) for _ in range(size)] for size in self._sizes)
            self.ends.set_result([min(filter(None, race), default=0) for race in races])


class Poller:
    """Wakes the waits that end while other calls keep their handler. Any thread may use it."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._races: dict[Call, Race] = {}
        self._timer: Timer | None = None  # set exactly while there are races
        self._last: Poll | None = None

    @contextlib.contextmanager
    def watching(self, call: Call, race: Race) -> Iterator[None]:
        """Call `wake` for a call soon after its race has ended."""
        with self._lock:
            self._races[call] = tuple(race)
            self._timer = self._timer or later(_INTERVAL_SECONDS, self._tick)
        try:
            yield
        finally:
            with self._lock:
                del self._races[call]
                if self._timer and not self._races:
                    self._timer.cancel()
                    self._timer = None

    def _tick(self) -> None:
        def wake_ended(ends: Future[list[int] | None]) -> None:
            for call, end in zip(races, ends.result() or (), strict=False):
                if end:
                    wake(call)

        with self._lock:
            if not self._timer:
                return
            races, self._timer = dict(self._races), later(_INTERVAL_SECONDS, self._tick)
        if not self._last or self._last.ends.done():
            self._last = Poll(self._host, list(races.values()))
            self._last.ends.add_done_callback(wake_ended)


def wake(call: Call) -> None:
    """Let a call that pauses in a wait ask again."""
    if call.woken:
        with contextlib.suppress(InvalidStateError):
            call.woken.set_result(None)
