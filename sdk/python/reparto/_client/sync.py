"""The blocking client."""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import TYPE_CHECKING, Any, TypeVar, overload

from .. import _keywords
from .._function import (
    DECLARED,
    Async,
    AsyncHandler,
    AsyncWithoutPayload,
    C,
    Plain,
    PlainWithoutPayload,
    Returns,
    TaskId,
)
from .._time import Duration
from .calls import _Calls
from .environment import DEFAULT_ADDRESS
from .graphs import AnyStep, Step
from .options import ClientOptions, EnqueueOptions, SubmitOptions
from .results import Outcome, listed
from .stream import SyncStream
from .sync_admin import SyncAdmin
from .sync_queries import _SyncQueries
from .sync_schedules import SyncSchedules

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")


class SyncClient(_SyncQueries):
    """A `Client` whose methods block. Any number of threads may share it.

    Its first call starts an event loop in a background thread. So it may be made before a fork,
    as long as only the children use it. Ctrl-C cancels a call. End it with `with` or `close`.
    """

    def __init__(self, address: str = DEFAULT_ADDRESS, **options: Unpack[ClientOptions]) -> None:
        super().__init__(_Calls(address, **options))

    @property
    def admin(self) -> SyncAdmin:
        """The calls for queue sizes, workers and pauses; see `Client.admin`."""
        return SyncAdmin(self._client.admin, self._background)

    @property
    def schedules(self) -> SyncSchedules:
        """The calls for schedules; see `Client.schedules`."""
        return SyncSchedules(self._client.schedules, self._background)

    @overload
    def submit(self, function: Async[P, R], payload: P, **options: Unpack[SubmitOptions]) -> R:
        ...

    @overload
    def submit(self, function: Plain[P, R], payload: P, **options: Unpack[SubmitOptions]) -> R:
        ...

    @overload
    def submit(self, function: AsyncWithoutPayload[R, C], **options: Unpack[SubmitOptions]) -> R:
        ...

    @overload
    def submit(self, function: PlainWithoutPayload[R, C], **options: Unpack[SubmitOptions]) -> R:
        ...

    @overload
    def submit(
        self, function: str, payload: object = b"", **options: Unpack[SubmitOptions]
    ) -> bytes:
        ...

    @overload
    def submit(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Returns[R],
        **options: Unpack[SubmitOptions],
    ) -> R:
        ...

    def submit(
        self,
        function: Any,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[SubmitOptions],
    ) -> Any:
        """Run a task and return its result; see `Client.submit`."""
        submit = self._client.submit
        return self._block(lambda: submit(function, payload, returns=returns, **options))

    @overload
    def stream(
        self, function: Async[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> SyncStream[R]:
        ...

    @overload
    def stream(
        self, function: Plain[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> SyncStream[R]:
        ...

    @overload
    def stream(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> SyncStream[R]:
        ...

    @overload
    def stream(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> SyncStream[R]:
        ...

    @overload
    def stream(
        self, function: str, payload: object = b"", **options: Unpack[SubmitOptions]
    ) -> SyncStream[bytes]:
        ...

    @overload
    def stream(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Returns[R],
        **options: Unpack[SubmitOptions],
    ) -> SyncStream[R]:
        ...

    def stream(
        self,
        function: Any,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[SubmitOptions],
    ) -> SyncStream[Any]:
        """Run a task, and yield what its handler emits; see `Client.stream`."""
        stream = self._client.stream(function, payload, returns=returns, **options)
        return SyncStream(stream, self._background.block)

    @overload
    def enqueue(
        self, function: Async[P, R], payload: P, **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    def enqueue(
        self, function: Plain[P, R], payload: P, **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    def enqueue(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    def enqueue(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    def enqueue(
        self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> str:
        ...

    def enqueue(
        self, function: Any, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> Any:
        """Store a task and return its ID; see `Client.enqueue`."""
        return self._direct.enqueue(function, payload, options)

    def enqueue_many(self, tasks: Iterable[Step[R]]) -> list[TaskId[R]]:
        """Store any number of tasks and return their IDs; see `Client.enqueue_many`."""
        steps = list(tasks)  # a generator may block, or belong to this thread
        return self._block(lambda: self._client.enqueue_many(steps))

    @overload
    def run(self, function: Async[P, R], payload: P, **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    def run(self, function: Plain[P, R], payload: P, **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    def run(self, function: AsyncWithoutPayload[R, C], **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    def run(self, function: PlainWithoutPayload[R, C], **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    def run(self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]) -> bytes:
        ...

    @overload
    def run(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Returns[R],
        **options: Unpack[EnqueueOptions],
    ) -> R:
        ...

    def run(
        self,
        function: Any,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """Store a task and return its result; see `Client.run`."""
        return self._block(lambda: self._client.run(function, payload, returns=returns, **options))

    @overload
    def chain(self, steps: Step[R], /, *, id: str | None = None) -> TaskId[R]:
        ...

    @overload
    def chain(self, *steps: AnyStep, id: str | None = None) -> TaskId[Any]:
        ...

    @_keywords.checked
    def chain(self, *steps: AnyStep, id: str | None = None) -> str:
        """Store tasks that run one after another; see `Client.chain`."""
        return self._block(lambda: self._client.chain(*steps, id=id))

    @overload
    def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: Step[R],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: AsyncWithoutPayload[R, C],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: PlainWithoutPayload[R, C],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: str,
        *,
        id: str | None = None,
    ) -> str:
        ...

    @_keywords.checked
    def map_join(
        self, each: Any, items: Iterable[object], join: Any, *, id: str | None = None
    ) -> Any:
        """Store a task for each item, and one that waits for them; see `Client.map_join`."""
        return self._block(lambda: self._client.map_join(each, items, join, id=id))

    @overload
    def wait(self, id: TaskId[R], *, timeout: Duration | None = None) -> R:
        ...

    @overload
    def wait(self, id: str, *, timeout: Duration | None = None) -> bytes:
        ...

    @overload
    def wait(self, id: str, *, returns: AsyncHandler[R], timeout: Duration | None = None) -> R:
        ...

    @overload
    def wait(self, id: str, *, returns: Returns[R], timeout: Duration | None = None) -> R:
        ...

    @_keywords.checked
    def wait(self, id: str, *, returns: Any = DECLARED, timeout: Duration | None = None) -> Any:
        """Wait for an enqueued task and return its result; see `Client.wait`."""
        return self._block(lambda: self._client.wait(id, returns=returns, timeout=timeout))

    @overload
    def wait_many(self, ids: Iterable[TaskId[R]], *, timeout: Duration | None = None) -> list[R]:
        ...

    @overload
    def wait_many(self, ids: Iterable[str], *, timeout: Duration | None = None) -> list[bytes]:
        ...

    @overload
    def wait_many(
        self, ids: Iterable[str], *, returns: AsyncHandler[R], timeout: Duration | None = None
    ) -> list[R]:
        ...

    @overload
    def wait_many(
        self, ids: Iterable[str], *, returns: Returns[R], timeout: Duration | None = None
    ) -> list[R]:
        ...

    @_keywords.checked
    def wait_many(
        self, ids: Iterable[str], *, returns: Any = DECLARED, timeout: Duration | None = None
    ) -> list[Any]:
        """Wait for tasks and return their results in order; see `Client.wait_many`."""
        ids = listed(ids)
        return self._block(lambda: self._client.wait_many(ids, returns=returns, timeout=timeout))

    @overload
    def as_completed(
        self, ids: Iterable[TaskId[R]], *, timeout: Duration | None = None
    ) -> Generator[Outcome[R], None, None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, timeout: Duration | None = None
    ) -> Generator[Outcome[bytes], None, None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, returns: AsyncHandler[R], timeout: Duration | None = None
    ) -> Generator[Outcome[R], None, None]:
        ...

    @overload
    def as_completed(
        self, ids: Iterable[str], *, returns: Returns[R], timeout: Duration | None = None
    ) -> Generator[Outcome[R], None, None]:
        ...

    @_keywords.checked
    def as_completed(
        self, ids: Iterable[str], *, returns: Any = DECLARED, timeout: Duration | None = None
    ) -> Generator[Outcome[Any], None, None]:
        """Yield an `Outcome` for each task as it finishes; see `Client.as_completed`."""
        outcomes = self._client._outcome_pages(listed(ids), returns, timeout)
        return self._background.iterate(outcomes)

    def close(self) -> None:
        """Disconnect and end the background thread; see `Client.close`."""
        self._background.close()

    def __enter__(self) -> SyncClient:
        self._background.reopen()
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
