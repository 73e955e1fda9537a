"""A client or worker for durable tasks, of Reparto or Celery; see script.go."""

import asyncio
import json
import os
import secrets
import sys
import threading
import time
import warnings
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

config = json.loads(os.environ["REPARTO_PEERS_ROLE"])
role, kind, address = config["Role"], config["Kind"], config["Address"]
if kind == "celery":
    import celery
    import celery.signals
    import redis
else:
    import reparto

# More threads only wait for the interpreter's lock.
MAX_THREADS = 16


def say(word: str, value: object = None) -> None:
    os.write(1, json.dumps({"Kind": word, "Value": value}).encode() + b"\n")


loads: list[int] = config["ReportAfter"] or []
starts: list[int] = []
starts_lock = threading.Lock()


def echo(payload: str) -> str:
    """Return the payload. Also report when handlers start, as startLog in lone_starts.go does."""
    if loads:
        with starts_lock:
            starts.append(time.monotonic_ns())
            if len(starts) == loads[0]:
                say("starts", starts)
                starts.clear()
                del loads[0]
    return payload


async def echo_async(payload: str) -> str:
    return echo(payload)


def payloads(load: dict[str, int]) -> Iterator[str]:
    return iter([secrets.token_hex(load["Size"] // 2) for _ in range(load["Calls"])])


def in_threads(enqueue: Callable[[str], object], load: dict[str, int]) -> None:
    with ThreadPoolExecutor(min(load["InFlight"], MAX_THREADS)) as threads:
        for _ in threads.map(enqueue, payloads(load)):
            pass


def seconds_until(moment: int) -> float:
    return max(moment - time.monotonic_ns(), 0) / 1e9


def alone(enqueue: Callable[[str], object], load: dict[str, Any]) -> list[dict[str, int]]:
    calls, began = [], time.monotonic_ns()
    for interval in load["Intervals"]:
        payload = secrets.token_hex(load["Size"] // 2)
        time.sleep(seconds_until(began + interval))
        began = time.monotonic_ns()
        enqueue(payload)
        calls.append({"Began": began, "Ended": time.monotonic_ns()})
    return calls


async def alone_async(
    enqueue: Callable[[str], Awaitable[object]], load: dict[str, Any]
) -> list[dict[str, int]]:
    calls, began = [], time.monotonic_ns()
    for interval in load["Intervals"]:
        payload = secrets.token_hex(load["Size"] // 2)
        await asyncio.sleep(seconds_until(began + interval))
        began = time.monotonic_ns()
        await enqueue(payload)
        calls.append({"Began": began, "Ended": time.monotonic_ns()})
    return calls


def answer(enqueue: Callable[[str], object], load: dict[str, Any]) -> None:
    if "Intervals" in load:
        say("answer", alone(enqueue, load))
    else:
        in_threads(enqueue, load)
        say("answer")


def run_celery() -> None:
    url = f"redis://{address}"
    app = celery.Celery(broker=url, backend=url)
    task = app.task(echo, name="echo")
    if role == "worker":
        celery.signals.worker_ready.connect(lambda **_: say("ready"), weak=False)
        os.environ["C_FORCE_ROOT"] = "1"
        warnings.simplefilter("ignore")  # about running as root
        # Tasks run in the worker's own process, which is fastest for such short ones.
        flags = ["--pool=solo", "--prefetch-multiplier=0", "--without-mingle", "--without-gossip"]
        app.worker_main(["--quiet", "worker", "--logfile=/dev/null", *flags])
        return
    results = redis.Redis.from_url(url)
    for asked in map(json.loads, sys.stdin):
        if isinstance(asked, int):  # each result is a key, and Celery has a few of its own
            say("answer", results.dbsize() >= asked and not results.exists("celery", "unacked"))
        else:
            answer(task.delay, asked)


async def run_worker() -> None:
    worker = reparto.Worker(address)
    worker.task("echo")(echo if kind == "threads" else echo_async)
    async with worker:
        await worker.ready()
        say("ready")
        await asyncio.to_thread(sys.stdin.read)


def run_sync_client() -> None:
    with reparto.Client.sync(address) as client:
        for load in map(json.loads, sys.stdin):
            answer(lambda payload: client.enqueue("echo", payload), load)


async def run_async_client() -> None:
    async def caller(left: Iterator[str]) -> None:
        for payload in left:
            await client.enqueue("echo", payload)

    async with reparto.Client(address) as client:
        while line := await asyncio.to_thread(sys.stdin.readline):
            load = json.loads(line)
            if "Intervals" in load:
                calls = await alone_async(lambda payload: client.enqueue("echo", payload), load)
                say("answer", calls)
                continue
            left = payloads(load)
            await asyncio.gather(*(caller(left) for _ in range(load["InFlight"])))
            say("answer")


if kind == "celery":
    run_celery()
elif role == "worker":
    asyncio.run(run_worker())
elif kind == "threads":
    run_sync_client()
else:
    asyncio.run(run_async_client())
