"""The parts of a client that belong to its event loop, and its calls with large content."""

import asyncio
import threading
import time
from typing import Any

from . import _codecs, _options, _status
from ._blobs import IN_MEMORY, Blobs
from ._endpoint import Endpoint
from ._enqueue import Enqueuer
from ._errors import Code, NoVerdict
from ._info import error_of, failure_in
from ._submit import Call, Submitter
from ._time import backoff
from ._unary import Unary
from .v1 import payload_pb2
from .v1 import task_pb2 as pb

#: The most bytes that go into a message if there is a blob store: the balancer's default limit.
INLINE = 3 << 20
_INLINE_FILE = 256 << 10
_POLL_SECONDS = 25  # most proxies allow that


class Connection:
    """Connects when it is first needed."""

    def __init__(self, endpoint: Endpoint, connect_timeout: float) -> None:
        self.loop = asyncio.get_running_loop()
        self.thread = threading.get_ident()
        self.submitter = Submitter(endpoint, connect_timeout)
        self.unary = Unary(endpoint, connect_timeout)
        self._enqueuer = Enqueuer(self.unary)
        self._blobs = Blobs(self.unary)

    async def close(self) -> None:
        self.unary.close()
        self._blobs.close()
        await asyncio.gather(self.submitter.close(), self._enqueuer.close())

    async def submit(
        self, function: str, payload: _codecs.Content, returns: Any, options: _options.SubmitOptions
    ) -> Any:
        task = _options.stream_task(function, options)
        idempotent, wants_file = options.get("idempotent", False), _codecs.is_file(returns)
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
            return _codecs.decoder(returns)(await call.result)
        except asyncio.CancelledError:
            self.submitter.cancel(call)
            raise

    async def enqueue(self, task: pb.EnqueueTask, payload: _codecs.Content) -> str:
        await self._attach(task, payload)
        await self._enqueuer.enqueue(task)
        return task.task_id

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
                no_store = error.reason == "NO_BLOBS" or error.code == Code.UNIMPLEMENTED
                if not no_store or source.size > IN_MEMORY:
                    raise
            task.payload = await self._blobs.read(source)

    async def _submit_alone(self, task: pb.SubmitRequest, idempotent: bool, returns: Any) -> Any:
        """Submit with a unary call, since SubmitStream has no references to blobs."""
        waits, give_up = backoff(2), None
        while True:
            try:
                outcome = await self.unary.once("TaskService/Submit", task, pb.SubmitResponse, None)
                break
            except NoVerdict as error:
                if _status.may_have_arrived(error) and not idempotent:
                    raise _status.for_task(_status.fate_unknown(error), task.task_id) from None
                if not _status.is_break(error) and not _status.may_move(error, idempotent):
                    raise
                give_up = give_up or time.monotonic() + self.unary.connect_timeout
                if time.monotonic() > give_up:
                    raise _status.no_connection(self.unary.endpoint.address, error) from None
            await asyncio.sleep(next(waits))
        if outcome.HasField("failure"):
            raise failure_in(outcome)
        if outcome.HasField("result_download"):
            return await self._download(outcome.result_download, returns)
        return _codecs.decoder(returns)(outcome.result)

    async def wait(self, task_id: str, returns: Any) -> Any:
        decode, call = _codecs.decoder(returns), self.unary.call
        request = pb.WaitTaskRequest(task_id=task_id, blobs=True)
        request.timeout.seconds = _POLL_SECONDS
        while True:
            answer = await call("TaskService/WaitTask", request, pb.WaitTaskResponse, forever=True)
            if answer.done:
                break
            await asyncio.sleep(0.05)  # a stopping balancer answers at once
        if error := error_of(answer.task):
            raise error
        if answer.task.content_withheld:
            message = "the task has succeeded, but you may not see its result"
            raise NoVerdict(Code.PERMISSION_DENIED, "CONTENT_WITHHELD", message, task_id=task_id)
        if not answer.task.HasField("result_blob"):
            return decode(answer.task.result)
        prepared = await call(
            "PayloadService/PrepareDownload",
            payload_pb2.PrepareDownloadRequest(task_id=task_id),
            payload_pb2.PrepareDownloadResponse,
            forever=True,
        )
        return await self._download(prepared.download, returns)

    async def _download(self, blob: payload_pb2.Download, returns: Any) -> Any:
        if _codecs.is_file(returns):
            return await self._blobs.download_file(blob)
        return _codecs.decoder(returns)(await self._blobs.download_bytes(blob))
