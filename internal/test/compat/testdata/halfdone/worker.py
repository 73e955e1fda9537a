"""The program of halfdone_test.go on the Python SDK. Its arguments are ADDRESS and PHASE."""

import asyncio
import sys
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

from reparto import Child, ChildFailed, Context, Fail, Worker

address, phase = sys.argv[1:]
begins = phase == "begin"
worker = Worker(address, slots=8)


@dataclass
class Order:
    item: str
    count: int
    price: Decimal
    weight: float
    placed: datetime
    customer: UUID
    tags: dict[str, tuple[int, ...]]
    gift: bool | None


PLACED = Order(
    item="größe <&> 😀",
    count=2**62 + 1,
    price=Decimal("0.10"),
    weight=0.1,
    placed=datetime(2026, 1, 31, 18, 0, 0, 7, timezone.utc),
    customer=UUID(int=7),
    tags={"sizes": (1, 2)},
    gift=None,
)


def say(*words: str) -> None:
    print(" ".join(words), flush=True)


async def double(ctx: Context, n: int) -> int:
    say("effect", ctx.function)
    return 2 * n


worker.task("python.double")(double)
if not begins:
    worker.task("python.late")(double)


@worker.task("python.refuse")
async def refuse(ctx: Context) -> None:
    say("effect", ctx.function)
    raise Fail("sold out", reason="NO_STOCK")


async def step(ctx: Context, name: str, value: object, **options: type) -> object:
    def action():
        say("effect", ctx.task_id, name)
        return value

    return await ctx.step(name, action, **options)


async def save_values(ctx: Context) -> None:
    saved = [
        await step(ctx, "order", PLACED, returns=Order),
        await step(ctx, "bytes", b"\x00\xff", returns=bytes),
        await step(ctx, "text", "42", returns=str),
        await step(ctx, "untyped", {"a": [1, "2"]}),
        await step(ctx, "untyped-text", "42"),
        await step(ctx, "nothing", None),
    ]
    if saved != [PLACED, b"\x00\xff", "42", {"a": [1, "2"]}, "42", None]:
        raise Fail(f"the saved values are {saved}")
    for cursor in range(ctx.saved("cursor", 0), 2):
        say("effect", ctx.task_id, "cursor")
        await ctx.checkpoint("cursor", cursor + 1)


async def halt(ctx: Context, place: str, ask: Child) -> None:
    say("halts", ctx.task_id)
    if place == "sleep":
        rest = timedelta(minutes=1) if begins else timedelta(days=50 * 365)
        await ctx.sleep_durably("rest", rest)
    elif place == "question":
        await ask.result()
    elif place == "crash":
        if begins:
            await asyncio.Event().wait()
        await step(ctx, "interrupted", "done")


@worker.task("python.order")
async def place_order(ctx: Context, place: str) -> str:
    await save_values(ctx)
    try:
        refusal = await ctx.call("refused", "python.refuse")
    except ChildFailed as error:
        refusal = error.reason
    ask = await ctx.start("ask", "approve", manual=True, returns=str)
    parts = await ctx.start_all("part", "python.double", [1, 2], returns=int)
    await ctx.wait_all(parts)
    first = await ctx.wait_any("first", [ask, parts[0]])
    late = await ctx.start("late", "python.late", 3, returns=int)
    await halt(ctx, place, ask)
    results = await ctx.wait_all([*parts, late, ask])
    await step(ctx, "last", "done")
    return f"{refusal} {first.name} [{' '.join(map(str, results))}]"


worker.run()
