"""A worker that runs the random workflows that plan_programs_test.go generates.

Arguments: ADDRESS TOKEN

The worker reports each action of a handler, such as a payment, to the Go test. It prints a line of
JSON, and reads the test's answer from standard input.
"""

import asyncio
import json
import sys

from reparto import ChildFailed, Context, Worker

FAILURES = (ConnectionError, ChildFailed)


def report(kind, path, key=""):
    print(json.dumps({"kind": kind, "path": path, "key": key}), flush=True)
    return json.loads(sys.stdin.readline())


async def outcome(x, call):
    try:
        await call
    except FAILURES:
        report("error", x["path"])
        raise
    report("value", x["path"])


async def pay(ctx, x):
    async def call_bank():
        await run_all(ctx, x.get("first", ()))
        if x["millis"]:
            await asyncio.sleep(x["millis"] / 1000)
        if not report("pay", x["path"], ctx.step_key())["paid"]:
            raise ConnectionError(f"{x['name']}: the bank does not answer")

    await outcome(x, ctx.step(x["name"], call_bank, attempts=x["attempts"], backoff=1.01))


async def child(ctx, x):
    await outcome(x, ctx.call(x["name"], x["function"], f"run {x['path']}", max_attempts=1))


async def fallback(ctx, x):
    try:
        await run_all(ctx, x["first"])
    except FAILURES:
        report("handled", x["first"][0]["path"])
        await run_all(ctx, x["then"])


async def batch(ctx, x):
    payloads = [f"run {each['path']}" for each in x["first"]]
    started = await ctx.start_all(x["name"], x["function"], payloads, max_attempts=1)
    failures = {}
    for each, handle in zip(x["first"], started, strict=True):
        try:
            await outcome(each, handle.result())
        except ChildFailed as error:
            failures[each["path"]] = error
    if "then" in x:
        for path in failures:
            report("handled", path)
        await run_all(ctx, x["then"])
    for error in failures.values():
        raise error


async def parallel(ctx, x):
    branches = run_all(ctx, x["first"]), run_all(ctx, x["then"])
    for error in filter(None, await asyncio.gather(*branches, return_exceptions=True)):
        raise error


async def undo(ctx, x):
    await ctx.on_abort(x["name"], x["function"], f"undo {x['path']}")


async def status(ctx, x):
    await ctx.checkpoint(x["name"], 1)


KINDS = {run.__name__: run for run in (pay, child, fallback, batch, parallel, undo, status)}


async def run_all(ctx, program):
    for x in program:
        await KINDS[x["kind"]](ctx, x)


async def handle(ctx: Context, payload: bytes) -> None:
    kind, _, path = payload.decode().partition(" ")
    if kind == "undo":
        report("undo", path)
        return
    path = path if kind == "run" else ""
    await run_all(ctx, report("begin", path, ctx.task_id)["program"])
    report("finish", path)


worker = Worker(sys.argv[1], token=sys.argv[2])
worker.task("ask")(handle)
worker.task("internal")(handle)
worker.run()
