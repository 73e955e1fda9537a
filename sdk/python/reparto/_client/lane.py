"""Lets threads that enqueue at the same time share requests, without an event loop.

The first thread of a batch waits for an earlier request, and then sends the tasks of all that have
joined meanwhile. Ctrl-C, or a timeout that raises in a thread, can strike between any two lines. So
no thread owns what a later batch needs, and each wait for another thread has a limit.
"""

import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from .._transport.channels import patiences
from ..v1 import task_pb2 as pb
from .enqueue import FirstTry

_REQUESTS = 2  # at a time, while they are answered promptly
_TURN_WAIT = 0.1  # seconds; then a batch is sent although the earlier request has no answer
# With so many tasks in the latest requests, the interpreter is the limit, and fewer requests are
# faster. A batch then waits for the last one too, but only briefly, since the balancer may be far.
_BUSY_TASKS, _BUSY_WAIT = 8, 0.01
_BATCH_TASKS = 1000
_BATCH_BYTES = 1 << 20

#: Makes a request. It returns a try for each task, or no tries if no task can have been stored.
Send = Callable[[pb.EnqueueRequest], list[FirstTry | None]]


@dataclass(slots=True, eq=False)
class _Call:
    task: pb.EnqueueTask
    first: FirstTry | None = None  # None: the task is surely not stored
    left: bool = False  # its caller no longer waits, so it must not be sent


class _Batch:
    def __init__(self) -> None:
        self.calls: list[_Call] = []
        self.count = 0  # of the calls, also after they are sent
        self.room = _BATCH_BYTES  # negative once it takes no more calls
        self.sender = threading.get_ident()
        # Not an Event, whose methods block for ever after an interruption in the wrong place.
        self._ended = threading.Lock()
        self._ended.acquire()

    def takes(self, size: int) -> bool:
        # A signal's handler may enqueue while its thread is the sender.
        is_own = self.sender == threading.get_ident()
        return size <= self.room and self.count < _BATCH_TASKS and not is_own

    def wait(self, seconds: float) -> None:
        if self._ended.acquire(timeout=seconds):
            self._ended.release()

    def end(self) -> None:
        self.room = -1
        self._ended.release()


class Lane:
    """Joins tasks that may wait for one another. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # guards the batches; never held during a wait
        self._latest: deque[_Batch] = deque(maxlen=_REQUESTS)

    def enqueue(self, task: pb.EnqueueTask, send: Send) -> FirstTry | None:
        """Make one try. Return None if the task is surely not stored."""
        call, size = _Call(task), task.ByteSize()
        own = None
        try:
            with self._lock:
                if not self._latest or not self._latest[-1].takes(size):
                    earlier = list(self._latest)
                    own = _Batch()
                    self._latest.append(own)
                batch = own or self._latest[-1]
                batch.calls.append(call)
                batch.count += 1
                batch.room -= size
            if own:
                _await_turn(earlier)
                self._send(own, send)
            else:
                batch.wait(_TURN_WAIT + next(patiences(_BATCH_BYTES)))
                batch.room = -1  # its sender may be gone
        finally:
            call.left = True
            if own:
                own.end()
        with self._lock:  # a sender that has missed `left` has set this by now
            return call.first

    def _send(self, batch: _Batch, send: Send) -> None:
        unanswered = FirstTry(time.monotonic(), None)
        with self._lock:
            batch.room = -1
            calls = [call for call in batch.calls if not call.left]
            batch.calls.clear()
            request = pb.EnqueueRequest(tasks=[call.task for call in calls])
            for call in calls:
                call.first = unanswered  # it stays so if this thread is interrupted
        tries = send(request)
        for i, call in enumerate(calls):
            call.first = tries[i] if tries else None


def _await_turn(earlier: list[_Batch]) -> None:
    if len(earlier) == _REQUESTS:
        earlier[0].wait(_TURN_WAIT)
    if sum(batch.count for batch in earlier) >= _BUSY_TASKS:
        earlier[-1].wait(_BUSY_WAIT)
