"""An order that is charged once, although it is retried after its clean-up.

It needs a balancer: $REPARTO_BALANCER or localhost. The bank takes the money, but its first two
replies are lost.
"""

import asyncio
import contextlib

from reparto import Client, Context, TaskFailed, Worker

worker = Worker()
requests: list[str] = []


def reserve(item: str) -> None:
    print("reserved the", item)


def charge(key: str) -> None:
    if key not in requests:
        print("charged")
    requests.append(key)
    if len(requests) <= 2:
        raise TimeoutError("the bank has not answered")


@worker.task("buy")
async def buy(ctx: Context, item: str) -> str:
    key = await ctx.step("key", ctx.step_key)  # before the first clean-up
    await ctx.on_abort("undo", "release", item)
    await ctx.step("reserve", lambda: reserve(item), attempts=3)
    await ctx.step("charge", lambda: charge(key), attempts=2, backoff="100ms")
    return f"sold the {item}"


@worker.task("release")
async def release(item: str) -> None:
    print("released the", item)


async def main() -> None:
    async with worker, Client() as client:
        id = await client.enqueue(buy, "lamp")
        with contextlib.suppress(TaskFailed):
            await client.wait(id)
        async for clean_up in client.list(parent_id=id):
            await client.wait(clean_up.id)
        await client.retry(id, from_name="reserve")
        print(await client.wait(id, returns=str))


if __name__ == "__main__":
    asyncio.run(main())
