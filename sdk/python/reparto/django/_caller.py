"""The calls behind `enqueue` and `get_result`, for callers that block and for those that await."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from datetime import datetime
from typing import NamedTuple, TypeVar

from .._client.graphs import Step
from .._client.info import State, TaskInfo
from .._client.sync import SyncClient
from .._errors import Code, NoVerdict
from .._transport import status as _status
from .._wait_for import wait_for
from ._outbox import Row

T = TypeVar("T")

#: Seconds to wait for the balancer, if the outbox can answer in its place.
_BESIDE_OUTBOX = 1.0


class Stored(NamedTuple):
    id: str
    enqueued_at: datetime | None  # the balancer's, if it was asked for


class Found(NamedTuple):
    info: TaskInfo
    value: bytes | None  # set if the task has succeeded


class Caller:
    """Begins calls on the client's own event loop, so that no thread has to wait for one.

    Pass a future to `outcome_of` or to `asyncio.wrap_future`. `timeout` limits each call; 0: none.
    """

    def __init__(self, client: SyncClient, timeout: float) -> None:
        self._client, self._background = client._client, client._background
        self._timeout = timeout

    def store(self, step: Step[bytes], *, with_time: bool) -> Future[Stored]:
        return self._background.start(lambda: self._store(step, with_time))

    def find(self, id: str, row: Row | None) -> Future[Found | None]:
        """Look for a task. With a row in the outbox, None may also mean that no balancer answers.

        A row says nothing about the outcome: it may have been sent already, or repeat an ID.
        """
        return self._background.start(lambda: self._find(id, row))

    async def _store(self, step: Step[bytes], with_time: bool) -> Stored:
        enqueue = self._client.enqueue(step.function, step.payload, **step.options)
        id = await self._within(self._timeout, enqueue, _status.fate_unknown)
        if with_time:
            with contextlib.suppress(NoVerdict):  # the task is stored all the same
                info = await self._within(self._timeout, self._client.get(id), self._no_connection)
                return Stored(id, info.enqueued_at)
        return Stored(id, None)

    async def _find(self, id: str, row: Row | None) -> Found | None:
        row_suffices = row is not None and not row.conflicts
        timeout = self._timeout
        if row_suffices:
            timeout = min(timeout or _BESIDE_OUTBOX, _BESIDE_OUTBOX)
        try:
            return await self._within(timeout, self._read(id), self._no_connection)
        except NoVerdict as error:
            if error.code is Code.NOT_FOUND or row_suffices:
                return None
            raise

    async def _read(self, id: str) -> Found:
        info = await self._client.get(id, payload=True)
        has_value = info.state is State.SUCCEEDED and info.payload is not None
        return Found(info, await self._client.wait(id) if has_value else None)

    async def _within(
        self, timeout: float, call: Awaitable[T], late: Callable[[NoVerdict], NoVerdict]
    ) -> T:
        try:
            return await wait_for(call, timeout or None)
        except asyncio.TimeoutError:
            silence = NoVerdict(Code.DEADLINE_EXCEEDED, "", f"no answer within {timeout:g} s")
            raise late(silence) from None

    def _no_connection(self, cause: NoVerdict) -> NoVerdict:
        return _status.no_connection(self._client._endpoint.address, cause)
