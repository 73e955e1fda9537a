"""Waits share watches, and a request ends when its callers have left."""

import asyncio
import threading

import pytest
from conftest import PATIENCE, until

from reparto import Client, NoVerdict, TaskFailed
from reparto._client import waits as _waits
from reparto._client import watches as _watches
from reparto._transport import channels as _channels
from reparto.v1 import task_pb2 as pb


@pytest.fixture(autouse=True)
def short_polls(monkeypatch):
    monkeypatch.setattr(_waits, "_POLL_MS", 1)


def watches_of(client):
    return client._connect()._waits._watches


async def test_many_waits_share_few_watches(client, worker):
    worker.task("fail")(lambda: 1 / 0)
    ids = await asyncio.gather(*(client.enqueue("echo", n) for n in range(1500)))
    ids += [ids[0], await client.enqueue("fail"), "unknown", "not valid"]
    waits = asyncio.gather(*(client.wait(id, returns=int) for id in ids), return_exceptions=True)
    watches = watches_of(client)
    await until(lambda: len(watches._watch_of) == 1501)
    assert len(watches._open) <= 8
    async with worker:
        *results, failed, unknown, invalid = await waits
    assert results == [*range(1500), 0]
    assert isinstance(failed, TaskFailed) and failed.attempt == 1
    assert (unknown.reason, invalid.reason) == ("TASK_NOT_FOUND", "TASK_ID")
    assert not (watches._open or watches._waiters)


async def test_waits_beyond_all_watches_take_turns(client, monkeypatch):
    for name, value in {"_IDS": 2, "_WATCHES": 2, "_TURN": 0.05}.items():
        monkeypatch.setattr(_watches, name, value)
    ids = [await client.enqueue("absent") for _ in range(9)]
    waits = [asyncio.create_task(client.wait(id)) for id in ids]
    await until(lambda: len(watches_of(client)._waiters) == 9)
    for id, wait in reversed([*zip(ids, waits, strict=True)]):
        assert len(watches_of(client)._open) <= 2
        await client.cancel(id)
        with pytest.raises(NoVerdict, match="TASK_CANCELLED"):
            await wait


async def test_broken_watch_is_opened_again(balancer, proxy, worker):
    proxy.target = balancer.address
    async with Client(proxy.address) as client:
        wait = asyncio.create_task(client.run("echo", "x"))
        await until(lambda: any(watch.has_response for watch in watches_of(client)._open))
        proxy.cut()
        async with worker:
            assert await wait == b"x"


async def test_wait_polls_if_the_balancer_has_no_watch(fake):
    answers = iter([False, False, True])
    address = fake(
        WaitTask=lambda *_: pb.WaitTaskResponse(done=next(answers), task={"result": b"x"})
    )
    async with Client(address) as client:
        assert await client.wait("a") == b"x"


@pytest.mark.parametrize("done", [True, False])
async def test_withheld_result_is_an_error(fake, done):
    task = pb.Task(task_id="a", state=pb.TASK_STATE_SUCCEEDED, content_withheld=True)
    address = fake(
        WaitTask=lambda *_: pb.WaitTaskResponse(done=done, task=task),
        WatchTasks=lambda *_: iter([pb.WatchTasksResponse(task=task)]),
    )
    async with Client(address) as client:
        with pytest.raises(NoVerdict, match="CONTENT_WITHHELD"):
            await client.wait("a")


@pytest.mark.parametrize("call, method", [("enqueue", "Enqueue"), ("wait", "WatchTasks")])
async def test_request_ends_with_its_last_caller(fake, monkeypatch, call, method):
    monkeypatch.setattr(_channels, "PATIENCE", 3600)
    requests, ended = [], threading.Event()

    def hold(request, context):
        context.add_callback(ended.set)
        requests.append(context)
        ended.wait(PATIENCE)

    async with Client(fake(WaitTask=lambda *_: pb.WaitTaskResponse(), **{method: hold})) as client:
        first, last = (asyncio.create_task(getattr(client, call)("a")) for _ in range(2))
        await until(lambda: requests)
        first.cancel()
        with pytest.raises(NoVerdict, match="FEATURE_MISSING"):
            await client.get("a")  # a round trip, in which a cancellation would arrive
        assert call == "wait" or not ended.is_set()
        last.cancel()
        for _ in range(20):  # turns of the loop, so that no time limit ends the call
            await asyncio.sleep(0)
        assert not any(client._connect().unary.channels._calls.values())
        await until(lambda: not any(context.is_active() for context in requests))
