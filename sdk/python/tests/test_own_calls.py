"""The warning for a worker whose slots all wait for its own functions."""

import asyncio
import contextlib

import pytest
from conftest import PATIENCE, until

from reparto import Context, Worker
from reparto._worker import own_calls

WARNING = "all 2 slots have waited"


@pytest.fixture(autouse=True)
def at_once(monkeypatch):
    monkeypatch.setattr(own_calls, "_DEADLOCK_AFTER", 0)


@pytest.fixture
def worker(balancer):
    worker = Worker(balancer.address, slots=2, drain_timeout=0.01)

    @worker.task("thumb")
    async def thumb():
        await asyncio.Event().wait()

    return worker


@pytest.fixture
def checked(monkeypatch):
    """Return a function that waits until a worker has looked at its slots twice more."""
    checks, check = [], own_calls.OwnCalls.check

    def counted(self, running):
        checks.append(check(self, running))

    async def checked():
        checks.clear()
        await until(lambda: len(checks) >= 2)

    monkeypatch.setattr(own_calls.OwnCalls, "check", counted)
    return checked


async def submit(ctx: Context):
    await ctx.client.submit("thumb")


async def submit_with_options(ctx: Context):
    await ctx.client.submit("thumb", metadata={"a": "b"})


async def run(ctx: Context):
    await ctx.client.run("thumb")


async def stream(ctx: Context):
    await ctx.client.stream("thumb").result()


def submit_in_thread(ctx: Context):
    ctx.sync_client.submit("thumb", timeout=PATIENCE)


@pytest.mark.parametrize("album", [submit, submit_with_options, run, stream, submit_in_thread])
async def test_all_slots_wait_for_their_worker(balancer, worker, client, caplog, checked, album):
    worker.task("album")(album)
    ids = [await client.enqueue("album") for _ in range(2)]
    other = Worker(balancer.address)
    other.task("thumb")(lambda: None)
    async with worker:
        await until(lambda: WARNING in caplog.text)
        await checked()
        async with other:  # as the warning advises
            await client.wait_many(ids)
    assert caplog.text.count(WARNING) == 1 and "such as thumb" in caplog.text


@pytest.mark.parametrize(
    ("jobs", "called", "after"),
    [(1, "thumb", 0), (2, "elsewhere", 0), (2, "thumb", 3600)],
    ids=["a slot is left", "the calls are another's work", "the wait is short"],
)
async def test_healthy_wait(worker, client, caplog, checked, monkeypatch, jobs, called, after):
    monkeypatch.setattr(own_calls, "_DEADLOCK_AFTER", after)
    begun = []

    @worker.task("album")
    async def album(ctx: Context):
        begun.append(ctx.task_id)
        await ctx.client.run(called)

    for _ in range(jobs):
        await client.enqueue("album")
    async with worker:
        await until(lambda: len(begun) == jobs)
        await checked()
    assert "slots have waited" not in caplog.text


async def test_calls_that_have_ended_do_not_count(worker, client, caplog, checked, monkeypatch):
    monkeypatch.setattr(own_calls, "_DEADLOCK_AFTER", 3600)
    ended = []

    @worker.task("album")
    async def album(ctx: Context):
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(ctx.client.submit("thumb"), 0.01)
        ended.append(ctx.task_id)
        await asyncio.Event().wait()

    for _ in range(2):
        await client.enqueue("album")
    async with worker:
        await until(lambda: len(ended) == 2)
        monkeypatch.setattr(own_calls, "_DEADLOCK_AFTER", 0)
        await checked()
    assert "slots have waited" not in caplog.text
