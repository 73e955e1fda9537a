"""runs/main.mjs for Reparto's Python SDK. It waits for all runs."""

import asyncio
import functools
import json
import os
import time

import reparto

STEPS = 10
config = json.loads(os.environ["REPARTO_PEERS_ROLE"])
worker = reparto.Worker(config["Addresses"][0], slots=1000)


async def work(n: int) -> int:
    return n + 1


@worker.task("steps")
async def steps(ctx: reparto.Context, size: int) -> int:
    n = 0
    while n < size:
        n = await ctx.step(str(n), functools.partial(work, n))
    return n


@worker.task("parent")
async def parent(ctx: reparto.Context, size: int) -> int:
    return sum(await ctx.wait_all(await ctx.start_all("each", "child", [0] * size, returns=int)))


async def rate(client: reparto.Client, callers: int, children: int, seconds: float) -> float:
    """Begin runs for so long, and return the runs or children a second once all have ended."""
    kind, size = ("parent", children) if children else ("steps", STEPS)
    began = time.monotonic()

    async def caller() -> int:
        runs = 0
        while time.monotonic() - began < seconds:
            result = await client.wait(await client.enqueue(kind, size), returns=int)
            if result != size:
                raise ValueError(f"a run of {size} has returned {result}")
            runs += 1
        return runs

    total = sum(await asyncio.gather(*(caller() for _ in range(callers))))
    return total * (children or 1) / (time.monotonic() - began)


async def main() -> None:
    warmup = config["WarmupMs"] / 1000
    window = config["WindowMs"] / 1000
    worker.task("child")(work)
    async with worker, reparto.Client(config["Addresses"][0]) as client:
        await worker.ready()
        await asyncio.gather(
            *(rate(client, load["Callers"], load["Children"], warmup) for load in config["Warmup"])
        )
        for load in config["Loads"]:
            value = await rate(client, load["Callers"], load["Children"], window)
            os.write(1, json.dumps({"Kind": "rate", "Value": value}).encode() + b"\n")


asyncio.run(main())
