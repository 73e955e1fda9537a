import asyncio
import contextlib
import hashlib
import io
import itertools
import os
import subprocess
from pathlib import Path
from typing import BinaryIO

import pytest
from conftest import until

from reparto import Backoff, Client, NoVerdict, TaskFailed
from reparto._transport import blobs as _blobs
from reparto.v1.payload_pb2 import (
    Download,
    PrepareDownloadResponse,
    PrepareUploadRequest,
    PrepareUploadResponse,
)
from reparto.v1.task_pb2 import WaitTaskResponse


@pytest.fixture
def flags(tmp_path):
    return [f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0"]


async def test_large_bytes_travel_by_reference(client, worker):
    data = os.urandom(5 << 20)
    async with worker:
        results = await client.submit("echo", data), await client.run("echo", data, id="a")
    results += ((await client.get("a", payload=True)).payload,)
    assert all(result == data for result in results)


@pytest.mark.parametrize("size", [0, 10, (64 << 20) + 5])
async def test_files_of_any_size(client, worker, size):
    @worker.task("tail")
    def tail(file: BinaryIO) -> BinaryIO:
        file.seek(max(0, size - (4 << 20)))
        return file

    data = (os.urandom(1021) * (size // 1021 + 1))[:size]
    async with worker:
        with await client.submit("tail", io.BytesIO(data), returns=BinaryIO) as result:
            same = result.read() == data[-(4 << 20) :]
    assert same


@pytest.mark.parametrize("flags", [[]])
async def test_pipe_without_a_store_travels_in_the_message(client, worker):
    async with worker:
        with subprocess.Popen(["head", "-c400000", "/dev/zero"], stdout=subprocess.PIPE) as head:
            assert len(await client.submit("echo", head.stdout)) == 400_000


def largest_object(root):
    """The balancer's probes of the store come and go meanwhile, with their directories."""
    sizes = {}
    for directory, _, names in os.walk(root):
        for path in (Path(directory, name) for name in names):
            with contextlib.suppress(FileNotFoundError):
                sizes[path] = path.stat().st_size
    return max(sizes, key=sizes.get)


async def test_damaged_payload_does_not_reach_the_handler(client, worker, tmp_path):
    task_id = await client.enqueue("echo", io.BytesIO(bytes(1 << 20)), max_attempts=1)
    with largest_object(tmp_path).open("r+b") as stored:
        stored.seek(5000)
        stored.write(b"damage")
    async with worker:
        with pytest.raises(TaskFailed, match="BLOB_MISSING"):
            await client.wait(task_id)


async def test_cut_download_continues(client):
    requests = []
    answers = [
        b"200 OK\r\nContent-Length: 6\r\n\r\nabc",
        b"503 Busy\r\n\r\n",
        b"206 Part\r\nContent-Length: 3\r\n\r\ndef",
        b"403 No\r\n\r\n",
    ]

    async def answer(reader, writer):
        requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 " + answers.pop(0))
        writer.close()

    download = client._connect()._blobs.download_bytes
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/secret"
        blob = Download(url=url, size_bytes=6, sha256=hashlib.sha256(b"abcdef").digest())
        assert await download(blob) == b"abcdef"
        assert b"Range: bytes=3-" in requests[-1]
        with pytest.raises(NoVerdict, match="^BLOBS_UNAVAILABLE: the blob store answered 403$"):
            await download(blob)


async def test_close_ends_a_failing_download(client):
    blob = Download(url="http://127.0.0.1:2/")  # a privileged port on which nothing listens
    download = client._connect()._blobs.download_bytes(blob)
    with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
        await asyncio.gather(download, client.close())


@contextlib.asynccontextmanager
async def store(*answers):
    """A stand-in for S3. An answer is a status with S3's code, or None to close the connection."""
    left, paths = list(answers), []

    async def answer(reader, writer):
        head = await reader.readuntil(b"\r\n\r\n")
        paths.append(head.split()[1].decode())
        await reader.readexactly(4 * head.startswith(b"PUT"))
        if refusal := left.pop(0) if left else (200, ""):
            status, code = refusal
            body = (
                f"<Error><Code>{code}</Code><Token-0>secret</Token-0></Error>" if code else "data"
            )
            writer.write(
                f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
            )
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", paths


EXPIRED = 400, "ExpiredToken"


@pytest.mark.parametrize(
    "answers, expires, urls, problem",
    [
        ([(400, "RequestTimeout"), (400, "IncompleteBody")], 0, "/1/1/1", None),
        ([EXPIRED, (403, "AccessDenied")], 0, "/1/2/3", None),
        ([None, None], 1, "/1/1/2", None),
        ([EXPIRED] * 4, 0, "/1/2/3/4", "answered 400 ExpiredToken$"),
        ([(400, "InvalidArgument")], 0, "/1", "answered 400 InvalidArgument$"),
        ([(400, "BadDigest")], 0, "/1", "BadDigest: don't change the file"),
    ],
)
async def test_upload_outlasts_passing_refusals(fake, monkeypatch, answers, expires, urls, problem):
    monkeypatch.setattr(_blobs, "_RENEWAL_WAIT", 0)
    numbers = itertools.count(1)

    def prepare(request, context):
        part = {"url": f"{url}/{next(numbers)}", "size_bytes": 4}
        return PrepareUploadResponse(parts=[part | {"expire_time": {"seconds": expires}}])

    async with store(*answers) as (url, paths), Client(fake(PrepareUpload=prepare)) as client:
        blobs = client._connect()._blobs
        async with blobs.source(b"data") as source:
            with pytest.raises(NoVerdict, match=problem) if problem else contextlib.nullcontext():
                await blobs.upload(source, PrepareUploadRequest())
    assert "".join(paths) == urls


async def test_wait_gets_a_new_url_for_an_expired_one(fake):
    numbers = itertools.count(1)

    def prepare(request, context):
        blob = {"size_bytes": 4, "sha256": hashlib.sha256(b"data").digest()}
        return PrepareDownloadResponse(download=blob | {"url": f"{url}/{next(numbers)}"})

    done = WaitTaskResponse(done=True, task={"result_blob": {}})
    address = fake(WaitTask=lambda *_: done, PrepareDownload=prepare)
    async with store(EXPIRED) as (url, paths), Client(address) as client:
        assert await client.wait("a") == b"data"
    assert paths == ["/1", "/2"]


async def test_result_of_a_child_travels_by_reference(client, worker):
    worker.task("large")(lambda: bytes(5 << 20))

    @worker.task("parent")
    def parent(ctx):
        child = ctx.start("large", "large")
        ctx.sync_client.wait(child.id)  # so that the wait is over at once
        return len(child.result())

    async with worker:
        assert await client.run("parent", returns=int) == 5 << 20


async def test_timeout_during_the_upload_repeats_no_work(client, worker, monkeypatch):
    attempts, upload = [], _blobs.Blobs.upload

    async def slow(*args):
        await until(lambda: attempts[0]._reason)
        return await upload(*args)

    @worker.task("export")
    async def export(ctx):
        attempts.append(ctx)
        return bytes(4 << 20)

    monkeypatch.setattr(_blobs.Blobs, "upload", slow)
    async with worker:
        options = {"attempt_timeout": 1, "backoff": Backoff(initial="1h")}
        assert len(await client.run("export", **options)) == 4 << 20
    assert len(attempts) == 1
