"""The program of stories_test.go on the Python SDK. Its arguments are ADDRESS and PHASE."""

import asyncio
import sys
from collections.abc import Awaitable, Callable

from reparto import Context, Fail, WaitTimeout, Worker

address, phase = sys.argv[1:]
begins = phase == "begin"
worker = Worker(address, slots=16)


class DeclinedError(Exception):
    def __init__(self, code: int) -> None:
        super().__init__("the card is declined")
        self.code = code


def effect(ctx: Context, name: str, failure: Exception | None) -> Callable[[], Awaitable[str]]:
    """Return the function of a step, which has the given failure only in the phase "begin"."""

    async def action() -> str:
        print("effect", ctx.task_id, name, flush=True)
        if begins and failure:
            raise failure
        return name

    return action


async def step(ctx: Context, name: str, failure: Exception | None = None) -> str:
    return await ctx.step(name, effect(ctx, name, failure))


async def halt(ctx: Context, place: str) -> None:
    """Stop the run at a place, and then take the step "last"."""
    print("halts", ctx.task_id, flush=True)
    if place == "crash":
        if begins:
            await asyncio.Event().wait()
    elif place == "bug":
        if begins:
            raise RuntimeError("a bug")
    else:
        await ctx.receive("halt", "continue", returns=str)
    await step(ctx, "last")


@worker.task("python.saga")
async def saga(ctx: Context, place: str) -> str:
    await step(ctx, "reserve")
    charge = effect(ctx, "charge", DeclinedError(402))
    try:
        await ctx.step("charge", charge, attempts=2, backoff="1ms")
    except DeclinedError as error:
        await step(ctx, "release")
        refusal = f"{error.code} {error}"
    else:
        return "paid"
    await halt(ctx, place)
    return refusal


@worker.task("python.payouts")
async def payouts(ctx: Context, place: str) -> str:
    ways = []
    for person in "ann", "bob":
        try:
            way = await step(ctx, f"card/{person}", PermissionError(13, "the card is blocked"))
        except PermissionError:
            way = await step(ctx, f"bank/{person}")
        ways.append(way)
    await halt(ctx, place)
    return " ".join(["by", *ways])


@worker.task("python.race")
async def race(ctx: Context, place: str) -> str:
    decided = asyncio.Event()

    async def slow() -> str:
        await decided.wait()
        return await effect(ctx, "slow", None)()

    offers = [asyncio.ensure_future(call) for call in (ctx.step("slow", slow), step(ctx, "fast"))]
    arrivals = asyncio.as_completed(offers)
    winner = await next(arrivals)
    await step(ctx, f"accept/{winner}")
    decided.set()
    loser = await next(arrivals)
    await halt(ctx, place)
    return f"{winner} before {loser}"


@worker.task("python.chat")
async def chat(ctx: Context, place: str) -> str:
    first = await ctx.receive("first", "message", returns=str)
    try:
        await ctx.receive("early", "rating", timeout="1ms", returns=str)
    except WaitTimeout:
        await step(ctx, "remind")
    else:
        return "rated in time"
    await halt(ctx, place)
    second = await ctx.receive("second", "message", returns=str)
    unread = await ctx.close_inbox("close")
    return " ".join([first, second, *(signal.value(str) for signal in unread)])


@worker.task("python.booking")
async def booking(ctx: Context, place: str) -> str:
    for part in "flight", "hotel":
        await ctx.on_abort(f"undo/{part}", "python.undo", f"{ctx.task_id} undo/{part}")
        await step(ctx, part)
    await halt(ctx, place)
    if place == "refusal":
        raise Fail("the visa is refused", reason="NO_VISA")
    return "booked"


@worker.task("python.undo")
async def undo(what: str) -> None:
    print("effect", what, flush=True)


worker.run()
