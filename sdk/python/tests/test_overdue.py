"""Tests jobs whose handlers outlive the attempt's timeout."""

import asyncio
import threading
import time

import pytest

from reparto import Backoff, Client, Context, Worker, testing

AT_ONCE = Backoff(initial="1ms", maximum="1ms")


def outlast(ctx: Context) -> None:
    """Return a while after the worker has stopped the attempt, without noticing that."""
    while not ctx._reason:
        time.sleep(0.01)
    time.sleep(0.3)


@pytest.mark.parametrize("fake", [False, True])
async def test_late_result_of_the_last_attempt_counts(
    client: Client, worker: Worker, fake: bool
) -> None:
    @worker.job("job", max_attempts=1, attempt_timeout=1)
    def job(ctx: Context) -> bytes:
        outlast(ctx)
        return b"sent"

    async with testing.FakeClient(worker) if fake else worker as entered:
        assert await (entered if fake else client).run(job) == b"sent"


@pytest.mark.parametrize("fake", [False, True])
@pytest.mark.parametrize("notices", [False, True])
async def test_late_step_counts_unless_it_has_noticed_the_stop(
    client: Client, worker: Worker, fake: bool, notices: bool
) -> None:
    calls: list[int] = []

    @worker.job("job", max_attempts=2, attempt_timeout=1, backoff=AT_ONCE)
    def job(ctx: Context) -> None:
        def invoice() -> None:
            calls.append(ctx.attempt)
            if ctx.attempt == 1:
                outlast(ctx)
                assert not notices or ctx.cancelled

        ctx.step("invoice", invoice)
        ctx.step("mail", lambda: None)

    async with testing.FakeClient(worker) if fake else worker as entered:
        await (entered if fake else client).run(job)
    assert calls == ([1, 2] if notices else [1])


async def test_retry_while_running_does_not_wait(client: Client, worker: Worker) -> None:
    release = threading.Event()

    @worker.job("job", attempt_timeout=1, backoff=AT_ONCE, retry_while_running=True)
    def job(ctx: Context) -> int:
        if ctx.attempt == 1:
            release.wait()
        return ctx.attempt

    async with worker:
        try:
            assert await asyncio.wait_for(client.run(job), 60) > 1
        finally:
            release.set()
