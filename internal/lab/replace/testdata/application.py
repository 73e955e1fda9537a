"""The application of application_test.go in Python. Arguments: worker|client ADDRESS"""

import asyncio
import sys
import time
from pathlib import Path

from reparto import Context, SyncClient, Worker

PACE = 0.05
role, address = sys.argv[1:]


def report(kind: str, task_id: str) -> None:
    print(kind, task_id, time.time_ns() // 1_000_000, flush=True)


async def run_short(ctx: Context, _: bytes) -> None:
    report("short", ctx.task_id)


async def run_long(ctx: Context, quoted: bytes) -> None:
    file = Path(quoted.decode().strip('"'))

    async def hold() -> None:
        report("long", ctx.task_id)
        while not await asyncio.to_thread(file.exists):  # noqa: ASYNC110 (a file has no event)
            await asyncio.sleep(PACE)

    await ctx.step("before", lambda: None)
    await ctx.step("hold", hold)


if role == "worker":
    worker = Worker(address, slots=8)
    worker.job("short-python")(run_short)
    worker.job("long-python")(run_long)
    worker.run()
else:
    with SyncClient(address) as client:
        while True:
            report("enqueued", client.enqueue("short-python", b""))
            time.sleep(PACE)
