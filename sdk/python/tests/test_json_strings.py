"""A payload or a result that its sender has marked as a JSON string."""

import asyncio
import io
import uuid
import zlib
from pathlib import Path
from typing import Any, Literal

import pytest
from runs import runs_fixture

from reparto import Callback, Context, Step, Worker, testing

__all__ = ["runs_fixture"]

KEY = "reparto-json-string"
ADA = {KEY: "3100888287"}  # the tests of the other SDKs expect the same mark for "Ada"
ID = uuid.UUID(int=7)
LONG = Path("a" * (4 << 20))  # it is a JSON string that goes to the blob store


@pytest.fixture
def flags(tmp_path):
    return [f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0"]


@pytest.mark.parametrize(
    ("kind", "payload", "metadata", "value"),
    [
        (str, '"Ada"', ADA, "Ada"),
        (Literal["Ada"], '"Ada"', ADA, "Ada"),
        (Any, '"Ada"', ADA, "Ada"),
        (str | None, '""', {KEY: str(zlib.crc32(b'""'))}, ""),
        (bytes, '"Ada"', ADA, b'"Ada"'),
        (str, '"Ada"', {}, '"Ada"'),
        (str, '"Bob"', ADA, '"Bob"'),
    ],
)
async def test_only_the_payloads_own_mark_removes_quotes(runs, kind, payload, metadata, value):
    got = []

    async def main(ctx: Context, given: kind) -> int:
        got.append((given, ctx.metadata))
        return 1

    await runs.run(main, payload=payload, metadata=metadata)
    assert got[0] == (value, {})


async def test_repeat_without_the_mark_joins(runs):
    await runs.client.enqueue("f", '"Ada"', id="t", metadata=ADA)
    assert await runs.client.enqueue("f", '"Ada"', id="t") == "t"


async def test_each_life_has_the_mark_of_its_payload(runs):
    lives = {"Ada": '"Ada"', '"Ada"': ID}

    async def main(ctx: Context, given: str) -> list[str]:
        if given in lives:
            await ctx.begin_again(lives[given])
        return [given]

    assert await runs.run(main, payload='"Ada"', metadata=ADA) == [str(ID)]
    assert (await runs.client.get("main")).begun_again == 2


async def test_value_that_python_sends_as_a_json_string_is_marked(runs):
    @runs.worker.task("echo")
    async def echo(text: str) -> str:
        return text

    async def main(ctx: Context) -> list[str]:
        return [(await ctx.call("child", "echo", ID)).decode()]

    client = runs.client
    assert await runs.run(main) == [str(ID)]
    assert await client.submit("echo", ID, returns=str) == str(ID)
    assert await client.submit(echo, ID) == str(ID)
    assert await client.run(echo, ID) == str(ID)
    assert await client.wait(await client.enqueue(echo, ID)) == str(ID)
    assert await client.wait(await client.chain(Step(echo, ID)), returns=str) == str(ID)


@pytest.mark.parametrize(
    ("value", "text"), [(ID, str(ID)), ('"Bob"', '"Bob"'), ([ID], f'["{ID}"]')]
)
async def test_each_reader_gets_a_result_as_it_was_returned(runs, value, text):
    called_back = asyncio.Queue()

    @runs.worker.task("give")
    async def give() -> object:
        return value

    @runs.worker.task("mail")
    async def mail(ctx: Context, to: str) -> str:
        assert KEY not in ctx.metadata
        return f"<{to}>"

    @runs.worker.task("notify")
    async def notify(result: str) -> None:
        called_back.put_nowait(result)

    @runs.worker.task("join")
    async def join(ctx: Context) -> list[str]:
        return ctx.results(str)

    async def main(ctx: Context) -> list[str]:
        child = await ctx.call("child", "give", returns=str)
        await ctx.sleep_durably("replay", 0.001)
        return [child]

    client = runs.client
    await runs.start(main)
    if not runs.real:
        await client.drain(delayed=True)
    assert await runs.result() == [text]
    assert await client.submit("give", returns=str) == text
    assert await client.submit("give", returns=str, idempotent=True) == text
    assert await client.stream("give", returns=str).result() == text
    assert await client.run("give", id="t", returns=str, on_finish=Callback("notify")) == text
    assert await client.wait((await client.get("t")).callback_id) == b""
    assert await called_back.get() == text
    assert await client.run("join", after="t", returns=list[str]) == [text]
    assert await client.wait(await client.chain(Step("give"), "mail"), returns=str) == f"<{text}>"


async def test_readers_of_bytes_and_of_other_types_get_what_they_did(runs):
    async def main() -> uuid.UUID:
        return ID

    assert await runs.run(main) == str(ID)
    assert await runs.client.wait("main", returns=uuid.UUID) == ID
    for result in await runs.client.wait("main"), await runs.client.submit("main"):
        assert (type(result), result) == (bytes, f'"{ID}"'.encode())


async def test_answer_has_the_mark(runs):
    await runs.client.enqueue("question", id="t", manual=True)
    await runs.client.answer("t", ID)
    assert await runs.client.wait("t", returns=str) == str(ID)


async def test_fake_reads_recorded_payloads_as_a_handler_does():
    fake = testing.FakeClient()
    await fake.enqueue("mail", ID)
    await fake.enqueue("mail", '"Bob"')
    assert fake.payloads("mail", str) == [str(ID), '"Bob"']
    assert fake.payloads("mail") == [f'"{ID}"'.encode(), b'"Bob"']


async def test_recorded_payload_keeps_its_mark_in_a_later_life():
    worker = Worker("unused:1")

    @worker.task("main")
    async def main(ctx: Context, given: str) -> None:
        if given != "again":
            await ctx.begin_again("again")

    fake = testing.FakeClient(worker)
    await fake.run("main", ID)
    assert fake.payloads("main", str) == [str(ID)]


async def test_result_in_the_blob_store_has_the_mark(client, worker):
    @worker.task("give")
    async def give() -> Path:
        return LONG

    @worker.task("measure")
    async def measure(text: str) -> int:
        return len(text)

    @worker.task("parent")
    async def parent(ctx: Context) -> int:
        return len(await ctx.call("child", "give", returns=str))

    async with worker:
        sizes = [
            len(await client.run("give", id="t", returns=str, on_finish=Callback("measure"))),
            await client.wait((await client.get("t")).callback_id, returns=int),
            await client.wait(await client.chain(Step("give"), "measure"), returns=int),
            await client.run("parent", returns=int),
            len(await client.submit("give", io.BytesIO(bytes(4 << 20)), returns=str)),
        ]
    assert sizes == [4 << 20] * 5
