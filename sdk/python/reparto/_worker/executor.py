"""Runs one task: fetches its payload, calls its handler, and stores its result."""

import asyncio
import contextlib
import contextvars
import functools
import os
import tempfile
import time
from pathlib import Path
from typing import Any, Awaitable, Callable, Mapping

from .. import _unfit
from .._codecs import Content
from .._errors import Code, NoVerdict, Retry
from .._json_string import JsonString
from .._threads import Threads
from .._time import ConnectTimeout
from .._transport.blobs import Blobs
from .._transport.unary import Unary
from ..v1.payload_pb2 import PrepareUploadRequest
from .answers import Answers, too_large
from .context import Context
from .handler import Handler
from .method import Method
from .settings import Settings

#: That of the running handler.
current_executor: contextvars.ContextVar["Executor"] = contextvars.ContextVar("reparto.executor")


class Executor:
    """Owns the threads of plain handlers, and the connection for blobs.

    With `threads`, all plain handlers share these.
    """

    def __init__(
        self,
        settings: Settings,
        handlers: Mapping[str, Handler],
        limits: Answers,
        threads: Threads | None = None,
    ) -> None:
        self._settings = settings
        self._limits = limits
        self._loop = asyncio.get_running_loop()
        #: The attempts whose handlers have returned, and whose results are on their way.
        self.storing: set[Context] = set()
        #: Whether the pool may call a handler itself, instead of `run`.
        self.direct = not (settings.tracing or settings.hooks.middleware or settings.limits)
        # A refused upload would lose a result. The session that delivers it checks the balancer.
        self._unary = Unary(settings.endpoint, ConnectTimeout(60), checks_release=False)
        self._blobs = Blobs(self._unary)
        self._pools = {
            handler.pool_owner: threads or Threads(name, handler.threads or settings.slots)
            for name, handler in handlers.items()
            if not handler.is_async
        }

    def threads_of(self, handler: Handler) -> Threads:
        return self._pools[handler.pool_owner]

    def close(self) -> None:
        for threads in self._pools.values():
            threads.close()
        self._blobs.close()
        self._unary.close()

    async def run(self, handler: Handler, ctx: Context) -> bytes | str:
        """Return the result, or the reference to its upload."""
        ctx._policy, ctx._encode_payload = handler.policy, handler.encode_payload
        ctx._exclusive = handler.exclusive
        with contextlib.ExitStack() as cleanup:
            if self._settings.tracing:
                cleanup.enter_context(self._settings.tracing.process(ctx, self._settings.id))
                if "traceparent" not in ctx._assignment.metadata:
                    ctx._traceparent = self._settings.tracing.traceparent()
            if ctx._assignment.HasField("payload_download"):
                payload = await self._download(handler, ctx)
            else:
                self._check_size(len(ctx._assignment.payload))
                payload = handler.decode(ctx._assignment.payload, ctx._assignment)
            if handler.takes_file:
                cleanup.enter_context(payload)
            if any(input.HasField("result_download") for input in ctx._assignment.inputs):
                directory = tempfile.TemporaryDirectory(prefix=inputs_prefix(os.getpid()))
                await self._download_inputs(ctx, Path(cleanup.enter_context(directory)))
            if ctx._standing:
                await ctx._standing.wait()
            if handler.is_async:  # a plain one may still have to wait for a thread
                ctx._standing = None
            try:
                if self._settings.hooks.middleware:
                    call = self._settings.hooks.wrap(functools.partial(self._call, handler))
                    result = await call(ctx, payload)
                else:
                    result = await self._call(handler, ctx, payload)
            except BaseException as error:
                await ctx._finish(error)
                raise
            await ctx._finish(None)
            if ctx._is_void() and hasattr(result, "read") and hasattr(result, "close"):
                result.close()
            ctx._raise_if_void()
            stored = await self.store(handler.encode_for(ctx._assignment, result), ctx)
        return stored

    async def store(self, result: Content, ctx: Context) -> bytes | str:
        """Upload a result if it is large and may be uploaded. Close it if it is a file."""
        ctx._stores_json_string = type(result) is JsonString
        if ctx._uploaded and ctx._uploaded[0] is result:
            return ctx._uploaded[1]
        if isinstance(result, bytes) and not self.uploads(len(result), ctx):
            return result
        self.storing.add(ctx)
        try:
            ctx._raise_if_void()
            async with self._blobs.source(result) as source:
                if self.uploads(source.size, ctx):
                    request = PrepareUploadRequest(
                        function=ctx.function, task_id=ctx.task_id, result=True
                    )
                    return await self._blobs.upload(source, request)
                if source.size > (most := self._limits.max_result):
                    raise _unfit.sdk_fail(too_large(source.size, most), reason="RESULT_TOO_LARGE")
                return await self._blobs.read(source)
        except NoVerdict as error:
            if error.code == Code.INVALID_ARGUMENT:
                raise _unfit.sdk_fail(error.message, reason="RESULT_TOO_LARGE") from None
            raise _transfer_failed("result", error) from None
        finally:
            self.storing.discard(ctx)
            if not isinstance(result, bytes):
                result.close()

    def store_ahead(self, result: bytes, ctx: Context) -> None:
        """Do the work of `store` for a plain handler, which must know whether its result fits.

        It blocks, and raises the `Fail` or `Retry` with which the attempt would end.
        """
        if self.uploads(len(result), ctx):
            stored = asyncio.run_coroutine_threadsafe(self.store(result, ctx), self._loop).result()
            if isinstance(stored, str):
                ctx._uploaded = result, stored
        elif len(result) > (most := self._limits.max_result):
            raise _unfit.sdk_fail(too_large(len(result), most), reason="RESULT_TOO_LARGE")

    def uploads(self, size: int, ctx: Context) -> bool:
        """Report whether a result of this size goes to the blob store."""
        if 0 < ctx._assignment.upload_result_above_bytes < size:
            return True
        return 0 < self._limits.min_blob <= size and ctx._assignment.upload_result

    def _call(self, handler: Handler, ctx: Context, payload: Any) -> Awaitable[Any]:
        in_thread = functools.partial(self._in_thread, handler, ctx)
        if isinstance(handler, Method):
            return handler.serve(ctx, payload, in_thread)
        if handler.is_async:
            pending: Awaitable[Any] = handler.call(ctx, payload)
            return pending
        return handler.call_plain(ctx, payload, in_thread, self._settings.hooks.wrap_plain)

    def _check_size(self, size: int) -> None:
        if 0 < (most := self._settings.max_payload) < size:
            raise _unfit.sdk_fail(
                f"the payload has {size} bytes, and the worker accepts {most}",
                reason="PAYLOAD_TOO_LARGE_FOR_WORKER",
            )

    async def _in_thread(
        self, handler: Handler, ctx: Context, function: Callable[..., Any], *args: object
    ) -> Any:
        try:
            return await self.threads_of(handler).run(call_in_thread, ctx, function, *args)
        finally:
            ctx._interruptible = True

    async def _download(self, handler: Handler, ctx: Context) -> Any:
        blob, most = ctx._assignment.payload_download, self._settings.max_in_memory
        try:
            if handler.takes_file:
                return await self._blobs.download_file(blob)
            if blob.size_bytes > most:
                message = f"the payload has {blob.size_bytes} bytes; {handler.name} accepts {most}"
                message += ": take it as a file, or raise the worker's max_payload"
                raise _unfit.sdk_fail(message, reason="PAYLOAD_TOO_LARGE_FOR_WORKER")
            return handler.decode(await self._blobs.download_bytes(blob), ctx._assignment)
        except NoVerdict as error:
            raise _transfer_failed("payload", error) from None

    async def _download_inputs(self, ctx: Context, directory: Path) -> None:
        files: dict[int, Path] = {}
        ctx._input_files = files
        for position, input in enumerate(ctx._assignment.inputs):
            if input.HasField("result_download"):
                files[position] = directory / str(position)
                try:
                    await self._blobs.download_to(input.result_download, files[position])
                except NoVerdict as error:
                    raise _transfer_failed(f"input {input.task_id}", error) from None


def inputs_prefix(pid: int) -> str:
    """Return how the temporary directories of a process begin."""
    return f"reparto-inputs-{pid}-"


def call_in_thread(ctx: Context, function: Callable[..., object], *args: object) -> object:
    while ctx._standing and not ctx._standing.sure() and not ctx._reason:
        time.sleep(0.05)
    ctx._standing = None
    # Pool.cancel does these two steps in the opposite order. So either the handler does not begin,
    # or its slot stays occupied until it returns.
    ctx._interruptible = False
    ctx.raise_if_cancelled()
    return function(*args)


def _transfer_failed(what: str, error: NoVerdict) -> Retry:
    """Fail the attempt if the blob is missing. Otherwise give the task back, which is free."""
    reason = "BLOB_MISSING" if error.reason == "BLOB_MISSING" else "CANCELLED"
    return Retry(f"transfer the {what}: {error.message}", reason=reason)
