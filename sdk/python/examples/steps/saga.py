"""An order that is undone if its card is declined.

It needs a balancer: $REPARTO_BALANCER or localhost. The card would be accepted at a second try, but
the run has acted on the first answer.
"""

import asyncio

from reparto import Client, Context, Worker

worker = Worker()
answers = iter(["declined", "accepted"])


class CardDeclined(Exception):
    pass


def charge(key: str) -> None:
    """A real one would pass the key to its provider, which then charges once for it."""
    answer = next(answers)
    print("card", answer)
    if answer == "declined":
        raise CardDeclined


def release() -> None:
    print("stock released")


def ship() -> None:
    print("shipped")


@worker.job("checkout")
async def checkout(ctx: Context, order: str) -> str:
    try:
        await ctx.step("charge", lambda: charge(ctx.step_key()), attempts=5, retry_on=OSError)
    except CardDeclined:
        await ctx.step("release", release)
        return await ctx.call("sorry", apologize, order)
    await ctx.step("ship", ship)
    return "on its way"


@worker.job("apologize")
async def apologize(order: str) -> str:
    return f"sorry, no {order}"


async def main() -> None:
    async with worker, Client() as client:
        print(await client.run(checkout, "lamp"))


if __name__ == "__main__":
    asyncio.run(main())
