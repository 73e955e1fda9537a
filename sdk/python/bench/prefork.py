"""Compares a worker with processes with Celery's prefork pool, in about a minute.

Both run the same plain functions in as many processes, and return results to a Python client that
keeps 64 tasks in flight. Reparto's tasks are submitted; Celery uses Redis without persistence. It
needs the packages celery and redis, and redis-server. The two take turns; a rate is the total.
"""

import argparse
import asyncio
import contextlib
import gc
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import reparto.testing  # noqa: E402 (needs the path)

IN_FLIGHT = 64
TURNS = 3

# The title, the steps of computation in a task, and the tasks after which a process is replaced.
ROWS = [
    ("empty task", 0, None),
    ("100,000 steps of Python", 100_000, None),
    ("empty, replaced after 1,000", 0, 1000),
]


def compute(steps: int) -> int:
    for _ in range(steps):
        steps ^= 0
    return steps


def reparto_worker() -> reparto.Worker:
    worker = reparto.Worker(os.environ["BENCH_ADDRESS"])
    worker.task("compute")(compute)
    return worker


def celery_app(address: str) -> Any:
    import celery

    app = celery.Celery(broker=address, backend=address)
    app.task(compute, name="compute")
    return app


async def reparto_turn(address: str, steps: int, seconds: float) -> int:
    async def submit() -> int:
        done = 0
        while not done or time.monotonic() < end:
            assert await client.submit("compute", steps, returns=int) == steps
            done += 1
        return done

    end = time.monotonic() + seconds
    async with reparto.Client(address) as client:
        return sum(await asyncio.gather(*(submit() for _ in range(IN_FLIGHT))))


def celery_turn(app: Any, steps: int, seconds: float) -> int:
    end, task, done = time.monotonic() + seconds, app.tasks["compute"], 0
    calls = deque(task.delay(steps) for _ in range(IN_FLIGHT))
    while calls:
        assert calls.popleft().get(timeout=60) == steps
        done += 1
        if time.monotonic() < end:
            calls.append(task.delay(steps))
    return done


@contextlib.contextmanager
def running(*command: str, address: str = "") -> Iterator[None]:
    env = os.environ | {"PYTHONPATH": f"{HERE.parent}:{HERE}", "BENCH_ADDRESS": address}
    process = subprocess.Popen(
        command,
        env=env | {"C_FORCE_ROOT": "1"},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        yield
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def measure(args: argparse.Namespace, steps: int, max_tasks: int | None) -> list[float]:
    """Return the tasks per second of Reparto and of Celery."""
    ours = [sys.executable, "-m", "reparto", "prefork:reparto_worker"]
    theirs = [sys.executable, "-c", "import sys, prefork; prefork.celery_worker(sys.argv[1:])"]
    ours += [f"--processes={args.processes}", *([f"--max-tasks={max_tasks}"] if max_tasks else [])]
    theirs += [f"--concurrency={args.processes}"]
    theirs += [f"--max-tasks-per-child={max_tasks}"] if max_tasks else []
    with contextlib.ExitStack() as stack:
        socket = Path(stack.enter_context(tempfile.TemporaryDirectory()), "redis")
        stack.enter_context(
            running("redis-server", "--port", "0", "--unixsocket", str(socket), "--save", "")
        )
        binary = args.bin and f"{args.bin}/balancer"
        address = stack.enter_context(reparto.testing.balancer(binary=binary)).address
        give_up = time.monotonic() + 10
        while not socket.exists() and time.monotonic() < give_up:
            time.sleep(0.01)
        app = celery_app(f"redis+socket://{socket}")
        stack.enter_context(running(*ours, address=address))
        stack.enter_context(running(*theirs, address=f"redis+socket://{socket}"))
        stack.callback(gc.collect)  # the finalizers of Celery's results need Redis
        contenders = [
            lambda seconds: asyncio.run(reparto_turn(address, steps, seconds)),
            lambda seconds: celery_turn(app, steps, seconds),
        ]
        for turn in contenders:
            turn(0)  # waits for the worker, and warms it up
        tasks, spent = [0, 0], [0.0, 0.0]
        for _ in range(TURNS):
            for i, turn in enumerate(contenders):
                began = time.perf_counter()
                tasks[i] += turn(args.seconds / TURNS)
                spent[i] += time.perf_counter() - began
    return [count / seconds for count, seconds in zip(tasks, spent, strict=True)]


def celery_worker(flags: list[str]) -> None:
    quiet = ["--without-mingle", "--without-gossip", "--without-heartbeat"]
    app = celery_app(os.environ["BENCH_ADDRESS"])
    app.worker_main(["--quiet", "worker", "--pool=prefork", *quiet, *flags])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", help="the directory of the balancer (default: as reparto.testing)")
    parser.add_argument("--seconds", type=float, default=6, help="the time for each contender")
    parser.add_argument("--processes", type=int, default=os.cpu_count())
    args = parser.parse_args()
    print(f"{f'{args.processes} processes, tasks/s':30}{'Reparto':>9}{'Celery':>9}{'ratio':>8}")
    for title, steps, max_tasks in ROWS:
        ours, theirs = measure(args, steps, max_tasks)
        print(f"{title:30}{ours:9,.0f}{theirs:9,.0f}{ours / theirs:8.2f}", flush=True)


if __name__ == "__main__":
    main()
