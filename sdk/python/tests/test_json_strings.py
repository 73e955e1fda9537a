"""A payload that its sender has marked as a JSON string."""

import uuid
import zlib
from typing import Any, Literal

import pytest
from runs import runs_fixture

from reparto import Context, Step

__all__ = ["runs_fixture"]

KEY = "reparto-json-string"
ADA = {KEY: "3100888287"}  # the tests of the other SDKs expect the same mark for "Ada"
ID = uuid.UUID(int=7)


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
