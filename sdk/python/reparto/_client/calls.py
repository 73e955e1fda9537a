"""The calls of a client that make tasks. `SyncClient` runs them in its background thread."""

from __future__ import annotations

import asyncio
import contextlib
import io
from collections.abc import Iterable, Iterator
from types import FunctionType
from typing import TYPE_CHECKING, Any, TypeVar, overload

from .. import _call_waits, _codecs, _json_string, _keywords
from .._errors import BatchRefused
from .._function import (
    DECLARED,
    AnyFunction,
    Async,
    AsyncWithoutPayload,
    C,
    Function,
    Plain,
    PlainWithoutPayload,
    Returns,
    TaskId,
    result_type,
    target_of,
)
from ..v1 import task_pb2 as pb
from . import graphs as _graphs
from . import mistakes as _mistakes
from . import options as _options
from . import outgoing as _outgoing
from .admin import Admin
from .connection import INLINE
from .graphs import AnyStep, Step
from .limit_calls import _LimitCalls
from .options import EnqueueOptions, SubmitOptions, TaskOptions
from .queries import _Queries
from .results import _Results
from .schedules import Schedules
from .streaming import _Streaming
from .submit import Call

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")


class _Calls(_Results, _Queries, _LimitCalls, _Streaming):
    """All methods of `Client`."""

    @property
    def admin(self) -> Admin:
        """The calls that read queue sizes and workers, and pause functions."""
        return Admin(self._transport)

    @property
    def schedules(self) -> Schedules:
        """The calls for schedules, which enqueue a task at each of their times."""
        return Schedules(self._transport)

    @overload
    async def submit(
        self, function: Async[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> R:
        ...

    @overload
    async def submit(
        self, function: Plain[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> R:
        ...

    @overload
    async def submit(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> R:
        ...

    @overload
    async def submit(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> R:
        ...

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
        returns: Returns[R],
        **options: Unpack[SubmitOptions],
    ) -> R:
        ...

    async def submit(
        self,
        function: AnyFunction,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[SubmitOptions],
    ) -> Any:
        """Run a task and return its result. The task is not stored; see `enqueue` for that.

        Cancelling this call cancels the task.

        Args:
            function: The name that a worker offers, a `Function`, or a handler with `Worker.task`.
            payload: Bytes are sent unchanged, a str as UTF-8, a binary file from its current
                position, a protobuf message in its encoding, and anything else as JSON.
            returns: The type of the result, as in a handler's annotation, or a `Codec`. With
                `BinaryIO`, the result may have any size, and is a file that you must close.
                Default: the type that the function declares, or bytes for a name.
            **options: timeout, idempotent, fail_fast, id, metadata, key, priority, max_attempts,
                attempt_timeout; see `SubmitOptions`.

        Raises:
            TaskFailed: The handler failed, or no attempts are left.
            TaskFateUnknown: The connection broke, and the task is not `idempotent`; or the
                timeout passed without an answer from the balancer.
            NoVerdict: The task was refused or expired, or no balancer could be reached.
            ValueError: The result is not of the type `returns`.
        """
        if type(function) is str:
            content = payload if type(payload) is bytes else _codecs.encode(payload)
            mark = _json_string.entries(payload, content)
            if returns is DECLARED:
                returns = bytes
            elif isinstance(returns, (Function, FunctionType)):
                returns = result_type(returns, bytes)
        else:
            target = target_of(function)
            function, content = target.name, target.encode(payload)
            mark = target.mark(payload, content)
            returns = result_type(returns, target.returns)
            target.complete(options, durable=False)
        if self._middleware:
            self._prepare(function, options)
        if mark:
            options["metadata"] = {**(options.get("metadata") or {}), **mark}
        decode = None if returns is bytes else _codecs.decoder(returns)
        individual = options and not _options.SHARED.issuperset(options)
        special = individual or self._tracing or self._stand_in or decode is io.BytesIO
        if special or not isinstance(content, bytes) or len(content) > INLINE:
            with self._span("submit", function, options), _call_waits.during(function):
                return await self._transport().submit(function, content, returns, options)
        connection = self._connect()
        # The usual case of Connection.submit, without the cost of the others.
        fields, timeout = _options.shared_fields(function, **options)
        call = Call(asyncio.Future(loop=connection.loop), fields, content, timeout)
        connection.submitter.submit(call)
        end_wait = _call_waits.begin(function)
        try:
            result = await call.result
        except asyncio.CancelledError:
            connection.submitter.cancel(call)
            raise
        finally:
            if end_wait:
                end_wait()
        if type(result) is _json_string.JsonString:
            return _codecs.decode_result(returns, result)
        return decode(result) if decode else result

    @overload
    async def enqueue(
        self, function: Async[P, R], payload: P, **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    async def enqueue(
        self, function: Plain[P, R], payload: P, **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    async def enqueue(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    async def enqueue(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> TaskId[R]:
        ...

    @overload
    async def enqueue(
        self, function: str, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> str:
        ...

    async def enqueue(
        self, function: AnyFunction, payload: object = b"", **options: Unpack[EnqueueOptions]
    ) -> str:
        """Store a task, and return its ID once the task is on the balancer's disk.

        From then on the task survives the end of this program and of the balancer. If the
        connection breaks, the client sends it again, and it is stored once. If this call is
        cancelled, the task may still be stored.

        Args:
            function, payload: As in `submit`.
            **options: id, delay, run_at, time_to_live, expire_at, retention, failed_retention,
                backoff, metadata, key, priority, max_attempts, attempt_timeout, on_finish, after,
                manual, unique, unique_until_start; see `EnqueueOptions`.

        Raises:
            TaskFateUnknown: The connection broke and did not return within the connect timeout.
            NoVerdict: The task was refused, or no balancer could be reached.
        """
        transport, target = self._transport(), target_of(function)
        target.complete(options)
        self._prepare(target.name, options)
        with self._span("enqueue", target.name, options):
            task = _options.enqueue_task(target.name, options)
            _mistakes.check_pipe(target, task)
            id = await transport.enqueue(task, target.encode_for(task, payload), bool(options))
        return target.task_id(id)

    async def enqueue_many(self, tasks: Iterable[Step[R]]) -> list[TaskId[R]]:
        """Store any number of tasks, 1,000 in a request, and return their IDs in order::

            ids = await client.enqueue_many(Step(resize, job, key=job.user) for job in jobs)

        Raises:
            BatchRefused: Some were not stored, as `enqueue` would report. The others were.
        """
        steps = [_graphs.single(step) for step in tasks]
        if not (batch := [_graphs.task_of(step) for step in steps]):
            return []
        with self._traced(batch):
            errors = await self._transport().enqueue_each(batch)
        ids = [s._target.task_id(task.task_id) for s, (task, _) in zip(steps, batch, strict=True)]
        if any(errors):
            raise BatchRefused.of([error or id for id, error in zip(ids, errors, strict=True)])
        return ids

    @overload
    async def run(self, function: Async[P, R], payload: P, **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    async def run(self, function: Plain[P, R], payload: P, **options: Unpack[EnqueueOptions]) -> R:
        ...

    @overload
    async def run(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> R:
        ...

    @overload
    async def run(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[EnqueueOptions]
    ) -> R:
        ...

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
        returns: Returns[R],
        **options: Unpack[EnqueueOptions],
    ) -> R:
        ...

    async def run(
        self,
        function: AnyFunction,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """`enqueue` a task and `wait` for its result, with their arguments and errors.

        Unlike `submit`, it survives a restart of the balancer. With the same `id`, another call
        continues to wait for the same task.

        Args:
            returns: As in `submit`.
        """
        _keywords.check(options, EnqueueOptions.__annotations__, ("payload", "returns"))
        target = target_of(function)
        returns = result_type(returns, target.returns)  # an unfit type fails before the task runs
        target.complete(options)
        self._prepare(target.name, options)
        with self._span("enqueue", target.name, options), _call_waits.during(target.name):
            task = _options.enqueue_task(target.name, options)
            _mistakes.check_pipe(target, task)
            return await self._transport().run(task, target.encode_for(task, payload), returns)

    @overload
    async def chain(self, steps: Step[R], /, *, id: str | None = None) -> TaskId[R]:
        ...

    @overload
    async def chain(self, *steps: AnyStep, id: str | None = None) -> TaskId[Any]:
        ...

    @_keywords.checked
    async def chain(self, *steps: AnyStep, id: str | None = None) -> str:
        """Store tasks that run one after another, and return the ID of the last, to `wait` for.

        A step without a payload, or with None, gets the result of the one before as its payload, so
        any worker can run it. A step with a payload gets that result as its only input. If a step
        does not succeed, the later ones are cancelled with DEPENDENCY_FAILED.

        Args:
            steps: Functions, or `Step`s. Only the first may have an `after` of its own. Join them
                with `Step.then` to have each result checked against the next payload's type.
            id: That of the last task; the others are ID.1, ID.2 and so on. With it, repeating the
                call after an error or a crash completes the chain and runs nothing twice.

        Raises:
            NoVerdict: As in `enqueue`, for the first task that is refused. Those before it run.
        """
        return await self._enqueue_graph(_graphs.chain(steps, id), steps[-1])

    @overload
    async def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: Step[R],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    async def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: AsyncWithoutPayload[R, C],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    async def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: PlainWithoutPayload[R, C],
        *,
        id: str | None = None,
    ) -> TaskId[R]:
        ...

    @overload
    async def map_join(
        self,
        each: Plain[P, Any] | Step[Any] | str,
        items: Iterable[P],
        join: str,
        *,
        id: str | None = None,
    ) -> str:
        ...

    @_keywords.checked
    async def map_join(
        self, each: AnyStep, items: Iterable[object], join: AnyStep, *, id: str | None = None
    ) -> str:
        """Store a task for each item, and one that waits for them. Return the ID of that one.

        Args:
            each: The function for the items, or a `Step` with options and without a payload.
            items: Up to 10,000 payloads. Without any, `join` runs at once.
            join: Its handler gets the outcomes in the order of the items, as `Context.inputs`.
                Its `after` may have options, and further IDs, whose outcomes come last.
            id: That of `join`; as in `chain`, which also has the errors.

        Graphs
        ------

        This handler enqueues a task for each page of an upload, and their join::

            import asyncio
            from reparto import Client, Context

            @worker.task("split")
            async def split(ctx: Context, upload: str) -> str:
                pages, book = upload.split(), ctx.child_id("book")
                return await ctx.client.map_join("ocr", pages, "merge", id=book)

            @worker.task("ocr")
            async def ocr(scan: str) -> str:
                return scan.upper()

            @worker.task("merge")
            async def merge(ctx: Context) -> str:
                return " ".join(ctx.results(str))

            async def main() -> None:
                async with worker, Client("localhost:9090") as client:
                    book = await client.run("split", "one two", returns=str)
                    assert await client.wait(book, returns=str) == "ONE TWO"

            asyncio.run(main())
        """
        return await self._enqueue_graph(_graphs.map_join(each, items, join, id), join)

    async def _enqueue_graph(self, graph: _graphs.Graph, last: AnyStep) -> str:
        with self._traced(graph):
            return _graphs.step_of(last)._target.task_id(
                await self._transport().enqueue_graph(graph)
            )

    @contextlib.contextmanager
    def _traced(self, graph: _graphs.Graph) -> Iterator[None]:
        for task, _ in graph if self._middleware else ():
            changed = _outgoing.apply(
                self._middleware, task.function, task.key, task.priority, task.metadata
            )
            for name in changed:
                task.ClearField(name)
            task.MergeFrom(pb.EnqueueTask(**_options.common(changed)))
        traced: TaskOptions = {}
        with self._span("enqueue", graph[-1][0].function, traced):
            for task, _ in graph:
                task.metadata.update({**(traced.get("metadata") or {}), **task.metadata})
            yield
