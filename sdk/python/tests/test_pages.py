"""Streams are read ahead up to a limit, and blocking iterators change threads for each page."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
from conftest import PATIENCE, refuse, until

from reparto import Client, NoVerdict, Step, SyncClient
from reparto._client import queries
from reparto._threads import Mailbox
from reparto._transport import frames
from reparto.v1 import task_pb2 as pb


class Endless:
    """A call whose frames of 1 KiB never end."""

    def __init__(self) -> None:
        self.read = 0
        self._is_cancelled = False

    def __iter__(self) -> Iterator[bytes]:
        while not self._is_cancelled:
            self.read += 1
            yield bytes(1024)

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for frame in self:
            yield frame

    def cancel(self) -> None:
        self._is_cancelled = True


def count_calls(client: SyncClient, monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """Return a list that gets each call that the client passes to its background thread."""
    calls: list[object] = []
    start = client._background.start
    monkeypatch.setattr(client._background, "start", lambda call: calls.append(call) or start(call))
    return calls


async def test_a_thread_reads_ahead_up_to_its_limit_and_ends_there() -> None:
    call = Endless()
    reader = frames._ThreadReader(call, Mailbox(asyncio.get_running_loop()))
    thread = threading.Thread(target=reader._run, daemon=True)
    thread.start()
    await until(lambda: reader._size >= 16 << 10)
    assert len(reader.take()) == 16
    await until(lambda: reader._size >= 16 << 10)
    reader.close()
    await asyncio.to_thread(thread.join)
    assert call.read == 32


async def test_a_task_reads_ahead_up_to_its_limit_and_ends_there() -> None:
    call = Endless()
    reader = frames._TaskReader(call)
    reader.start()
    await reader.wait(PATIENCE)
    assert len(reader.take()) == 16
    await reader.wait(PATIENCE)
    reader.close()
    await until(lambda: len(asyncio.all_tasks()) == 1)
    assert call.read == 32


@pytest.mark.usefixtures("either_reader")
async def test_frames_before_an_error_arrive_first(fake: Any) -> None:
    def call(request: bytes, context: Any) -> Iterator[pb.StreamCallResponse]:
        for number in range(300):
            yield pb.StreamCallResponse(pieces=[{"data": b"%100d" % number}])
        refuse(context, "ABORTED", "SLOW_CONSUMER")

    numbers = []
    async with Client(fake(StreamCall=call)) as client:
        with pytest.raises(NoVerdict, match="SLOW_CONSUMER"):
            async for piece in client.stream("f"):
                numbers.append(piece.value(int))
    assert numbers == list(range(300))


def test_list_takes_whole_pages_up_to_its_limit(balancer: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(queries, "_PAGE", 40)
    with Client.sync(balancer.address, connect_timeout=PATIENCE) as client:
        ids = client.enqueue_many(Step("absent", number) for number in range(100))
        calls = count_calls(client, monkeypatch)
        assert [task.id for task in client.list(limit=90)] == sorted(ids, reverse=True)[:90]
        assert len(calls) == 3 + 1  # the last one finds the end


def test_output_takes_whole_responses(fake: Any, monkeypatch: Any) -> None:
    def read(request: bytes, context: Any) -> Iterator[pb.ReadOutputResponse]:
        items = [{"attempt": 1, "number": number, "data": b"x"} for number in range(1, 101)]
        yield pb.ReadOutputResponse(position="1:100", items=items, task={"task_id": "a"})

    with Client.sync(fake(ReadOutput=read), connect_timeout=PATIENCE) as client:
        calls = count_calls(client, monkeypatch)
        assert len(list(client.output("a"))) == 100
        assert len(calls) == 1 + 1


def test_as_completed_yields_each_outcome_once_or_times_out(balancer: Any) -> None:
    with Client.sync(balancer.address, connect_timeout=PATIENCE) as client:
        ids = client.enqueue_many(Step("absent", number) for number in range(50))
        client.cancel_tasks(function="absent")
        assert sorted(outcome.id for outcome in client.as_completed(ids)) == sorted(ids)
        with pytest.raises(TimeoutError, match="1 of 1 tasks"):
            next(client.as_completed([client.enqueue("absent")], timeout=0.01))
