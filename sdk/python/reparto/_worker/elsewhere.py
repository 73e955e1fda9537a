"""Cancels assignments that came in another session; see CancelTask.elsewhere in worker.proto."""

from collections.abc import Callable

from ..v1 import worker_pb2 as pb
from . import answers as _answers
from .failure import cancellation
from .pool import Pool


class Elsewhere:
    """The cancels of one session that wait for handlers in any pool of the worker."""

    def __init__(self, worker_id: str, send: Callable[[bytes], None]) -> None:
        self._worker_id = worker_id
        self._send = send
        self._open: list[tuple[Pool, pb.CancelTask]] = []

    def cancel(self, cancel: pb.CancelTask) -> None:
        for pool in Pool.serving.copy():
            if pool.runs(self._worker_id, cancel.token):
                pool.cancel_soon(cancel.token, cancel.reason or "CANCELLED")
                self._open.append((pool, cancel))
                return
        self._answer(cancel)

    def tick(self) -> None:
        """Answer for the handlers that have returned."""
        before, self._open = self._open, []
        for pool, cancel in before:
            if pool.runs(self._worker_id, cancel.token):
                self._open.append((pool, cancel))
            else:
                self._answer(cancel)

    def _answer(self, cancel: pb.CancelTask) -> None:
        task = pb.TaskResult(task_id=cancel.task_id, token=cancel.token)
        self._send(_answers.encode(task, cancellation("CANCELLED")))
