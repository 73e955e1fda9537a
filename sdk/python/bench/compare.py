"""Compares the SDK with a bare grpcio stream and with Celery, in about two minutes.

Python clients are served by the Go worker, and Python workers are fed by the Go client. Against
Celery both sides are Python; that needs the packages celery and redis, and redis-server.
"""

import argparse
import contextlib
import importlib.util
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SDK = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(SDK))
os.environ.update(PYTHONPATH=str(SDK), C_FORCE_ROOT="1")

from reparto.testing import balancer

# The title, the SDK's contender, the other one, and the tasks in flight.
ROWS = [
    ("submit, 64 coroutines", "sdk_client", "bare_client", 64),
    ("submit, 1,024 coroutines", "sdk_client", "bare_client", 1024),
    ("worker, 64 slots", "sdk_worker", "bare_worker", 64),
    ("worker, 1,024 slots", "sdk_worker", "bare_worker", 1024),
    ("suspending handler, 64", "sdk_suspending_worker", "bare_worker", 64),
    ("suspending handler, 1,024", "sdk_suspending_worker", "bare_worker", 1024),
    ("both, async def, 64", "sdk_client+sdk_worker", "celery_client+celery_worker", 64),
    ("both, plain def, 64", "sdk_client+sdk_thread_worker", "celery_client+celery_worker", 64),
]


def python(*args):
    return [sys.executable, str(SDK / "bench" / "contenders.py"), *map(str, args)]


def measure(contender, in_flight, programs, seconds):
    """Return tasks per second and CPU microseconds per task, with servers of its own."""
    name, _, partner = contender.partition("+")
    with contextlib.ExitStack() as stack:

        def start(*command, stdin=None, stdout=subprocess.DEVNULL):
            process = subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=stdout)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        if name == "celery_client":
            socket = Path(stack.enter_context(tempfile.TemporaryDirectory()), "redis")
            redis = start("redis-server", "--port", "0", "--unixsocket", socket, "--save", "")
            while not socket.exists() and redis.poll() is None:
                time.sleep(0.01)
            address = f"redis+socket://{socket}"
        else:
            address = stack.enter_context(balancer(binary=f"{programs}/balancer")).address
        if partner:
            start(*python(partner, address, in_flight, 0))
        elif name.endswith("client"):
            start(f"{programs}/worker", "--balancer", address, "--slots=1024")
        else:
            lines = start("yes", "1,2,3,4,5", stdout=subprocess.PIPE).stdout
            flags = "--balancer", address, "--window=4096"
            start(f"{programs}/client", "submit", *flags, "echo", "-", stdin=lines)
        command = python(name, address, in_flight, seconds)
        return tuple(map(float, subprocess.check_output(command, timeout=seconds + 60).split()))


def compare(programs, args):
    has_celery = shutil.which("redis-server") and importlib.util.find_spec("celery")
    print(f"{'':26}{'tasks/s':>9}  {'against':8}{'tasks/s':>9}{'ratio':>8}   CPU µs per task")
    for title, ours, other, in_flight in ROWS:
        against = other.split("_")[0]
        if args.only not in title:
            continue
        if against == "celery" and not has_celery:
            print(f"{title:26}SKIPPED: Celery or Redis is not installed")
            continue
        rounds = [
            measure(ours, in_flight, programs, args.seconds)
            + measure(other, in_flight, programs, args.seconds)
            for _ in range(args.rounds)
        ]
        rate, cpu, other_rate, other_cpu = map(statistics.median, zip(*rounds))
        line = f"{title:26}{rate:9,.0f}  {against:8}{other_rate:9,.0f}{rate / other_rate:8.2f}"
        print(line + (f"   {cpu:.1f} against {other_cpu:.1f}" if against == "bare" else ""))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", help="the directory of the Go programs (default: build them)")
    parser.add_argument("--seconds", type=float, default=1, help="the length of a measurement")
    parser.add_argument("--rounds", type=int, default=3, help="measurements for each median")
    parser.add_argument("--only", default="", help="only rows whose title contains this")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as built:
        if not args.bin:
            packages = "./cmd/balancer", "./cmd/worker", "./cmd/client"
            subprocess.check_call(["go", "build", "-o", built, *packages], cwd=SDK.parent.parent)
        compare(args.bin or built, args)
