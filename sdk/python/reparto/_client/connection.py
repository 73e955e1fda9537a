"""The parts of a client that belong to its event loop, and its calls with large content."""

import asyncio
import math
import os
import threading
import time
from typing import Any, TypeVar

from google.protobuf.message import Message

from .. import _codecs
from .._errors import NoVerdict
from .._json_string import of_result
from .._switches import is_on
from .._threads import post
from .._time import ConnectTimeout, backoff, milliseconds
from .._transport import aio as _aio
from .._transport import following as _following
from .._transport import status as _status
from .._transport import store_refusals as _store_refusals
from .._transport.blobs import IN_MEMORY, RENEWALS, Blobs
from .._transport.channels import AioChannels
from .._transport.endpoint import Endpoint
from .._transport.store_errors import is_expired
from .._transport.unary import Unary, is_temporary
from ..v1 import payload_pb2
from ..v1 import task_pb2 as pb
from . import options as _options
from .enqueue import Enqueuer
from .graphs import Graph
from .info import failure_in, result_of
from .plain_calls import PlainCalls
from .storing import Storing
from .stream_calls import StreamCalls
from .stream_reading import Deliver
from .submit import EXPIRY_GRACE, Call, Submitter
from .transport import Pages
from .waits import Waits

M = TypeVar("M", bound=Message)

#: The most bytes that go into a message if there is a blob store: the balancer's default limit.
INLINE = 3 << 20
_INLINE_FILE = 256 << 10
_JOIN_SECONDS = 120  # for the blob store to join the parts of an upload
_SECOND_TRY = _store_refusals.REASON, "TOKEN_EXPIRED"


class Connection:
    """Connects when it is first needed."""

    def __init__(self, endpoint: Endpoint, connect_timeout: ConnectTimeout) -> None:
        self.loop = asyncio.get_running_loop()
        self.thread = threading.get_ident()
        self.unary = Unary(endpoint, connect_timeout)
        self.submitter = Submitter(self.unary.channels, connect_timeout)
        self._waits = Waits(self.unary)
        self.enqueuer = Enqueuer(self.unary)
        self._storing = Storing()
        # A stream's checks of health and release must use the connection that the stream will use.
        self._aio_unary = Unary(endpoint, connect_timeout, channels=AioChannels)
        self._aio_streams = StreamCalls(self._aio_unary)
        self._threaded_streams = StreamCalls(self.unary)
        self._blobs = Blobs(self.unary)
        self.plain_calls = PlainCalls(endpoint)
        self._pid = os.getpid()

    async def close(self) -> None:
        self.unary.close()
        self._aio_unary.close()
        self._blobs.close()
        await asyncio.gather(
            self.submitter.close(),
            self.enqueuer.close(),
            self._waits.close(),
            self.plain_calls.close(),
        )

    def abandon(self) -> None:
        """End the threads of a client that has no calls. Any thread may call it."""
        if os.getpid() != self._pid:  # gRPC could hang after a fork
            return
        self._blobs.close()
        if self.loop.is_closed():
            self.unary.close()
            self._aio_unary.close()
            self.submitter.abandon()
        else:
            post(self.loop, self.submitter.abandon)

    async def submit(
        self, function: str, payload: _codecs.Content, returns: Any, options: _options.SubmitOptions
    ) -> Any:
        task = _options.stream_task(function, options)
        idempotent = is_on("idempotent", options.get("idempotent"))
        wants_file = _codecs.is_file(returns)
        if wants_file or not isinstance(payload, bytes) or len(payload) > INLINE:
            request = _options.submit_request(task)
            await self._attach(request, payload)
            if wants_file or request.payload_ref:
                return await self._submit_alone(request, idempotent, returns)
            payload = request.payload
        call = Call(asyncio.Future(), task.SerializeToString(), payload, task.timeout_ms / 1000)
        call.task_id, call.idempotent = task.task_id, idempotent
        self.submitter.submit(call)
        try:
            return _codecs.decode_result(returns, await call.result)
        except asyncio.CancelledError:
            self.submitter.cancel(call)
            raise

    async def stream_call(
        self, function: str, payload: bytes, options: _options.SubmitOptions, deliver: Deliver
    ) -> bytes:
        request = _options.submit_request(_options.stream_task(function, options))
        request.payload, request.task_id, request.download_result = payload, "", False
        idempotent = is_on("idempotent", options.get("idempotent"))
        calls = self._aio_streams if _aio.claim() else self._threaded_streams
        return await calls.call(request, idempotent, deliver)

    async def enqueue(
        self, task: pb.EnqueueTask, payload: _codecs.Content, has_options: bool
    ) -> str:
        if has_options:
            async with self._storing.in_order(task):
                await self._attach(task, payload)
                await self.enqueuer.enqueue(task)
        else:
            await self._attach(task, payload)
            await self.enqueuer.enqueue(task)
        return task.task_id

    async def enqueue_graph(self, graph: Graph) -> str:
        """Store the tasks in order, and return the ID of the last."""
        for task, payload in graph:
            await self._attach(task, payload)
        await self.enqueuer.enqueue_in_order([task for task, _ in graph])
        return graph[-1][0].task_id

    async def enqueue_each(self, tasks: Graph) -> list[NoVerdict | None]:
        failed_uploads: dict[int, NoVerdict] = {}
        for number, (task, payload) in enumerate(tasks):
            try:
                await self._attach(task, payload)
            except NoVerdict as error:
                failed_uploads[number] = _status.for_task(error, task.task_id)
        ready = [task for number, (task, _) in enumerate(tasks) if number not in failed_uploads]
        refusals = iter(await self.enqueuer.enqueue_each(ready))
        return [failed_uploads.get(number) or next(refusals) for number in range(len(tasks))]

    async def run(self, task: pb.EnqueueTask, payload: _codecs.Content, returns: Any) -> Any:
        async with self._storing.in_order(task):
            await self._attach(task, payload)
            answer = await self._start(task)
        if answer.done and not answer.task.HasField("result_blob"):
            return result_of(answer.task, returns)
        return await self.wait(task.task_id, returns)

    async def _start(self, task: pb.EnqueueTask) -> pb.RunTaskResponse:
        """Store a task with RunTask. Many callers at once, and a second try, use Enqueue."""
        doubtful = False
        if not self._waits.busy:
            try:
                return await self._waits.run(task)
            except NoVerdict as error:
                if error.reason == "KEY_IN_USE":
                    task.task_id = error.metadata["first_task_id"]
                    return pb.RunTaskResponse()
                if not (is_temporary(error) or error.reason in _SECOND_TRY):
                    raise _status.for_task(error, task.task_id) from None
                self.unary.connect_timeout.note(error.reason)
                task.fresh_id, doubtful = False, _status.may_have_arrived(error)
        await self.enqueuer.enqueue(task, doubtful, awaited=True)
        return pb.RunTaskResponse()

    async def call(self, method: str, request: Message, response: type[M]) -> M:
        return await self.unary.call(method, request, response)

    def stream(self, method: str, request: Message, response: type[M]) -> Pages[M]:
        return _following.responses(self.unary, method, request, response)

    async def _attach(
        self, task: pb.SubmitRequest | pb.EnqueueTask, payload: _codecs.Content
    ) -> None:
        """Put a payload into the task, or upload it and put the reference there."""
        if isinstance(payload, bytes) and len(payload) <= INLINE:
            task.payload = payload
            return
        request = payload_pb2.PrepareUploadRequest(function=task.function, task_id=task.task_id)
        async with self._blobs.source(payload) as source:
            try:
                if source.size >= _INLINE_FILE:
                    task.payload_ref = await self._blobs.upload(source, request)
                    return
            except NoVerdict as error:
                if error.reason != "NO_BLOBS" or source.size > IN_MEMORY:
                    raise
            task.payload = await self._blobs.read(source)

    async def _submit_alone(self, task: pb.SubmitRequest, idempotent: bool, returns: Any) -> Any:
        """Submit with a unary call, since SubmitStream has no references to blobs."""
        try:
            outcome = await self._repeat_submit(task, idempotent)
        except NoVerdict as error:
            raise _status.for_task(error, task.task_id) from None
        if outcome.HasField("failure"):
            raise failure_in(outcome)
        is_json = outcome.result_json_string
        if outcome.HasField("result_download"):
            return await self._download(outcome.result_download, returns, is_json)
        return _codecs.decode_result(returns, of_result(outcome.result, is_json))

    async def _repeat_submit(self, task: pb.SubmitRequest, idempotent: bool) -> pb.SubmitResponse:
        """Call Submit until there is an outcome, or the timeout or connect timeout has passed."""
        waits, patience, now = backoff(2), self.unary.connect_timeout, time.monotonic()
        deadline = now + (task.timeout.ToMilliseconds() / 1000 or math.inf)
        since = now
        while True:
            began = time.monotonic()
            try:
                return await self._try_submit(task, deadline)
            except NoVerdict as error:
                now, arrived = time.monotonic(), _status.may_have_arrived(error)
                moves = _status.may_move(error, idempotent)
                if arrived and now >= deadline:
                    raise _status.unanswered()
                if arrived and not idempotent:
                    raise _status.fate_unknown(error)
                if not _status.is_break(error) and not moves:
                    raise
                if arrived or moves:
                    since += now - began  # the time with a balancer does not count
                wait = self.unary.next_wait(waits, error)
                if now + wait > min(patience.end(since), deadline):
                    raise _status.no_connection(self.unary.endpoint.address, error)
            await asyncio.sleep(wait)

    async def _try_submit(self, task: pb.SubmitRequest, deadline: float) -> pb.SubmitResponse:
        limit = None
        if deadline != math.inf:
            await self.unary.check_release(max(0.001, deadline - time.monotonic()))
            left = max(0.001, deadline - time.monotonic())
            task.timeout.FromMilliseconds(milliseconds(left))
            limit = left + (_JOIN_SECONDS if task.payload_ref else EXPIRY_GRACE)
        return await self.unary.once("TaskService/Submit", task, pb.SubmitResponse, limit)

    async def wait(self, task_id: str, returns: Any) -> Any:
        task = await self._waits.finished(task_id)
        if task.content_withheld or not task.HasField("result_blob"):
            return result_of(task, returns)
        return await self.content(task_id, returns, is_json=task.result_json_string)

    async def content(
        self, task_id: str, returns: Any, *, payload: bool = False, is_json: bool = False
    ) -> Any:
        """Download a task's result or payload from the blob store."""
        request = payload_pb2.PrepareDownloadRequest(task_id=task_id, payload=payload)
        method, response = "PayloadService/PrepareDownload", payload_pb2.PrepareDownloadResponse
        for renewals_left in reversed(range(RENEWALS + 1)):
            prepared = await self.unary.call(method, request, response, forever=not payload)
            try:
                return await self._download(prepared.download, returns, is_json)
            except NoVerdict as error:
                if not is_expired(error) or not renewals_left:
                    raise

    async def _download(self, blob: payload_pb2.Download, returns: Any, is_json: bool) -> Any:
        if _codecs.is_file(returns):
            return await self._blobs.download_file(blob)
        data = await self._blobs.download_bytes(blob)
        return _codecs.decode_result(returns, of_result(data, is_json))
