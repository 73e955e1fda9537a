"""The signals of a fake's task. Callers hold `Tasks.lock`."""

from collections import deque
from collections.abc import Container

from ..v1 import task_pb2 as pb
from ..v1 import worker_pb2

_RECENT_IDS = 1000


class Inbox:
    def __init__(self) -> None:
        #: By name and ID, the oldest first.
        self.signals: dict[tuple[str, str], pb.TaskSignal] = {}
        #: The name of the receive that has closed it; empty while it is open.
        self.closed_by = ""
        self._unread: dict[str, deque[pb.TaskSignal]] = {}  # by name; none is empty
        self._arrivals: dict[tuple[str, str], int] = {}  # of `signals`, by `Tasks.moment`
        self._deleted: dict[tuple[str, str], pb.TaskSignal] = {}  # the latest

    @property
    def unread(self) -> int:
        return sum(map(len, self._unread.values()))

    def find(self, name: str, id: str) -> pb.TaskSignal | None:
        return self.signals.get((name, id)) or self._deleted.get((name, id))

    def oldest(self, wanted: worker_pb2.Receive | worker_pb2.Suspend) -> tuple[int, str]:
        """Return the arrival and the name of the first unread signal that fits, or 0 and ""."""
        first = (self._unread[n][0] for n in wanted.signals or [wanted.signal] if n in self._unread)
        return min(((self._arrivals[s.name, s.signal_id], s.name) for s in first), default=(0, ""))

    def add(self, request: pb.SendSignalRequest, arrival: int) -> None:
        signal = pb.TaskSignal(name=request.name, signal_id=request.signal_id, value=request.value)
        signal.value_bytes = len(request.value)
        signal.send_time.GetCurrentTime()
        self.signals[signal.name, signal.signal_id] = signal
        self._arrivals[signal.name, signal.signal_id] = arrival
        self._unread.setdefault(signal.name, deque()).append(signal)

    def take(self, receive: worker_pb2.Receive) -> None:
        if receive.close_inbox:
            self.closed_by = self.closed_by or receive.name
            for signal in self.signals.values():
                signal.taken_by = signal.taken_by or receive.name
            self._unread.clear()
        elif waiting := self._unread.get(name := self.oldest(receive)[1]):
            waiting.popleft().taken_by = receive.name
            if not waiting:
                del self._unread[name]

    def taken(self, by: str = "") -> list[worker_pb2.Signal]:
        """Return what one receive has taken, or all of them."""
        return [
            worker_pb2.Signal(
                name=s.name, signal_id=s.signal_id, value=s.value, taken_by=s.taken_by
            )
            for s in self.signals.values()
            if s.taken_by and by in ("", s.taken_by)
        ]

    def delete_taken(self, receives: Container[str]) -> None:
        """Keep only the IDs of what these receives have taken."""
        if self.closed_by in receives:
            self.closed_by = ""
        for key in [key for key, signal in self.signals.items() if signal.taken_by in receives]:
            self._deleted[key] = self.signals.pop(key)
            del self._arrivals[key]
        while len(self._deleted) > _RECENT_IDS:
            del self._deleted[next(iter(self._deleted))]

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
