"""The calls of a client, which the asynchronous and the blocking one share."""

from __future__ import annotations

import asyncio
import io
import weakref
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from threading import get_ident
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import _codecs, _graphs, _keywords, _options, _status
from ._codecs import Codec
from ._connection import INLINE, Connection
from ._endpoint import Endpoint, refuse_fork
from ._graphs import Step
from ._info import TaskInfo, info_of
from ._options import ClientOptions, EnqueueOptions, SubmitOptions, TaskOptions
from ._submit import Call
from ._text import shorten
from ._time import ConnectTimeout, Duration, seconds
from ._tracing import Tracing
from .v1 import task_pb2 as pb

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")


class _Calls:
    """The methods of `Client`. `SyncClient` runs them in its background thread."""

    def __init__(self, address: str = "localhost:9090", **options: Unpack[ClientOptions]) -> None:
        _keywords.check(options, ClientOptions.__annotations__, ("address",))
        self._endpoint = Endpoint(
            address,
            tls=options.get("tls", False),
            token=options.get("token"),
            token_file=options.get("token_file"),
            insecure=options.get("insecure", False),
        )
        self._connect_timeout = seconds("connect_timeout", options.get("connect_timeout") or 0)
        provider = options.get("tracer_provider")
        self._tracing = Tracing(provider, "reparto/client") if provider else None
        self._connection: Connection | None = None
        self._closed = False

    @overload
    async def submit(
        self, function: str, payload: object = b"", **options: Unpack[SubmitOptions]
    ) -> bytes:
        ...

    @overload
    async def submit(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: type[T] | Codec[T],
        **options: Unpack[SubmitOptions],
    ) -> T:
        ...

    async def submit(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Any = bytes,
        **options: Unpack[SubmitOptions],
    ) -> Any:
        """Run a task and return its result. The task is not stored; see `enqueue` for that.

        Cancelling this call cancels the task.

        Args:
            function: The name that a worker offers.
            payload: Bytes are sent unchanged, a str as UTF-8, a binary file from its current
                position, a protobuf message in its encoding, and anything else as JSON.
            returns: The type of the result, as in a handler's annotation, or a `Codec`. With
                `BinaryIO`, the result may have any size, and is a file that you must close.
            **options: timeout, idempotent, fail_fast, id, metadata, key, priority, max_attempts,
                attempt_timeout; see `SubmitOptions`.

        Raises:
            TaskFailed: The handler failed, or no attempts are left.
            TaskFateUnknown: The connection broke, and the task is not `idempotent`; or the
                timeout passed without an answer from the balancer.
            NoVerdict: The task was refused or expired, or no balancer could be reached.
            ValueError: The result is not of the type `returns`.
        """
        connection = self._connect()
        content = payload if type(payload) is bytes else _codecs.encode(payload)
        decode = None if returns is bytes else _codecs.decoder(returns)
        individual = options and not _options.SHARED.issuperset(options)
        special = individual or self._tracing or decode is io.BytesIO
        if special or not isinstance(content, bytes) or len(content) > INLINE:
            with self._span("submit", function, options):
                return await connection.submit(function, content, returns, options)
        # The usual case of Connection.submit, without the cost of the others.
        fields, timeout = _options.shared_fields(function, **options)
        call = Call(asyncio.Future(loop=connection.loop), fields, content, timeout)
        connection.submitter.submit(call)
        try:
            return decode(await call.result) if decode else await call.result
        except asyncio.CancelledError:
            connection.submitter.cancel(call)
            raise

    async def enqueue(
        self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> str:
        """Store a task, and return its ID once the task is on the balancer's disk.

        From then on the task survives the end of this program and of the balancer. If the
        connection breaks, the client sends it again, and it is stored once. If this call is
        cancelled, the task may still be stored.

        Args:
            function, payload: As in `submit`.
            **options: id, delay, run_at, time_to_live, retention, failed_retention, backoff,
                metadata, key, priority, max_attempts, attempt_timeout, on_finish, after; see
                `EnqueueOptions`.

        Raises:
            TaskFateUnknown: The connection broke and did not return within the connect timeout.
            NoVerdict: The task was refused, or no balancer could be reached.
        """
        connection = self._connect()
        with self._span("enqueue", function, options):
            task = _options.enqueue_task(function, options)
            return await connection.enqueue(task, _codecs.encode(payload), bool(options))

    @_keywords.checked
    async def chain(self, *steps: Step | str, id: str | None = None) -> str:
        """Store tasks that run one after another, and return the ID of the last, to `wait` for.

        A step without a payload gets the result of the one before as its payload, so any worker
        can run it. A step with a payload gets that result as its only input. If a step does not
        succeed, the later ones are cancelled with DEPENDENCY_FAILED.

        Args:
            steps: Names of functions, or `Step`s. Only the first may have an `after` of its own.
            id: That of the last task; the others are ID.1, ID.2 and so on. With it, repeating the
                call after an error or a crash completes the chain and runs nothing twice.

        Raises:
            NoVerdict: As in `enqueue`, for the first task that is refused. Those before it run.
        """
        return await self._enqueue_graph(_graphs.chain(steps, id))

    @_keywords.checked
    async def map_join(
        self, each: Step | str, items: Iterable[object], join: Step | str, *, id: str | None = None
    ) -> str:
        """Store a task for each item, and one that waits for them. Return the ID of that one.

        Args:
            each: The function for the items, or a `Step` with options and without a payload.
            items: Up to 10,000 payloads. Without any, `join` runs at once.
            join: Its handler gets the outcomes in the order of the items, as `Context.inputs`.
                Its `after` may have options, and further IDs, whose outcomes come last.
            id: That of `join`; as in `chain`, which also has the errors.
        """
        return await self._enqueue_graph(_graphs.map_join(each, items, join, id))

    @overload
    async def wait(self, id: str, *, timeout: Duration | None = None) -> bytes:
        ...

    @overload
    async def wait(
        self, id: str, *, returns: type[T] | Codec[T], timeout: Duration | None = None
    ) -> T:
        ...

    @_keywords.checked
    async def wait(self, id: str, *, returns: Any = bytes, timeout: Duration | None = None) -> Any:
        """Wait for an enqueued task and return its result, as the type `returns`.

        It continues while the balancer is unreachable or restarts; only `timeout` limits it. Any
        client may wait for a task, repeatedly, until its retention has passed. Cancelling this
        call does not affect the task. The timeout includes the round trip: to poll, use `get`.

        Raises:
            TaskFailed: The handler failed, or no attempts are left.
            NoVerdict: With reason TASK_CANCELLED, SUPERSEDED or TASK_NOT_FOUND, for example.
            TimeoutError: The timeout has passed. The task continues.
        """
        limit = None if timeout is None else seconds("timeout", timeout)
        try:
            return await asyncio.wait_for(self._connect().wait(id, returns), limit)
        except asyncio.TimeoutError:
            raise TimeoutError(f"task {shorten(id, 200)} has no outcome after {limit} s") from None

    @overload
    async def run(
        self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> bytes:
        ...

    @overload
    async def run(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: type[T] | Codec[T],
        **options: Unpack[EnqueueOptions],
    ) -> T:
        ...

    async def run(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Any = bytes,
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """`enqueue` a task and `wait` for its result, with their arguments and errors.

        Unlike `submit`, it survives a restart of the balancer. With the same `id`, another call
        continues to wait for the same task.
        """
        _keywords.check(options, EnqueueOptions.__annotations__, ("payload", "returns"))
        _codecs.decoder(returns)  # reject an unfit type before the task is stored
        return await self.wait(await self.enqueue(function, payload, **options), returns=returns)

    @_keywords.checked
    async def get(self, id: str) -> TaskInfo:
        """Return the state of an enqueued task, or raise `NoVerdict` (TASK_NOT_FOUND)."""
        call, request = self._connect().unary.call, pb.GetTaskRequest(task_id=id, blobs=True)
        return info_of((await call("TaskService/GetTask", request, pb.GetTaskResponse)).task)

    @_keywords.checked
    async def cancel(self, id: str) -> TaskInfo:
        """Cancel an enqueued task, unless it has finished, and return its state as `get` does."""
        call, request = self._connect().unary.call, pb.CancelTaskRequest(task_id=id)
        return info_of((await call("TaskService/CancelTask", request, pb.CancelTaskResponse)).task)

    @_keywords.checked
    async def retry(self, id: str) -> TaskInfo:
        """Queue a failed, cancelled or expired task again, and return its state as `get` does.

        Raises:
            NoVerdict: With reason TASK_NOT_FINISHED if the task is in another state. That may
                also mean that the call succeeded, but its first answer was lost.
        """
        call, request = self._connect().unary.call, pb.RetryTaskRequest(task_id=id)
        return info_of((await call("TaskService/RetryTask", request, pb.RetryTaskResponse)).task)

    @_keywords.checked
    async def delete(self, id: str) -> None:
        """Delete a finished task before its retention has passed. Its ID is then free.

        Raises:
            NoVerdict: With reason TASK_NOT_FINISHED if the task has no outcome. TASK_NOT_FOUND
                may also mean that the call succeeded, but its first answer was lost.
        """
        call, request = self._connect().unary.call, pb.DeleteTaskRequest(task_id=id)
        await call("TaskService/DeleteTask", request, pb.DeleteTaskResponse)

    async def close(self) -> None:
        """Disconnect, which cancels submitted tasks but not enqueued ones.

        Pending and later calls raise `NoVerdict` (CLIENT_CLOSED). Closing again does nothing.
        """
        if self._connection and self._connection.loop.is_closed():
            self._connection.abandon()
            self._connection = None
        connection = self._connection and self._connect()
        self._connection, self._closed = None, True
        if connection:
            await connection.close()

    async def _enqueue_graph(self, graph: _graphs.Graph) -> str:
        connection, last = self._connect(), graph[-1][0]
        traced: TaskOptions = {}
        with self._span("enqueue", last.function, traced):
            for task, _ in graph:
                task.metadata.update({**(traced.get("metadata") or {}), **task.metadata})
            return await connection.enqueue_graph(graph)

    def _connect(self) -> Connection:
        refuse_fork()
        connection = self._connection
        # Cheaper than asyncio.get_running_loop, which makes a system call before Python 3.12.
        if connection and connection.thread == get_ident() and connection.loop.is_running():
            return connection
        if self._closed:
            raise _status.closed()
        if connection:
            raise RuntimeError(
                "this client belongs to another event loop: "
                "make one for each loop, or share a Client.sync() between threads"
            )
        self._connection = Connection(self._endpoint, ConnectTimeout(self._connect_timeout))
        weakref.finalize(self, self._connection.abandon).atexit = False
        return self._connection

    def _span(self, verb: str, function: str, options: TaskOptions) -> AbstractContextManager[None]:
        return self._tracing.send(verb, function, options) if self._tracing else nullcontext()
