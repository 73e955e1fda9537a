"""Keeps a task behind the dependencies that the same client is still storing."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from ..v1 import task_pb2 as pb


class Storing:
    """The tasks with IDs of their own that are on their way to the balancer."""

    def __init__(self) -> None:
        self._ended: dict[str, asyncio.Event] = {}

    @contextlib.asynccontextmanager
    async def in_order(self, task: pb.EnqueueTask) -> AsyncIterator[None]:
        """Enter once the earlier calls for the task's dependencies have ended."""
        earlier = [self._ended[id] for id in task.after.task_ids if id in self._ended]
        own, task_id = asyncio.Event(), task.task_id  # keep-first may change it
        first = self._ended.setdefault(task_id, own) is own
        try:
            for ended in earlier:
                await ended.wait()
            yield
        finally:
            own.set()
            if first:
                del self._ended[task_id]
