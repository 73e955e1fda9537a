"""crashWorker of crash_worker_test.go on the Python SDK. Arguments: ADDRESS WORKER_ID JOURNAL"""

import asyncio
import contextlib
import json
import os
import signal
import sys
from datetime import datetime, timezone
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[4] / "sdk" / "python"))

from reparto import Context, Fail, Retry, Worker

address, worker_id, path = sys.argv[1:]
journal = open(path, "ab", buffering=0)
worker = Worker(address, id=worker_id, slots=4, prefetch=2, drain_timeout="300ms")


@contextlib.contextmanager
def recorded(ctx):
    def write(**event):
        event.update(TaskID=ctx.task_id, Attempt=ctx.attempt, WorkerID=worker_id)
        event.update(At=datetime.now(timezone.utc).isoformat())
        journal.write(json.dumps(event).encode() + b"\n")

    write()
    try:
        yield
    except BaseException as error:
        write(Ended=True, Error=repr(error))
        raise
    write(Ended=True)


def seconds(work, attempt):
    return 86400 if (work["Behavior"], attempt) == ("hangs", 1) else work["Takes"] / 1e9


def finish(work, attempt):
    match work["Behavior"], attempt:
        case ("asks twice", 1 | 2) | ("asks always", _):
            raise Retry("try again", reason="AGAIN")
        case "fails", _:
            raise Fail("refused", reason="REFUSED")
        case "panics", _:
            raise RuntimeError("as asked")
        case ("kills once", 1) | ("kills workers", _):
            os.kill(os.getpid(), signal.SIGKILL)
    return str(work["X"] + work["Y"]).zfill(work["Digits"])


@worker.task("sum")
async def on_the_loop(ctx: Context, work: dict) -> str:
    with recorded(ctx):
        await asyncio.sleep(seconds(work, ctx.attempt))
        return finish(work, ctx.attempt)


@worker.task("sum.paused")
def in_a_thread(ctx: Context, work: dict) -> str:
    with recorded(ctx):
        ctx.sleep(seconds(work, ctx.attempt))
        return finish(work, ctx.attempt)


worker.run()
