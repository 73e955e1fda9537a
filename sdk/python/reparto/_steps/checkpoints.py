"""Writes checkpoints and progress, or holds them back while a pass only replays earlier ones."""

import threading

from .._errors import Fail, Retry
from .._text import quote
from ..v1 import worker_pb2 as pb
from .blocking import Timer, later, now, result_of
from .records import Kind
from .saves import Answer, check_answer
from .scope import Pass

#: The kind of flaw of a handler that adds to a checkpoint in each pass.
COUNTS_TWICE = "counts twice"

_QUIET_SECONDS = 1.0  # without a replayed call, after which the handler may be doing new work


class Checkpoints:
    """Those of one attempt. Any thread may use it. It keeps `values` as `saved` must see them."""

    def __init__(self, shared: Pass, values: dict[str, bytes], replaying: bool) -> None:
        #: The pass has calls to replay, and has begun nothing new.
        self.replaying = replaying
        #: The names that `saved` has asked for, with the number of replayed calls before that.
        self.cursors: dict[str, int] = {}
        self._pass, self._host, self._values = shared, shared.host, values
        self._lock = threading.RLock()
        self._found = set(values)  # at the start of the pass
        self._stored = dict(values)  # with those that were held and are on their way
        self._latest: dict[str, pb.Step] = {}  # of those that were written at once
        self._held: dict[str, pb.Step] = {}
        self._progress: pb.Progress | None = None  # that is held
        self._unanswered: list[tuple[str, Answer]] = []  # for those that were held
        self._timer: Timer | None = None
        self._quiet = False  # the timer has run out since the last replayed call
        self._replays, self._replayed_at = 0, now()
        self._after_receive = False  # the last call was a replayed receive
        self._advanced = ""  # a stored cursor to which the replay has given another value

    def note_read(self, name: str) -> None:
        self.cursors.setdefault(name, self._replays)

    def note_replayed(self, kind: Kind, saved: bool) -> None:
        self._replays += 1
        self._replayed_at, self._quiet = now(), False
        self._after_receive = kind is Kind.RECEIVE
        if self._advanced and saved and not self._pass.overlaps:
            self._host.note_flaw(COUNTS_TWICE, _counts_twice(self._advanced))

    def progress(self, report: pb.Progress) -> None:
        with self._lock:
            self._progress = report
            if self.replaying and not self._quiet:
                self._hold()
            else:
                self._send_held()

    async def write(self, step: pb.Step, in_doubt: bool) -> None:
        """`in_doubt` holds a cursor too: the next call may show that this pass is void."""
        name = step.name
        with self._lock:
            advances = name in self.cursors and step.value != self._stored.get(name)
            if self.replaying and advances and name in self._found:
                self._advanced = name
                if self._after_receive and self.cursors[name] < self._replays:
                    if not self._pass.overlaps:
                        self._host.warn(COUNTS_TWICE, _counts_twice(name))
            self._after_receive = False
            if self.replaying and not self._quiet and (in_doubt or not advances):
                self._held[name], self._values[name] = step, step.value
                return self._hold()
            self._held.pop(name, None)
            self._send_held()
            self._latest[name] = step
            answer = self._host.send(pb.Save(steps=[step]))
        check_answer(name, await result_of(answer))
        with self._lock:
            if self._latest[name] is step:  # answers come in any order
                self._stored[name] = step.value
                self._values[name] = self._held.get(name, step).value

    async def end_replay(self) -> None:
        """Return when all that was held is stored. A refusal ends the attempt."""
        if self.replaying:
            with self._lock:
                self._send_held()
                self.close()
        for name, answer in self._unanswered:
            try:
                check_answer(name, await result_of(answer))
            except (Fail, Retry) as refusal:  # the call that could raise it has returned
                self._pass.activity.abort(refusal)
        self._unanswered = []

    def close(self) -> None:
        """Drop what is held."""
        with self._lock:
            self.replaying, self._held, self._progress = False, {}, None
            if self._timer:
                self._timer.cancel()

    def _hold(self) -> None:
        self._timer = self._timer or later(self._time_left(), self._on_timer)

    def _time_left(self) -> float:
        return self._replayed_at + _QUIET_SECONDS - now()

    def _on_timer(self) -> None:
        with self._lock:
            self._timer = None
            if self.replaying and self._time_left() > 0.001:
                self._hold()
            elif not self._pass.activity.verdict:
                self._quiet = True
                self._send_held()

    def _send_held(self) -> None:
        for name, step in self._held.items():
            if self._stored.get(name) != step.value:
                self._stored[name], self._latest[name] = step.value, step
                self._unanswered.append((name, self._host.send(pb.Save(steps=[step]))))
        if self._progress:
            self._host.report(self._progress)
        self._held, self._progress = {}, None


def _counts_twice(name: str) -> str:
    return (
        f"the checkpoint {quote(name)} may count twice, since a replay changes the value that it "
        "has read: compute it from the values of calls alone, or put it into their names"
    )
