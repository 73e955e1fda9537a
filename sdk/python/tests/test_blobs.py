import asyncio
import hashlib
import io
import os
import subprocess
from typing import BinaryIO

import pytest

from reparto import NoVerdict, TaskFailed
from reparto.v1.payload_pb2 import Download


@pytest.fixture
def flags(tmp_path):
    return [f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0"]


async def test_large_bytes_travel_by_reference(client, worker):
    data = os.urandom(5 << 20)
    async with worker:
        results = await client.submit("echo", data), await client.run("echo", data)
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


async def test_damaged_payload_does_not_reach_the_handler(client, worker, tmp_path):
    task_id = await client.enqueue("echo", io.BytesIO(bytes(1 << 20)), max_attempts=1)
    with max(tmp_path.rglob("*"), key=os.path.getsize).open("r+b") as stored:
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
