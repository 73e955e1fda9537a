"""Keeps a step from beginning while its attempt may be given up; see STARTING in worker.proto."""

from collections.abc import Callable, Iterable

from .._steps.blocking import promise
from .._steps.saves import Answer
from .._transport.standing import Standing
from ..v1 import worker_pb2 as pb


class Contact:
    """Knows which assignments certainly are current. Its owner serializes the calls.

    The first frames of a session don't prove that it has got an earlier assignment back, since the
    cancellation may follow. The answer to a save does, so `probe` must send an empty one.
    """

    def __init__(self, probe: Callable[[int], Answer]) -> None:
        self._probe = probe
        self._standing: Standing | None = None  # of the session, if there is one
        # All by token.
        self._unproven: set[int] = set()  # they come from an earlier session
        self._probed: set[int] = set()  # their probes are on their way
        self._waiting: dict[int, Answer] = {}

    def ask(self, token: int) -> Answer | None:
        """Return None if a step may begin, or else an answer that comes once it may."""
        if self._is_current(token):
            return None
        answer = self._waiting.setdefault(token, promise())
        self._send_probe(token)
        return answer

    def begin_session(self, running: Iterable[int]) -> None:
        self._unproven = set(running)
        for token in list(self._waiting):
            self._send_probe(token)

    def end_session(self) -> None:
        self._standing = None

    def heard(self, standing: Standing) -> None:
        """Call it after each frame, when its cancellations are handled."""
        self._standing = standing
        for token in [each for each in self._waiting if self._is_current(each)]:
            self._waiting.pop(token).set_result(pb.Saved())

    def cancel(self, token: int) -> None:
        if answer := self._waiting.pop(token, None):
            answer.set_result(None)

    def _is_current(self, token: int) -> bool:
        return bool(self._standing and self._standing.sure() and token not in self._unproven)

    def _send_probe(self, token: int) -> None:
        def answered(_: object) -> None:
            self._probed.discard(token)
            self._unproven.discard(token)  # an assignment that is not current is cancelled first

        if token in self._unproven and token not in self._probed:
            self._probed.add(token)
            self._probe(token).add_done_callback(answered)
