"""Lets `conform` examine this SDK; docs/internals/sdk-drivers.md describes the protocol."""

import asyncio
import contextlib
import json
import logging
import os
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any, Callable, NoReturn

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from calls import Calls, TryError
from handlers import POLICIES, Handler

import reparto

Op = dict[str, Any]

FEATURES = ["steps", "journal", "manual", "unique", "reschedule", "timeouts", "tries", "step-names"]
FEATURES += ["pages", "clean-up", "signals", "questions", "replay", "probe", "jobs", "streams"]
FEATURES += ["limits"]

releases: dict[str, Callable[[], object]] = {}


class ExamError(Exception):
    pass


class Unprintable(Exception):
    def _refuse(self, *args: object) -> NoReturn:
        raise RuntimeError("this error can't be read")

    __getattribute__ = __str__ = __repr__ = _refuse


def emit(event: str, **fields: object) -> None:
    print(json.dumps({"ev": event, **fields}), flush=True)


def follow(apply: Callable[[Op], object]) -> None:
    """Apply each further operation, and end the process after the last."""
    for line in sys.stdin:
        apply(json.loads(line))
    os._exit(0)


def options(op: Op, *names: str) -> Op:
    """Return those of the named fields that are set, with milliseconds as seconds."""
    durations = {name: op[f"{name}_ms"] / 1000 for name in names if op.get(f"{name}_ms")}
    return {name: op[name] for name in names if op.get(name)} | durations


def job_options(given: Op) -> Op:
    times = "attempt_timeout", "time_to_live", "retention", "failed_retention"
    found = options(given, "max_attempts", "priority", *times)
    if "backoff" in given:
        fields = options(given["backoff"], "initial", "maximum", "multiplier", "jitter")
        found["backoff"] = reparto.Backoff(**fields)
    if "on_finish" in given:
        found["on_finish"] = reparto.Callback(given["on_finish"])
    return found


def credentials(op: Op) -> Op:
    files = options(op, "ca_file", "cert_file", "key_file")
    return {"tls": bool(files) and reparto.TLS(**files), "token_file": op.get("token_file")}


async def handle(ctx: reparto.Context, payload: bytes) -> str:
    order: Op = json.loads(payload)
    loop, released = asyncio.get_running_loop(), asyncio.Event()
    releases[ctx.task_id] = lambda: loop.call_soon_threadsafe(released.set)
    emit("begin", task=ctx.task_id, attempt=ctx.attempt)
    try:
        return await obey(ctx, order, released)
    finally:
        releases.pop(ctx.task_id, None)
        emit("end", task=ctx.task_id, cause=ctx.cancel_reason)


async def obey(ctx: reparto.Context, order: Op, released: asyncio.Event) -> str:
    message, n = order.get("message", ""), int(order.get("n", 0))
    match order["do"]:
        case "big":
            return "x" * n
        case "echo_metadata":
            return json.dumps(ctx.metadata)
        case "echo_inputs":
            return ",".join(f"{i.id}={i.reason or i.result(str)}" for i in ctx.inputs)
        case "echo_task":
            return f"{ctx.key}/{ctx.priority}"
        case "emit":
            for i in range(1, n + 1):
                await ctx.emit(str(i).ljust(order.get("size", 0), "."))
                emit("emitted", task=ctx.task_id, n=i)
            if message:
                ctx.log(message)
            if order.get("hang"):
                await released.wait()
        case "run":
            calls = Calls(ctx, released, lambda name: emit("step", task=ctx.task_id, text=name))
            return await calls.make_all(order["calls"])
        case "handler":
            handler = Handler(ctx, lambda name: emit("step", task=ctx.task_id, text=name))
            return await handler.run(order["calls"])
        case "unprintable":
            raise Unprintable
        case "caused":
            raise RuntimeError(message) from OSError(order["value"])
        case "fail":
            raise reparto.Fail(message, **options(order, "reason"))
        case "retry":
            raise reparto.Retry(message, **options(order, "after"))
        case "typed":
            raise reparto.Fail(message) from ExamError(message)
        case "snooze":
            raise reparto.Snooze(order["after_ms"] / 1000)
        case "panic":
            raise RuntimeError(message)
        case "bad_text":
            raise RuntimeError("bad \udcff text")
        case "hang":
            await released.wait()
        case "progress":
            ctx.progress(n, message)
            await released.wait()
        case "ignore_cancel":
            while not released.is_set():
                with contextlib.suppress(asyncio.CancelledError):
                    await released.wait()
        case "until_cancelled":
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
        case "program":
            child = await asyncio.create_subprocess_exec("cat", stdin=subprocess.PIPE)
            emit("program", task=ctx.task_id, n=child.pid)
            if status := await child.wait():
                raise subprocess.CalledProcessError(status, "cat")
        case "block":
            while not os.path.exists(order["file"]):
                time.sleep(0.01)
    return str(order.get("value", ""))


def run_worker(start: Op) -> None:
    settings = options(start, "id", "slots", "prefetch", "drain_timeout", "stall_timeout")
    worker = reparto.Worker(start["balancer"], **settings, **credentials(start))
    for function in start["functions"]:
        worker.task(function, retry_on=POLICIES.get(function, TryError))(handle)

    def apply(op: Op) -> None:
        if op["op"] == "stop":
            worker.stop()
        elif release := releases.get(op["task"]):
            release()

    threading.Thread(target=follow, args=[apply], daemon=True).start()
    try:
        worker.run()
        emit("exit", error=None)
    except reparto.WorkerError as error:
        emit("exit", error=str(error))


async def read_output(client: reparto.Client, op: Op) -> Op:
    given = options(op, "after", "kinds")
    async for item in client.output(op["id"], follow=bool(op.get("follow")), **given):
        if item.kind != "marker":
            fields = {name: getattr(item, name) for name in ("position", "kind", "text")}
            fields |= {"restarted": item.restarted, "skipped": item.skipped}
            fields |= {"step": item.step, "restarted_step": item.restarted_step}
            percent = item.progress.percent if item.progress else 0
            emit("item", call=op["call"], n=percent, **fields)
    return {}


async def read_stream(answer: reparto.Stream[str], op: Op) -> Op:
    async for piece in answer:
        emit("item", call=op["call"], text=piece.text)
        if op.get("after_piece") == "stall":
            await asyncio.Future()
        if op.get("after_piece") == "leave":
            break
    return {"result": await answer.result()}


async def perform(client: reparto.Client, op: Op) -> Op:
    if op["op"] == "output":
        return await read_output(client, op)
    if op["op"] == "wait":
        return {"result": await client.wait(op["id"], returns=str)}
    if op["op"] == "answer":
        reason = op.get("reason") or None
        await client.answer(op["id"], None if reason else op.get("payload"), fail=reason)
        return {}
    if op["op"] == "send":
        await client.send(op["id"], op["signal"], op.get("payload"), id=op.get("signal_id", ""))
        return {}
    if op["op"] == "retry":
        repeats = options(op, "repeat", "repeat_failed", "drop_signal", "dry_run")
        await client.retry(op["id"], from_name=op.get("from"), **repeats)
        return {}
    if op["op"] == "reschedule":
        await client.reschedule(op["id"], **options(op, "delay"))
        return {}
    if op["op"] in ("update_limits", "set_limits"):
        change = getattr(client, op["op"])
        await change(op["function"], reparto.Limits(max_running=op["max_running"]))
        return {}
    function, payload = op["function"], op.get("payload", "")
    if op["op"] == "enqueue_job":
        job = reparto.Job[list[str]](function, **job_options(op.get("definition", {})))
        return {"task": await client.enqueue(job, [payload], **job_options(op.get("options", {})))}
    if op["op"] == "chain":
        steps = [reparto.Step(function, payload), *[function] * (op["steps"] - 1)]
        return {"task": await client.chain(*steps, id=op["id"])}
    if op["op"] == "map_join":
        items = [payload] * op["steps"]
        return {"task": await client.map_join(function, items, function, id=op["id"])}
    given = options(op, "id", "metadata", "priority", "max_attempts", "manual", "unique")
    if op["op"] == "outbox_row":
        row = reparto.outbox_row(function, payload, **given, **options(op, "delay"))
        return {"result": row.args[2]}
    if op["op"] == "enqueue":
        return {"task": await client.enqueue(function, payload, **given, **options(op, "delay"))}
    given |= options(op, "timeout", "idempotent")
    if op["op"] == "stream":
        return await read_stream(client.stream(function, payload, returns=str, **given), op)
    return {"result": await client.submit(function, payload, returns=str, **given)}


def outcome(call: asyncio.Task[Op]) -> Op:
    try:
        return call.result()
    except asyncio.CancelledError:
        return {"kind": "cancelled"}
    except reparto.TaskFailed as error:
        return {
            "kind": "failed",
            "reason": error.reason,
            "message": error.message,
            "error_type": error.error_type,
        }
    except reparto.TaskFateUnknown:
        return {"kind": "fate_unknown"}
    except reparto.NoVerdict as error:
        return {
            "kind": "cancelled" if error.reason == "CANCELLED" else "no_verdict",
            "code": error.code,
            "reason": error.reason,
            "message": error.message,
            "retry_after_ms": round((error.retry_after or 0) * 1000),
        }


async def run_client(connect: Op) -> None:
    loop = asyncio.get_running_loop()
    calls: dict[int, asyncio.Task[Op]] = {}

    def apply(op: Op) -> None:
        number = op.get("call", 0)
        if op["op"] == "cancel":
            calls[number].cancel()
        else:
            calls[number] = loop.create_task(perform(client, op))
            calls[number].add_done_callback(lambda call: emit("done", call=number, **outcome(call)))

    async with reparto.Client(connect["balancer"], **credentials(connect)) as client:
        await asyncio.to_thread(follow, lambda op: loop.call_soon_threadsafe(apply, op))


if __name__ == "__main__":
    logging.basicConfig()
    emit("hello", sdk="Python", features=FEATURES)
    match json.loads(sys.stdin.readline() or "{}"):
        case {"op": "start"} as first:
            run_worker(first)
        case {"op": "connect"} as first:
            asyncio.run(run_client(first))
