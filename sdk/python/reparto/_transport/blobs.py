"""Transfers payloads and results to and from the blob store; see payload.proto.

URLs are secrets, so no error or log line contains one.
"""

import asyncio
import contextlib
import hashlib
import http.client
import io
import shutil
import ssl
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import IO, Any, AsyncIterator, Callable, Iterator

from .._codecs import Content
from .._errors import Code, NoVerdict
from .._threads import Threads
from .._time import backoff
from ..v1 import payload_pb2 as pb
from . import proxy as _proxy
from . import store_errors as _store_errors
from .status import closed
from .unary import Unary

#: The most bytes that are read into memory without the user having asked for it.
IN_MEMORY = 64 << 20
#: How often in a row a transfer gets a new URL.
RENEWALS = 3

_PART = 64 << 20
_CHUNK = 1 << 20
_PATIENCE = 60.0  # seconds for which a failing transfer is repeated
_RENEWAL_WAIT = 0.5  # for the balancer to get new credentials


class Source:
    """The bytes of a seekable file, from its current position to its end."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._start = file.tell()
        self.size = file.seek(0, io.SEEK_END) - self._start
        self.abandoned = False

    def chunks(self, offset: int, size: int) -> Iterator[bytes]:
        self._file.seek(self._start + offset)
        while size > 0:
            if self.abandoned:
                raise asyncio.CancelledError
            if not (chunk := self._file.read(min(size, _CHUNK))):
                raise ValueError("the file became shorter: don't change it while it is sent")
            size -= len(chunk)
            yield chunk

    def describe(self, request: pb.PrepareUploadRequest) -> None:
        """Fill in the size and the hashes."""
        whole = hashlib.sha256()
        for offset in range(0, self.size, _PART):
            part = hashlib.sha256()
            for chunk in self.chunks(offset, min(_PART, self.size - offset)):
                whole.update(chunk)
                if self.size > _PART:
                    part.update(chunk)
            if self.size > _PART:
                request.part_sha256.append(part.digest())
        request.size_bytes, request.sha256 = self.size, whole.digest()


class Blobs:
    """Uploads and downloads in threads of its own. Failed transfers raise NoVerdict."""

    def __init__(self, unary: Unary) -> None:
        self._unary = unary
        self._threads = Threads("blobs", 32)
        self._closed = False

    def close(self) -> None:
        self._closed = True
        self._threads.close()

    @contextlib.asynccontextmanager
    async def source(self, content: Content) -> AsyncIterator[Source]:
        """Make content readable repeatedly; a pipe is copied to a temporary file for that."""
        with contextlib.ExitStack() as cleanup:
            file = io.BytesIO(content) if isinstance(content, bytes) else content
            if not (hasattr(file, "seekable") and file.seekable()):
                file = cleanup.enter_context(tempfile.TemporaryFile())
                await self._threads.run(shutil.copyfileobj, content, file)
                file.seek(0)
            source = Source(file)
            try:
                yield source
            finally:
                source.abandoned = True  # stops the thread of a cancelled upload

    async def read(self, source: Source) -> bytes:
        return await self._threads.run(b"".join, source.chunks(0, source.size))

    async def upload(self, source: Source, request: pb.PrepareUploadRequest) -> str:
        """Upload for the task that `request` names, and return the reference."""
        call = self._unary.call
        await self._threads.run(source.describe, request)
        renewals_left = RENEWALS
        while True:
            plan = await call("PayloadService/PrepareUpload", request, pb.PrepareUploadResponse)
            request.ref = plan.ref
            try:
                for part in plan.parts:
                    await self._repeat(self._put, source, part, until=part.expire_time.seconds)
                    renewals_left = RENEWALS  # a large file may outlast many URLs
                break
            except NoVerdict as error:
                late = _store_errors.is_temporary(error) and _is_past(part.expire_time.seconds)
                if not (late or _store_errors.is_expired(error)) or not renewals_left:
                    raise
                await asyncio.sleep(_RENEWAL_WAIT * (RENEWALS - renewals_left))
                renewals_left -= 1
        if request.result:
            complete = pb.CompleteUploadRequest(ref=request.ref)
            await call("PayloadService/CompleteUpload", complete, pb.CompleteUploadResponse)
        return request.ref

    async def download_bytes(self, blob: pb.Download) -> bytes:
        with await self._download(blob, io.BytesIO()) as file:
            return file.read()

    async def download_file(self, blob: pb.Download) -> IO[bytes]:
        """Return a temporary file, which disappears when it is closed."""
        return await self._download(blob, tempfile.TemporaryFile())

    async def download_to(self, blob: pb.Download, path: Path) -> None:
        (await self._download(blob, path.open("w+b"))).close()

    async def _download(self, blob: pb.Download, file: IO[bytes]) -> IO[bytes]:
        try:
            await self._repeat(self._get, blob, file)
        except BaseException:
            file.close()  # also stops the thread of a cancelled download
            raise
        return file

    async def _repeat(self, transfer: Callable[..., None], *args: object, until: int = 0) -> None:
        """`until` is when the URL expires, in seconds since 1970, or 0."""
        give_up = None
        for tries, wait in enumerate(backoff(5)):
            if self._closed:
                raise closed()
            try:
                return await self._threads.run(transfer, *args)
            except NoVerdict as error:
                problem = error
            except (OSError, http.client.HTTPException) as error:
                problem = _store_errors.unreachable(error)
            give_up = give_up or time.monotonic() + _PATIENCE
            # A store may close the connection before its refusal of an expired URL can be read.
            expired = tries and _is_past(until)
            if expired or not _store_errors.is_temporary(problem) or time.monotonic() > give_up:
                raise problem
            await asyncio.sleep(wait)

    def _put(self, source: Source, part: pb.UploadPart) -> None:
        headers = {"Content-Type": "application/octet-stream", **part.headers}
        headers["Content-Length"] = str(part.size_bytes)
        body = source.chunks(part.offset, part.size_bytes)
        self._open(urllib.request.Request(part.url, body, headers, method="PUT")).close()

    def _get(self, blob: pb.Download, file: IO[bytes]) -> None:
        """Fetch what the file still lacks, verify all of it, and rewind it."""
        headers = dict(blob.headers)
        if file.tell():
            headers["Range"] = f"bytes={file.tell()}-"
        with self._open(urllib.request.Request(blob.url, headers=headers)) as answer:
            if answer.status != 206:
                file.truncate(file.seek(0))
            while file.tell() <= blob.size_bytes and (chunk := answer.read(_CHUNK)):
                file.write(chunk)
            if answer.length and file.tell() < blob.size_bytes:
                raise ConnectionError("the download was cut")
        file.seek(0)
        digest = hashlib.sha256()
        while chunk := file.read(_CHUNK):
            digest.update(chunk)
        if digest.digest() != blob.sha256:
            raise NoVerdict(Code.NOT_FOUND, "BLOB_MISSING", "the stored bytes are damaged")
        file.seek(0)

    def _open(self, request: urllib.request.Request) -> Any:
        if request.type not in ("http", "https"):  # urllib would read local files too
            raise NoVerdict(Code.NOT_FOUND, "BLOB_MISSING", "the blob's URL is not one of HTTP")
        context = self._tls if request.type == "https" else None
        try:
            return _proxy.urlopen(request, _PATIENCE, context)
        except urllib.error.HTTPError as answer:
            raise _store_errors.refusal(answer, uploading=request.data is not None) from None

    @property
    def _tls(self) -> ssl.SSLContext:
        """Trust the system's authorities for S3, and the balancer's for its own HTTP port."""
        context, endpoint = ssl.create_default_context(), self._unary.endpoint
        if not endpoint.tls:
            return context
        authorities, key, certificate = endpoint.certificates()
        if authorities:
            context.load_verify_locations(cadata=authorities.decode())
        if key and certificate:
            try:
                context.load_cert_chain(endpoint.tls.cert_file or "", endpoint.tls.key_file)
            except OSError:  # in UTF-16, or being replaced; ssl reads keys only from files
                with tempfile.TemporaryDirectory() as private:
                    (path := Path(private, "client.pem")).write_bytes(key + certificate)
                    context.load_cert_chain(path)
        return context


def _is_past(seconds: int) -> bool:
    return 0 < seconds < time.time()
