"""A client reads queue sizes and workers, and pauses functions."""

import asyncio
import contextlib
import re
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest
from conftest import SDK

from reparto import Client, NoVerdict, TaskFailed, Worker, testing
from reparto._client import admin
from reparto._proto import admin_pb2 as pb
from reparto._proto.server_info_pb2 import ServerInfo
from reparto._transport.release import RELEASE


async def test_counts_and_workers_follow_a_task(client: Client, balancer: testing.Balancer) -> None:
    worker = Worker(balancer.address, slots=3, labels={"zone": "a"})
    entered, release = asyncio.Event(), asyncio.Event()

    @worker.task("mail")
    async def mail() -> None:
        entered.set()
        await release.wait()

    assert [await client.admin.pause(mail) for _ in range(2)] == [False, True]
    id = await client.enqueue("mail")
    for _ in range(2):
        await client.enqueue("mail", delay="1h")
    async with worker:
        while not await client.admin.workers(mail):  # noqa: ASYNC110 (the poll is under test)
            await asyncio.sleep(0.01)
        [info] = await client.admin.functions()
        assert (info.queued, info.scheduled, info.running, info.paused) == (1, 2, 0, True)
        assert (info.name, info.workers, info.free_slots) == ("mail", 1, 3)
        assert info.oldest_age > timedelta(0)

        assert [await client.admin.resume(mail) for _ in range(2)] == [True, False]
        await entered.wait()
        [live] = await client.admin.workers()
        release.set()
        assert (live.functions, live.free_slots, live.labels) == (("mail",), 2, {"zone": "a"})
        assert [(task.id, task.function, task.attempt) for task in live.running] == [
            (id, "mail", 1)
        ]
        assert await client.admin.workers("other") == []
        await client.wait(id)
        info = await client.admin.function(mail)
        assert (info.queued, info.submitted, info.succeeded, info.paused) == (0, 3, 1, False)


def test_sync_client_reads_all_pages(
    balancer: testing.Balancer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admin, "_PAGE_SIZE", 2)
    with Client.sync(balancer.address) as client:
        for name in "cba":
            client.enqueue(name)
        assert [each.name for each in client.admin.functions()] == ["a", "b", "c"]
        assert [client.admin.function(name).queued for name in ("c", "unused")] == [1, 0]
        assert client.admin.workers() == []
        assert not client.admin.pause("unused") and client.admin.function("unused").paused
        assert client.admin.resume("unused")
        with pytest.raises(NoVerdict, match="function"):
            client.admin.pause("a b")


def test_timeout_ends_the_wait_for_a_balancer(balancer: testing.Balancer) -> None:
    balancer.process.kill()
    balancer.process.wait()
    with Client.sync(balancer.address) as client, pytest.raises(TimeoutError):
        client.admin.function("mail", timeout="10ms")


@pytest.mark.parametrize(
    "coverage",
    [
        pb.Coverage(silent_nodes=["east"]),
        pb.Coverage(outdated_nodes=["east"]),
        pb.Coverage(node="east", cut_off=True),
    ],
)
def test_incomplete_answer_needs_partial(fake: Callable[..., str], coverage: pb.Coverage) -> None:
    def functions(request: bytes, _: object) -> pb.ListFunctionsResponse:
        assert pb.ListFunctionsRequest.FromString(request).cluster
        return pb.ListFunctionsResponse(functions=[{"name": "f"}], coverage=coverage)

    def workers(request: bytes, _: object) -> pb.ListWorkersResponse:
        assert pb.ListWorkersRequest.FromString(request).cluster
        return pb.ListWorkersResponse(workers=[{"worker_id": "w"}], coverage=coverage)

    info = ServerInfo(features=[RELEASE])
    address = fake(GetServerInfo=lambda *_: info, ListFunctions=functions, ListWorkers=workers)
    with Client.sync(address) as client:
        for read in client.admin.functions, client.admin.workers:
            with pytest.raises(NoVerdict, match=r"STORE_UNAVAILABLE.*east"):
                read()
            assert len(read(partial=True)) == 1


async def test_fake_refuses() -> None:
    with pytest.raises(NoVerdict, match=r"use reparto\.testing\.balancer"):
        await testing.FakeClient().admin.functions()


def test_copied_fields_are_those_of_the_contract() -> None:
    def fields(path: Path) -> set[tuple[str, str]]:
        messages = re.findall(r"^message (\w+) {\n(.*?)^}", path.read_text(), re.M | re.S)
        return {(name, line) for name, body in messages for line in body.splitlines()}

    copied = fields(SDK / "reparto/_proto/admin.proto")
    assert copied and copied <= fields(SDK / "../../proto/reparto/v1/admin.proto")


async def test_worker_that_keeps_raising_beside_a_sound_one_is_failing(client, balancer):
    broken, sound = Worker(balancer.address, id="broken"), Worker(balancer.address, id="sound")
    sound.task("ocr")(lambda page: page)

    @broken.task("ocr")
    def ocr(page: bytes) -> None:
        raise RuntimeError("no data file")

    async with broken, sound:
        while len(await client.admin.workers()) < 2:  # noqa: ASYNC110 (no event announces them)
            await asyncio.sleep(0.01)
        for _ in range(10):
            with contextlib.suppress(TaskFailed):
                await client.submit("ocr", b"page")
        listed = await client.admin.workers()
    assert [(w.tasks_failed, w.failing_functions) for w in listed] == [(5, ("ocr",)), (0, ())]
    assert listed[1].held_slots == 0 and not listed[1].paused
