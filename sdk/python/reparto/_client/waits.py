"""Waits for enqueued tasks, with a limited number of streams however many there are."""

import asyncio
import re

from .._transport import status as _status
from .._transport.unary import Unary
from ..v1 import task_pb2 as pb
from .watches import Watches

_CALLS = 64  # with the watches, fewer than the 100 or 128 streams that proxies allow
_POLL_MS, _BUSY_POLL_MS = 1000, 100
_VALID_ID = re.compile(r"[A-Za-z0-9._:@-]{1,128}")  # another one would fail a whole watch


class Waits:
    """A quick task costs one call of WaitTask. The others share watches."""

    def __init__(self, unary: Unary) -> None:
        self._unary = unary
        self._watches = Watches(unary)
        self._places = asyncio.Semaphore(_CALLS)
        self._asking = 0  # callers that have a place or queue for one

    @property
    def busy(self) -> bool:
        """Whether a further call would have to queue."""
        return self._asking >= _CALLS

    async def run(self, task: pb.EnqueueTask) -> pb.RunTaskResponse:
        """Call RunTask once, in place of Enqueue and the first WaitTask."""
        request = pb.RunTaskRequest(task=task)
        request.wait.FromMilliseconds(_POLL_MS)

        def before_copy() -> None:
            request.task.fresh_id = False

        method, response = "TaskService/RunTask", pb.RunTaskResponse
        self._asking += 1
        try:
            async with self._places:
                return await self._unary.once(method, request, response, before_copy=before_copy)
        finally:
            self._asking -= 1

    async def finished(self, task_id: str) -> pb.Task:
        """Return a task once it has its outcome, or raise NoVerdict."""
        watchable = bool(_VALID_ID.fullmatch(task_id))
        ask = not watchable or not self.busy
        while True:
            if ask and (answer := await self._ask(task_id)).done:
                return answer.task
            ask = True
            if not watchable:
                continue
            task = await self._watches.finished(task_id)
            if task is None:
                watchable = False
            elif task.state and not task.HasField("result_blob"):
                return task

    async def close(self) -> None:
        await self._watches.close(_status.closed())

    async def _ask(self, task_id: str) -> pb.WaitTaskResponse:
        request = pb.WaitTaskRequest(task_id=task_id, blobs=True)
        self._asking += 1
        try:
            async with self._places:
                request.timeout.FromMilliseconds(
                    _BUSY_POLL_MS if self._asking > _CALLS else _POLL_MS
                )
                pause = asyncio.get_running_loop().time() + 0.05
                answer = await self._unary.call(
                    "TaskService/WaitTask", request, pb.WaitTaskResponse, forever=True
                )
                if not answer.done:  # a stopping balancer answers at once
                    await asyncio.sleep(pause - asyncio.get_running_loop().time())
                return answer
        finally:
            self._asking -= 1
