"""The calls of a client that wait for enqueued tasks."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import AsyncGenerator, Iterable
from typing import Any, Generic, TypeVar, overload

from .. import _keywords
from .._function import DECLARED, AsyncHandler, Returns, TaskId, declared_by, result_type
from .._text import quote, shorten
from .._time import Duration, seconds_left
from .._wait_for import wait_for
from .base import _Base
from .transport import Pages, items_of

R = TypeVar("R")


class Outcome(Generic[R]):
    """How the wait for one task has ended.

    Attributes:
        id: The ID of the task.
        error: What `Client.wait` would raise, or None.
    """

    def __init__(self, id: str, result: R, error: BaseException | None) -> None:
        self.id = id
        self.error = error
        self._result = result

    def __repr__(self) -> str:
        return f"<Outcome of task {self.id}: {self.error or 'succeeded'}>"

    def result(self) -> R:
        """Return the result, or raise `error`."""
        if self.error:
            raise self.error
        return self._result


class _Results(_Base):
    @overload
    async def wait(self, id: TaskId[R], *, timeout: Duration | None = None) -> R:
        ...

    @overload
    async def wait(self, id: str, *, timeout: Duration | None = None) -> bytes:
        ...

    @overload
    async def wait(
        self, id: str, *, returns: AsyncHandler[R], timeout: Duration | None = None
    ) -> R:
        ...

    @overload
    async def wait(self, id: str, *, returns: Returns[R], timeout: Duration | None = None) -> R:
        ...

    @_keywords.checked
    async def wait(
        self, id: str, *, returns: Any = DECLARED, timeout: Duration | None = None
    ) -> Any:
        """Wait for an enqueued task and return its result, as the type `returns`.

        It continues while the balancer is unreachable or restarts; only `timeout` limits it. Any
        client may wait for a task, repeatedly, until its retention has passed. Cancelling this
        call does not affect the task.

        Args:
            returns: The type of the result. The ID that a typed function's task gets knows the
                type. For an ID that was stored as text, pass the `Function` or its handler.
            timeout: The longest wait, including the round trip: to poll, use `get`. None: no
                limit.

        Raises:
            TaskFailed: The handler failed, or no attempts are left.
            NoVerdict: With reason TASK_CANCELLED, SUPERSEDED or TASK_NOT_FOUND, for example.
            TimeoutError: The timeout has passed. The task continues.
        """
        limit = None if timeout is None else seconds_left("timeout", timeout)
        kind = result_type(returns, declared_by(id))
        try:
            return await wait_for(self._transport().wait(id, kind), limit)
        except asyncio.TimeoutError:
            raise TimeoutError(f"task {shorten(id, 200)} has no outcome after {limit} s") from None

    @overload
    async def wait_many(
        self, ids: Iterable[TaskId[R]], *, timeout: Duration | None = None
    ) -> list[R]:
        ...

    @overload
    async def wait_many(
        self, ids: Iterable[str], *, timeout: Duration | None = None
    ) -> list[bytes]:
        ...

    @overload
    async def wait_many(
        self, ids: Iterable[str], *, returns: AsyncHandler[R], timeout: Duration | None = None
    ) -> list[R]:
        ...

    @overload
    async def wait_many(
        self, ids: Iterable[str], *, returns: Returns[R], timeout: Duration | None = None
    ) -> list[R]:
        ...

    @_keywords.checked
    async def wait_many(
        self, ids: Iterable[str], *, returns: Any = DECLARED, timeout: Duration | None = None
    ) -> list[Any]:
        """Wait for any number of tasks, and return their results in the order of `ids`.

        The errors are those of `wait`. The first error ends the call, but no task.

        Args:
            returns, timeout: As in `wait`. The timeout is for all tasks together.
        """
        ids = listed(ids)
        outcomes = self.as_completed(ids, returns=returns, timeout=timeout)
        async with contextlib.aclosing(outcomes):
            results = {outcome.id: outcome.result() async for outcome in outcomes}
        return [results[id] for id in ids]

    @overload
    def as_completed(
        self, ids: Iterable[TaskId[R]], *, timeout: Duration | None = None
    ) -> AsyncGenerator[Outcome[R], None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, timeout: Duration | None = None
    ) -> AsyncGenerator[Outcome[bytes], None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, returns: AsyncHandler[R], timeout: Duration | None = None
    ) -> AsyncGenerator[Outcome[R], None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, returns: Returns[R], timeout: Duration | None = None
    ) -> AsyncGenerator[Outcome[R], None]:
        ...

    @_keywords.checked
    def as_completed(
        self, ids: Iterable[str], *, returns: Any = DECLARED, timeout: Duration | None = None
    ) -> AsyncGenerator[Outcome[Any], None]:
        """Yield one `Outcome` for each distinct task, as the tasks finish; see `wait`.

        Args:
            returns, timeout: As in `wait`. The timeout is for all tasks together.

        Raises:
            TimeoutError: Some have no outcome after the timeout. They continue.
        """
        return items_of(self._outcome_pages(ids, returns, timeout))

    async def _outcome_pages(
        self, ids: Iterable[str], returns: Any, timeout: Duration | None
    ) -> Pages[Outcome[Any]]:
        limit = None if timeout is None else seconds_left("timeout", timeout)
        kinds = {id: result_type(returns, declared_by(id)) for id in listed(ids)}
        transport, loop = self._transport(), asyncio.get_running_loop()
        finished: asyncio.Queue[Outcome[Any] | None] = asyncio.Queue()

        async def wait(id: str) -> None:
            try:
                finished.put_nowait(Outcome(id, await transport.wait(id, kinds[id]), None))
            except Exception as error:
                finished.put_nowait(Outcome(id, None, error))

        waits = [loop.create_task(wait(id)) for id in kinds]
        timer = None if limit is None else loop.call_later(limit, finished.put_nowait, None)
        try:
            left = len(waits)
            while left:
                due = [await finished.get()]
                due += [finished.get_nowait() for _ in range(finished.qsize())]
                in_time: list[Any] = list(itertools.takewhile(bool, due))
                yield in_time
                left -= len(in_time)
                if left and len(in_time) < len(due):
                    raise TimeoutError(
                        f"{left} of {len(waits)} tasks have no outcome after {limit} s"
                    )
        finally:
            if timer:
                timer.cancel()
            for task in waits:
                task.cancel()
            await asyncio.gather(*waits, return_exceptions=True)


def listed(ids: Iterable[str]) -> list[str]:
    if isinstance(ids, str):
        raise TypeError(f"invalid ids {quote(ids)}: give a list of IDs")
    return list(ids)
