"""Keeps the saves of one assignment until the balancer has answered them."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeAlias

from .. import _rollback, _unfit
from .._errors import Fail, Retry
from .._text import quote
from .._transport.stream import Alone
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import Error
from .blocking import promise

#: Gets None if the attempt ends first.
Answer: TypeAlias = Future[pb.Saved | None]

# A stream joins up to 256 frames. With so many entries each, they stay within the limits of one.
_FEW = 3


def answered(saved: pb.Saved | None) -> Answer:
    (answer := promise()).set_result(saved)
    return answer


def check_answer(
    name: str, saved: pb.Saved | None, verb: str = "save", *, after_work: bool = False
) -> pb.Saved:
    """Return an answer, or raise the error that it means for the call with this name."""
    if saved is None:
        raise asyncio.CancelledError("the attempt has ended")
    if saved.HasField("error"):
        raise refusal(f"can't {verb} {quote(name)}", saved.error, after_work=after_work)
    return saved


def refusal(what: str, error: Error, *, after_work: bool = False) -> Fail | Retry:
    """`after_work` means that a step's function has run, which each retry would repeat."""
    message = f"{what}: {error.message}"
    if error.retry_after_ms:
        return Retry(message, reason=error.reason, after=error.retry_after_ms / 1000)
    refused = _unfit.logged(Fail(message, reason=error.reason), what)
    # The SDK has checked the names of this pass. Only the balancer knows a sleep that is not over.
    is_former_name = error.reason == "STEP_NAME_REUSED" and not after_work
    return _rollback.mark(refused) if is_former_name else refused


def count_names(wait: pb.Suspend) -> int:
    return len(wait.children) + len(wait.signals) + bool(wait.sleep_name or wait.signal)


class Saves:
    """Its owner serializes the calls."""

    def __init__(self, token: int) -> None:
        self._token = token
        self._last = 0
        self._awaited = 0
        self._open: dict[int, tuple[bytes, Answer]] = {}

    def add(self, save: pb.Save, send: Callable[[bytes], object] | None, most: int) -> Answer:
        """Number a save and send it, unless its frame would have more than `most` bytes."""
        save.token, save.number = self._token, self._last + 1
        frame = pb.WorkRequest(saves=[save]).SerializeToString()
        if len(frame) > most:
            has_payload = save.children or save.HasField("begin_again")
            reason = "PAYLOAD_TOO_LARGE" if has_payload else "NOTES_TOO_LARGE"
            message = f"{len(frame)} bytes are too many: store the data, and pass on its key"
            message += ", or raise the balancer's --max-payload"
            return answered(pb.Saved(error=Error(reason=reason, message=message)))
        awaited = count_names(save.wait)
        names = awaited + sum(map(count_names, save.poll)) + len(save.receive.signals)
        names += len(save.begin_again.undelivered)
        entries = max(len(save.children), names, len(save.failed_steps))
        if entries > _FEW or entries and _has_dependencies(save):
            frame = Alone(frame)
        self._last += 1
        self._awaited += awaited
        self._open[save.number] = frame, (answer := promise())
        if send:
            send(frame)
        return answer

    def answer(self, saved: pb.Saved) -> None:
        if entry := self._open.pop(saved.number, None):
            entry[1].set_result(saved)

    def answer_all(self, saved: pb.Saved | None) -> None:
        while self._open:
            self._open.popitem()[1][1].set_result(saved)

    def repeat(self, send: Callable[[bytes], None]) -> None:
        """Send the open saves again, to a balancer that may be another one."""
        for frame, _ in list(self._open.values()):
            send(frame)

    def finish(self, result: bytes) -> bytes:
        """Return the frame to send for the assignment's result, which may repeat its waits."""
        self.answer_all(None)
        return Alone(result) if self._awaited > _FEW else result


def _has_dependencies(save: pb.Save) -> bool:
    return any(child.task.after.task_ids for child in save.children)
