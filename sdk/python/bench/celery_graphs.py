"""Prints the seconds that Celery takes for a chain or a chord; see sdk/typescript/bench/graphs.mjs.

Usage: celery_graphs.py REDIS_URL chain|join SIZE
"""

import os
import subprocess
import sys
import time

import celery

address, shape = sys.argv[1:3]
app = celery.Celery(broker=address, backend=address)


def add_one(number: int) -> int:
    return number + 1


def add_all(numbers: list[int]) -> int:
    return sum(numbers)


next_number, total = app.task(add_one, name="next"), app.task(add_all, name="total")


def run(size: int) -> float:
    began = time.perf_counter()
    if shape == "chain":
        graph = celery.chain(next_number.s(0), *(next_number.s() for _ in range(size - 1)))
    else:
        graph = celery.chord([next_number.s(0) for _ in range(size)], total.s())
    if (result := graph.delay().get(timeout=600, propagate=False)) != size:
        sys.exit(f"the {shape} has the result {result}")
    return time.perf_counter() - began


if shape == "worker":
    # Tasks run in the worker's own process, which is fastest for such short ones.
    flags = ["--pool=solo", "--prefetch-multiplier=0", "--without-mingle", "--without-gossip"]
    app.worker_main(["--quiet", "worker", *flags])
else:
    sys.setrecursionlimit(100_000)  # Celery follows the results of a chain recursively
    command, env = [sys.executable, __file__, address, "worker"], os.environ | {"C_FORCE_ROOT": "1"}
    worker = subprocess.Popen(
        command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    try:
        run(10)  # connects and warms up
        print(run(int(sys.argv[3])))
    finally:
        worker.kill()
        worker.wait()
