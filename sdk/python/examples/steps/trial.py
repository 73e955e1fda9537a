"""A trial of 30 days, with a reminder three days before its end.

It needs a balancer: $REPARTO_BALANCER or localhost. It starts a trial, and subscribes at once.
"""

import asyncio

from reparto import Client, Context, WaitTimeout, Worker

worker = Worker()


async def mail(user: str, text: str) -> None:
    print(f"to {user}: {text}")


async def charge(user: str, plan: str, key: str) -> str:
    """A real one would pass the key to its provider, and may raise ConnectionError."""
    return f"{user} has paid for {plan}"


@worker.job("trial")
async def trial(ctx: Context, user: str) -> str:
    await ctx.step("welcome", lambda: mail(user, "your trial has begun"))
    try:
        plan = await ctx.receive("early", "subscribed", timeout="27d", returns=str)
    except WaitTimeout:
        await ctx.step("remind", lambda: mail(user, "three days are left"))
        try:
            plan = await ctx.receive("late", "subscribed", timeout="3d", returns=str)
        except WaitTimeout:
            return f"the trial of {user} has ended"
    return await ctx.step(
        "charge",
        lambda: charge(user, plan, ctx.step_key()),
        attempts=5,
        backoff="2s",
        timeout="30s",
        retry_on=ConnectionError,
    )


async def main() -> None:
    async with worker, Client() as client:
        id = await client.enqueue(trial, "ada")
        await client.send(id, "subscribed", "the yearly plan")
        print(await client.wait(id))


if __name__ == "__main__":
    asyncio.run(main())
