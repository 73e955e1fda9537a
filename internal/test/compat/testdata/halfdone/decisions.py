"""A program of stories_test.go on the Python SDK. Its arguments are ADDRESS and PHASE."""

import sys

from reparto import Context, Worker

address, phase = sys.argv[1:]
begins = phase == "begin"
worker = Worker(address, slots=16)


async def step(ctx: Context, name: str, *, decision: bool = False) -> None:
    """A decision fails in the phase "begin"."""

    async def action() -> None:
        print("effect", ctx.task_id, name, flush=True)
        if begins and decision:
            raise PermissionError("the card is blocked")

    await ctx.step(name, action, decision=decision)


@worker.task("python.fallback")
async def fallback(ctx: Context, _: str) -> str:
    """End with the error of a decision, which would repeat any other step."""
    try:
        await step(ctx, "card", decision=True)
    except PermissionError:
        await step(ctx, "bank")
        print("halts", ctx.task_id, flush=True)
        if begins:
            raise
        await step(ctx, "last")
        return "by bank"
    return "by card"


@worker.task("python.rounds")
async def rounds(ctx: Context, before: str) -> str:
    """Add a message to the payload in each of three lives, and halt in the second."""
    message = await ctx.receive("next", ["message", "other"])
    await step(ctx, "reply")
    heard = f"{before} {message.value(str)}"
    if heard.count(" ") == 2:
        await ctx.receive("halt", "continue", returns=str)
    if heard.count(" ") < 3:
        await ctx.begin_again(heard)
    return heard


worker.run()
