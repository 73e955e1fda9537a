"""The signals of a fake's task. Callers hold `Tasks.lock`."""

from collections import deque
from collections.abc import Container

from ..v1 import task_pb2 as pb
from ..v1 import worker_pb2


class Inbox:
    def __init__(self) -> None:
        #: By name and ID, the oldest first.
        self.signals: dict[tuple[str, str], pb.TaskSignal] = {}
        #: The name of the receive that has closed it; empty while it is open.
        self.closed_by = ""
        self._unread: dict[str, deque[pb.TaskSignal]] = {}  # by name; none is empty

    @property
    def unread(self) -> int:
        return sum(map(len, self._unread.values()))

    def has_unread(self, name: str) -> bool:
        return name in self._unread

    def add(self, request: pb.SendSignalRequest) -> None:
        signal = pb.TaskSignal(name=request.name, signal_id=request.signal_id, value=request.value)
        signal.value_bytes = len(request.value)
        signal.send_time.GetCurrentTime()
        self.signals[signal.name, signal.signal_id] = signal
        self._unread.setdefault(signal.name, deque()).append(signal)

    def take(self, receive: worker_pb2.Receive) -> None:
        if receive.close_inbox:
            self.closed_by = self.closed_by or receive.name
            for signal in self.signals.values():
                signal.taken_by = signal.taken_by or receive.name
            self._unread.clear()
        elif waiting := self._unread.get(receive.signal):
            waiting.popleft().taken_by = receive.name
            if not waiting:
                del self._unread[receive.signal]

    def taken(self, by: str = "") -> list[worker_pb2.Signal]:
        """Return what one receive has taken, or all of them."""
        return [
            worker_pb2.Signal(
                name=s.name, signal_id=s.signal_id, value=s.value, taken_by=s.taken_by
            )
            for s in self.signals.values()
            if s.taken_by and by in ("", s.taken_by)
        ]

    def put_back(self, receives: Container[str]) -> None:
        """Undo these receives."""
        if self.closed_by in receives:
            self.closed_by = ""
        self._unread.clear()
        for signal in self.signals.values():
            if signal.taken_by in receives:
                signal.taken_by = ""
            if not signal.taken_by:
                self._unread.setdefault(signal.name, deque()).append(signal)
