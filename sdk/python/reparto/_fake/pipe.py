"""The pieces of a call that streams. Callers hold `Tasks.lock`."""

from concurrent.futures import Future

_WINDOW = 256 << 10  # as in a worker
_PIECE_BYTES = 64  # what a piece counts beside its data


class Pipe:
    def __init__(self) -> None:
        self.has_begun = False  # so the task gets no further attempt
        self._unread: list[bytes] = []
        self._size = 0
        self._blocked: list[Future[None]] = []

    def add(self, data: bytes) -> Future[None] | None:
        """Return what the handler must wait for, if it is too far ahead of the caller."""
        self.has_begun = True
        self._unread.append(data)
        self._size += len(data) + _PIECE_BYTES
        if self._size <= _WINDOW:
            return None
        self._blocked.append(Future())
        return self._blocked[-1]

    def take(self) -> list[bytes]:
        """Return the unread pieces, and let the handler continue."""
        pieces, self._unread, self._size = self._unread, [], 0
        while self._blocked:
            if (waiter := self._blocked.pop()).set_running_or_notify_cancel():
                waiter.set_result(None)
        return pieces
