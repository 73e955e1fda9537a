"""Tasks that wait for other tasks."""

import asyncio
import hashlib
from dataclasses import dataclass
from typing import BinaryIO

import pytest

from reparto import After, Context, Fail, NoVerdict, Retry, State, Step, testing


@dataclass
class Page:
    number: int
    text: str


async def ocr(number: int) -> Page:
    if number < 0:
        raise Fail("torn", reason="TORN")
    return Page(number, f"page {number}")


async def merge(ctx: Context) -> str:
    return " / ".join(page.text for page in ctx.results(Page))


@pytest.fixture
def worker(worker):
    worker.task("ocr")(ocr)
    worker.task("merge")(merge)
    return worker


async def test_chain_pipes_results_unless_a_step_has_a_payload(client, worker):
    @worker.task("append")
    async def append(ctx: Context, end: str) -> str:
        return ctx.inputs[0].result(str) + end

    async with worker:
        id = await client.chain(Step("echo", "a"), "echo", Step("append", "b"), "echo", id="c")
        assert (id, await client.wait(id, returns=str)) == ("c", "ab")
        assert (await client.get("c.3")).after == ("c.2",)


async def test_join_gets_typed_results_in_the_order_of_the_items(client, worker):
    id = await client.map_join("ocr", range(1200), "merge")
    waiting = await client.get(id)
    assert (waiting.state, waiting.waiting) == (State.SCHEDULED, 1200)
    async with worker:
        assert await client.wait(id, returns=str) == " / ".join(f"page {n}" for n in range(1200))
        assert await client.wait(await client.map_join("ocr", [], "merge")) == b""


async def test_failure_cancels_the_join_unless_it_always_runs(client, worker):
    @worker.task("report")
    async def report(ctx: Context) -> list[str]:
        return [f"{input.state.name} {input.reason}" for input in ctx.inputs]

    async with worker:
        with pytest.raises(NoVerdict) as raised:
            await client.wait(await client.map_join("ocr", [1, -1], "merge", id="book"))
        assert raised.value.reason == "DEPENDENCY_FAILED"
        assert (await client.get("book")).cause_id == "book.2"
        id = await client.map_join("ocr", [1, -1], Step("report", after=After(always=True)))
        assert await client.wait(id, returns=list[str]) == ["SUCCEEDED ", "FAILED TORN"]


async def test_concurrent_calls_keep_a_task_behind_its_dependency(client, worker):
    large = b"x" * (1 << 20)  # fills a request
    calls = [client.enqueue("echo", large, id="t0")]
    calls += [client.enqueue("echo", large, id=f"t{n}", after=f"t{n - 1}") for n in range(1, 8)]
    assert await asyncio.gather(*calls) == [f"t{n}" for n in range(8)]


async def test_second_attempt_of_a_handler_joins_the_graph_of_the_first(client, worker):
    numbers = []

    @worker.task("count")
    async def count(number: int) -> Page:
        numbers.append(number)
        return await ocr(number)

    @worker.task("split")
    async def split(ctx: Context, pages: int) -> str:
        id = await ctx.client.map_join("count", range(pages), "merge", id=ctx.child_id("book"))
        if ctx.attempt == 1:
            raise Retry("once more")
        return id

    @worker.task("split-plain")
    def split_plain(ctx: Context) -> str:
        return ctx.sync_client.chain(Step("echo", "plain"), "echo", id=ctx.child_id("next"))

    async with worker:
        book = await client.run("split", 2, id="upload", returns=str)
        assert (book, await client.wait(book)) == ("upload:book", b"page 0 / page 1")
        assert sorted(numbers) == [0, 1]
        assert await client.wait(await client.run("split-plain", returns=str)) == b"plain"


@pytest.fixture
def flags(request, tmp_path):
    blobs = ["--blobs", f"file:{tmp_path}/blobs", "--http=127.0.0.1:0"]
    return blobs if "large" in request.node.name else []


async def test_large_results_reach_a_join(client, worker):
    @worker.task("zeros")
    async def zeros(size: int) -> bytes:
        return bytes(size)

    @worker.task("sizes")
    async def sizes(ctx: Context, _: bytes) -> list[int]:
        with ctx.inputs[0].result(BinaryIO) as file:
            return [len(file.read()), *map(len, ctx.results(bytes))]

    async with worker:
        id = await client.map_join("zeros", [4 << 20, 3], Step("sizes", b"x"))
        assert await client.wait(id, returns=list[int]) == [4 << 20, 4 << 20, 3]


async def test_invalid_graphs_are_refused_before_anything_is_stored(client):
    for error, text, call in [
        (ValueError, "no step", client.chain()),
        (TypeError, "give its name", client.chain(["a", "b"])),
        (ValueError, "step 2 has an after", client.chain("a", Step("b", after="x"), id="g")),
        (ValueError, "more than 10000", client.map_join("a", range(10_001), "b", id="g")),
        (TypeError, "invalid items", client.map_join("a", "text", "b", id="g")),
        (TypeError, "invalid after", client.enqueue("a", after={"x"}, id="g.1")),
        (NoVerdict, "nobody", client.enqueue("a", after="nobody", id="g.1")),
    ]:
        with pytest.raises(error, match=text):
            await call
    with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
        await client.get("g.1")


def test_handlers_can_be_tested_with_inputs():
    assert testing.call(merge, inputs=[Page(1, "a"), Page(2, "b")]) == "a / b"
    for value, reason in (Fail("torn"), "DEPENDENCY_FAILED"), ([1], "INVALID_PAYLOAD"):
        with pytest.raises(Fail) as raised:
            testing.call(merge, inputs=[value])
        assert raised.value.reason == reason


def test_child_ids_are_valid_for_any_parent():
    def child(ctx: Context) -> str:
        return ctx.child_id("x")

    assert testing.call(child, task_id="a@finish-1") == "a:finish-1:x"
    digest = hashlib.sha256(b"p" * 128).hexdigest()[:32]
    assert testing.call(child, task_id="p" * 128) == f"{'p' * 31}-{digest}:x"
