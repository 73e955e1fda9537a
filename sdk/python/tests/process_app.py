"""The worker that test_processes.py runs."""

import asyncio
import ctypes
import hashlib
import logging
import os
import subprocess
import threading
import time
from pathlib import Path
from typing import BinaryIO

from reparto import Context, ProcessDied, Worker

if Path("broken").exists():
    with Path("starts").open("a") as starts:
        starts.write(".")
    raise ImportError("a bad deploy")

worker = Worker(capture_logs=True)


def mark(name, pid=None):
    Path("new").with_suffix(f".{name}").write_text(str(pid or os.getpid()))
    Path("new").with_suffix(f".{name}").rename(name)


@worker.task("run", retry_on=ProcessDied)
def run(ctx: Context) -> str:
    first = ctx.step("pid", os.getpid)
    if first == os.getpid():
        os._exit(1)
    ask = ctx.start("ask", "approve", manual=True, returns=str)
    ctx.wait_all(ctx.start_all("answer", answer, [ask.id] * 5))
    return ask.result()


@worker.task("saga")
def saga(ctx: Context) -> str:
    try:
        ctx.step("charge", lambda: 1 / (ctx.attempt - 1))
    except ZeroDivisionError:
        ctx.step("release", int)
        return f"released, {ctx.call('sorry', pid) > 0}"
    return "shipped"


@worker.task("batch", retry_on=KeyError)
def batch(ctx: Context) -> str:
    try:
        return ctx.step("mail", lambda: 1 / (ctx.attempt - 1) and ctx.step_key(), decision=False)
    except ZeroDivisionError:
        ctx.step("log", int)
    raise Unreadable


class Unreadable(KeyError):
    def __getattribute__(self, name):
        raise OSError(name)


@worker.task("listen")
def listen(ctx: Context) -> int:
    def reply() -> None:
        ctx.emit("part")
        hold("reply")

    ctx.on_abort("undo", pid)
    size = sum(len(ctx.receive(f"part/{n}", "part")) for n in range(5))
    ctx.step("reply", reply)
    return size + len(ctx.receive("last", "part"))


@worker.task("late")
def late(ctx: Context) -> None:
    ctx.step("price", int)
    hold("between")
    try:
        ctx.step("charge", lambda: mark("charged"))
    finally:
        mark("left")


@worker.task("answer")
async def answer(ctx: Context, id: str) -> None:
    await asyncio.gather(ctx.sleep_durably("nap", "1ms"), ctx.checkpoint("id", id))
    await asyncio.to_thread(lambda: ctx.sync_client.answer(ctx.saved("id"), "yes"))


@worker.middleware
async def tag(ctx, payload, call_next):
    result = await call_next(ctx, payload)
    return f"[{result}]" if "tag" in ctx.metadata else result


@worker.on_error
def note(ctx, error):
    print("hook", type(error).__name__, flush=True)


@worker.task("pid")
def pid() -> int:
    assert threading.current_thread() is threading.main_thread()
    return os.getpid()


@worker.task("hold")
def hold(name: str) -> int:
    mark(name)
    while not Path("release").exists():
        time.sleep(0.01)
    return os.getpid()


@worker.task("tidy")
async def tidy() -> None:
    mark("tidy")
    try:
        await asyncio.Event().wait()
    finally:
        mark("tidied")


@worker.task("stuck")
def stuck() -> None:
    mark("grandchild", subprocess.Popen(["sleep", "300"]).pid)
    mark("stuck")
    ctypes.PyDLL(None).sleep(300)  # holds the GIL


@worker.task("program")
def program() -> None:
    subprocess.run("echo $$ >p && mv p program && exec sleep 300", shell=True, check=True)


@worker.task("blocking")
async def blocking() -> None:
    mark("blocking")
    ctypes.CDLL(None).sleep(300)


@worker.task("crash")
def crash(ctx: Context, how: str) -> None:
    ctx.log("last words")
    ctx.progress(0, "loading")
    ctx.progress(50, "decoding")
    if how == "segfault":
        ctypes.string_at(0)
    elif how == "exit":
        os._exit(3)
    elif how == "memory":
        hoard = b"x" * (200 << 20)
        time.sleep(len(hoard))
    raise ValueError(how)


@worker.task("second-time", retry_on=ProcessDied)
def second_time(ctx: Context) -> int:
    return ctx.attempt if ctx.attempt > 1 else os._exit(1)


@worker.task("talk")
def talk(ctx: Context) -> str:
    for i in range(40):
        ctx.emit(bytes([i]) * 16384)
    for percent in range(101):
        ctx.progress(percent)
    logging.getLogger("app").info("hello %s", "log")
    return f"{ctx.key}/{ctx.priority}"


@worker.task("copy")
def copy(file: BinaryIO) -> BinaryIO:
    return file


@worker.task("parent")
async def parent(ctx: Context, size: int) -> str:
    return await ctx.client.map_join("copy", [b"a" * size, b"b"], "digest", id=ctx.child_id("join"))


@worker.task("digest")
async def digest(ctx: Context) -> str:
    await ctx.emit("joining")
    return hashlib.sha256(b"".join(ctx.results(bytes))).hexdigest()


def make():
    return worker
