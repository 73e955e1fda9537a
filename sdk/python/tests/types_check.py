"""What users' type checkers see. mypy checks this file, and reports an `ignore` that is unused."""

from dataclasses import dataclass
from typing import BinaryIO

from typing_extensions import assert_type

import reparto
from reparto import Client, Context, Function, Step, SyncClient, TaskId, Worker

worker = Worker()


@dataclass
class Job:
    width: int


resize = Function[Job, str]("resize")
tidy = Function[None, int]("tidy")


@worker.task("length")
def length(text: str) -> int:
    return len(text)


@worker.task("half")
async def half(ctx: Context, number: int) -> float:
    return number / 2


@worker.task("total")
async def total(ctx: Context) -> int:
    return sum(ctx.results(int))


@worker.task("now")
def now() -> float:
    return 0


@worker.task(resize)
async def good(ctx: Context, job: Job) -> str:
    return str(job.width)


@worker.task(tidy)
def also_good() -> int:
    return 0


@worker.task(resize)  # type: ignore[arg-type]
async def wrong_payload(job: int) -> str:
    return ""


@worker.task(resize)  # type: ignore[arg-type]
def wrong_result(job: Job) -> int:
    return 0


async def by_name(client: Client) -> None:
    assert_type(length("a"), int)
    assert_type(await client.submit("f", "x", timeout="1s"), bytes)
    assert_type(await client.submit("f", returns=list[int]), list[int])
    assert_type(await client.wait("id", returns=BinaryIO), BinaryIO)
    assert_type(await client.wait(await client.enqueue("f")), bytes)
    assert_type(Client.sync().run("f", returns=str, delay=5), str)
    await client.submit("f", delay=5)  # type: ignore[call-overload]
    await client.enqueue("f", priority="high")  # type: ignore[call-overload]


async def typed(client: Client) -> None:
    assert_type(await client.submit(resize, Job(1), timeout=1), str)
    assert_type(await client.run(length, "a"), int)
    assert_type(await client.run(half, 1), float)
    assert_type(await client.run(good, Job(1)), str)
    assert_type(await client.run(tidy), int)
    assert_type(await client.run(total), int)
    assert_type(await client.run(now), float)
    assert_type(await client.wait("id", returns=length), int)
    assert_type(await client.wait_many(["id"], returns=half), list[float])
    assert_type(await client.enqueue(half, 1), TaskId[float])
    assert_type(await client.wait(await client.enqueue(resize, Job(1))), str)
    assert_type(await client.wait("id", returns=resize), str)
    ids = await client.enqueue_many(Step(half, n) for n in range(3))
    assert_type(await client.wait_many(ids), list[float])
    async for outcome in client.as_completed(ids):
        assert_type(outcome.result(), float)
    await client.enqueue(resize, "job")  # type: ignore[arg-type]
    await client.enqueue(resize)  # type: ignore[arg-type]
    await client.submit(length, 1)  # type: ignore[arg-type]
    await client.run(half, "1")  # type: ignore[arg-type]
    await client.run(half)  # type: ignore[arg-type]


async def graphs_and_schedules(client: Client) -> None:
    assert_type(await client.chain(Step(resize, Job(1)).then(length).then(half)), TaskId[float])
    assert_type(await client.map_join(length, ["a"], total), TaskId[int])
    assert_type(await client.map_join(half, [1], Step(resize, Job(1))), TaskId[str])
    await client.chain(Step(resize, Job(1)), length, "other")
    await client.map_join(Step(length, key="k"), ["a"], "other")
    await client.map_join("other", [1], tidy)
    await client.schedules.put("a", tidy, every="1h")
    await client.schedules.put("a", Step(resize, Job(1)), cron="@daily")
    Step(resize, 1)  # type: ignore[arg-type]
    Step(resize, Job(1)).then(half)  # type: ignore[arg-type]
    await client.map_join(length, [1], total)  # type: ignore[arg-type]
    await client.map_join(resize, ["a"], total)  # type: ignore[arg-type]
    await client.schedules.put("a", resize, every="1h")  # type: ignore[arg-type]


def blocking(client: SyncClient) -> None:
    assert_type(client.submit(half, 1), float)
    assert_type(client.wait(client.enqueue(resize, Job(1))), str)
    assert_type(client.wait_many(client.enqueue_many([Step(length, "a")])), list[int])
    client.enqueue(resize, "job")  # type: ignore[arg-type]
    client.run(length, 1)  # type: ignore[arg-type]


async def steps(ctx: Context) -> None:
    assert_type(await ctx.step("a", lambda: Job(1)), Job)
    assert_type(await ctx.step("a", lambda: ctx.client.run(half, 1)), float)
    assert_type(ctx.saved("a", returns=int), int | None)
    assert_type(await ctx.call("a", "other", 1, returns=str), str)
    assert_type(await (await ctx.start("a", resize, Job(1), detach=True)).result(), str)
    assert_type(await ctx.wait_all(await ctx.start_all("a", length, ["a"])), list[int])
    await ctx.call("a", resize, 1)  # type: ignore[arg-type]
    assert_type(await ctx.step("a", lambda: Job(1), attempts=3, retry_on=OSError), Job)
    assert_type(await ctx.call("a", resize, Job(1), timeout="1h"), str)
    assert_type(await ctx.receive("a", "message", timeout="1h", returns=str), str)
    assert_type(await ctx.receive("a", "message"), bytes)
    assert_type((await ctx.receive("a", ["yes", "no"])).value(int), int)
    assert_type((await ctx.close_inbox("a"))[0].value(int), int)
    await ctx.on_abort("a", resize, Job(1))
    await ctx.on_abort("a", half, 1)
    await ctx.on_abort("a", resize, 1)  # type: ignore[arg-type]


def blocking_steps(ctx: Context) -> None:
    assert_type(ctx.sync.step("a", lambda: Job(1)), Job)
    assert_type(ctx.sync.wait_any("a", ctx.sync.start_all("b", half, [1])).result(), float)
    assert_type(ctx.sync.receive("a", "message", returns=Job), Job)


@worker.job("greet", max_attempts=5)
def greet(name: str) -> None:
    pass


async def jobs(client: Client) -> None:
    count = reparto.Job[int]("count")
    assert_type(await client.enqueue(greet, "Ada"), TaskId[None])
    await client.enqueue(count, "one")  # type: ignore[arg-type]
    worker.task(count)(greet)  # type: ignore[arg-type]


def outbox() -> None:
    reparto.outbox_row(greet, "Ada", key="acme")
    reparto.outbox_row(good, Job(1))
    reparto.outbox_row(tidy)
    reparto.outbox_row(total)
    reparto.outbox_row("other", 1)
    reparto.outbox_row(greet, 1)  # type: ignore[arg-type]
    reparto.outbox_row(resize, "job")  # type: ignore[arg-type]


async def streams(client: Client, blocking: SyncClient) -> None:
    async for piece in (answer := client.stream(resize, Job(1))):
        assert_type(piece.value(Job), Job)
    assert_type(await answer.result(), str)
    assert_type(blocking.stream(half, 1).result(), float)
    assert_type(blocking.stream("other", returns=int), reparto.SyncStream[int])
    client.stream(resize, 1)  # type: ignore[arg-type]
