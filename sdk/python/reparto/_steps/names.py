"""Checks the names of a task's steps, sleeps and children."""

import hashlib
import re
import threading
from collections.abc import Iterable, Sequence

from .. import _rollback, _unfit
from .._text import quote
from ..v1 import worker_pb2 as pb
from .call import Call
from .records import Kind

MAX_NAMES = 10_000

_NAME_BYTES = 128
_TIMEOUT = "~timeout"
_KINDS = {k: k.name.lower() for k in (Kind.STEP, Kind.CHECKPOINT, Kind.SLEEP, Kind.RECEIVE)}
_NAME = re.compile(r"[^\0-\x1f\x7f-\x9f\ud800-\udfff]+")


class Names:
    """Any thread may use it. A kind is "step", "checkpoint", "sleep", "receive" or "child"."""

    def __init__(self, task: pb.AssignTask) -> None:
        self._lock = threading.Lock()
        self._used: set[str] = set()  # in this attempt
        self._kinds = {each.name: "child" for each in task.inputs if each.name} | {
            step.name: _kind_of(step) for step in task.steps
        }
        self._saved = frozenset(self._kinds)  # by earlier attempts
        #: Earlier attempts have saved more than checkpoints.
        self.has_calls = any(kind != "checkpoint" for kind in self._kinds.values())
        self._timeouts: dict[str, int] = {}  # so many numbers of each name are certainly used

    def is_used(self, name: str) -> bool:
        return name in self._used

    def claim(self, call: Call) -> None:
        self.claim_all(_KINDS.get(call.kind, "child"), call.names)
        for step in call.outer:  # its function may run again
            step.names += call.names

    def claim_all(self, kind: str, names: Sequence[str]) -> None:
        with self._lock:
            for name in names:
                self._check(name, kind)
                if name in self._used and kind != "checkpoint":
                    message = f"the name {quote(name)} is used twice: in a loop, add a number to it"
                    raise _unfit.sdk_fail(message, reason="STEP_NAME_REUSED")
            room = MAX_NAMES - len(self._kinds)
            if len(names) > room and sum(name not in self._kinds for name in names) > room:
                raise _unfit.sdk_fail(
                    f"with {quote(names[-1])}, the task would have more than {MAX_NAMES} names: "
                    "call begin_again, or start a detached child to continue",
                    reason="TOO_MANY_STEPS",
                )
            self._used.update(names)
            self._kinds.update(dict.fromkeys(names, kind))

    def release(self, names: Iterable[str]) -> None:
        """Let the handler try these again."""
        with self._lock:
            for name in names:
                self._used.discard(name)
                if _TIMEOUT in name:
                    self._timeouts.clear()

    def claim_timeout(self, call: Call, name: str, milliseconds: int | None) -> None:
        """Give a wait its limit, if it has one. `name` is its own, or that of a child."""
        if milliseconds is None:
            return
        if call.outer and name not in call.outer[-1].names:
            # A replay skips a saved step, so its waits must not count among those outside it.
            name = f"{call.outer[-1].name}~{name}"
        with self._lock:
            while True:
                number = self._timeouts[name] = self._timeouts.get(name, 0) + 1
                sleep = derived(name, _TIMEOUT if number == 1 else f"{_TIMEOUT}/{number}")
                if sleep not in self._used:
                    break
            self._check(sleep, "sleep")
            self._used.add(sleep)
        for step in call.outer:
            step.names.append(sleep)
        call.limit = pb.Suspend(sleep_name=sleep, sleep_ms=milliseconds)

    def check_read(self, name: str) -> None:
        """Raise Fail unless the name may have a value."""
        self._check(name, "step" if self._kinds.get(name) == "step" else "checkpoint")

    def _check(self, name: str, kind: str) -> None:
        check_name(name)
        if (known := self._kinds.get(name, kind)) == kind:
            return
        if name in self._saved and name not in self._used:
            problem = f"the run has saved {quote(name)} as a {known}, and now it is a {kind}"
            raise _rollback.fail(problem, reason="STEP_NAME_REUSED")
        message = f"the name {quote(name)} is that of a {known}: give the {kind} another"
        raise _unfit.sdk_fail(message, reason="STEP_NAME_REUSED")


def check_name(name: object, what: str = "name") -> None:
    if not (isinstance(name, str) and _NAME.fullmatch(name) and len(name.encode()) <= _NAME_BYTES):
        message = f"invalid {what} {quote(name)}: give 1 to 128 bytes without control characters"
        raise _unfit.sdk_fail(message, reason="INVALID_STEP")


def derived(name: str, suffix: str) -> str:
    """Return the name of a sleep that belongs to a call; see TIMEOUTS in worker.proto."""
    if len((name + suffix).encode()) > _NAME_BYTES:
        name = hashlib.sha256(name.encode()).hexdigest()[:32]
    return name + suffix


def _kind_of(step: pb.Step) -> str:
    if step.slept:
        return "sleep"
    if step.received:
        return "receive"
    return "checkpoint" if step.replace else "step"
