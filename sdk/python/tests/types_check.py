"""What users' type checkers see. mypy checks this file, and reports an `ignore` that is unused."""

from typing import BinaryIO

from typing_extensions import assert_type

from reparto import Client, Worker


@Worker().task("length")
def length(text: str) -> int:
    return len(text)


async def calls(client: Client) -> None:
    assert_type(length("a"), int)
    assert_type(await client.submit("f", "x", timeout="1s"), bytes)
    assert_type(await client.submit("f", returns=list[int]), list[int])
    assert_type(await client.wait("id", returns=BinaryIO), BinaryIO)
    assert_type(Client.sync().run("f", returns=str, delay=5), str)
    await client.submit("f", delay=5)  # type: ignore[call-overload]
    await client.enqueue("f", priority="high")  # type: ignore[arg-type]
