"""Rows for the outbox. internal/program/outbox tests them with the real drivers."""

import asyncio
from datetime import datetime, timezone

import pytest

import reparto
from reparto import Client, Context, NoVerdict, Step, Worker
from reparto.testing import FakeSyncClient


async def test_wait_for_arrival_returns_a_task_that_comes_later(client: Client) -> None:
    arrival = asyncio.create_task(client.wait_for_arrival("on-its-way"))
    with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
        await client.wait_for_arrival("on-its-way", timeout="30ms")
    with pytest.raises(NoVerdict, match="TASK_ID"):
        await client.wait_for_arrival("not an id", timeout="1d")
    await client.enqueue("arriving", id="on-its-way")
    assert (await arrival).function == "arriving"


def test_fake_runs_relayed_rows() -> None:
    worker = Worker()

    @worker.task("double")
    def double(number: int) -> int:
        return 2 * number

    @worker.task("total")
    def total(ctx: Context) -> int:
        return sum(ctx.results(int))

    chain = reparto.outbox_chain(Step(double, 1), double)
    join = reparto.outbox_map_join(double, [1, 2], total, id="sum")
    late = reparto.outbox_row(double, 1, expire_at=datetime(2020, 1, 1, tzinfo=timezone.utc))
    with FakeSyncClient(worker) as fake:
        fake.relay([*chain, *(row.args for row in join), late.params])
        assert fake.wait(chain[-1].id, returns=int) == 4
        assert fake.wait("sum", returns=int) == 6
        assert fake.wait_for_arrival(late.id).state == reparto.State.EXPIRED
