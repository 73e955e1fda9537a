"""Compares the SDK with a bare grpcio stream, in about a minute.

Python clients are served by the Go worker, and Python workers are fed by the Go client.

The two contenders of a row take turns of 0.1 s, so that changes in the machine's speed affect
both alike. A rate is the total over all turns.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from subprocess import DEVNULL, PIPE

SDK = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(SDK))
os.environ.update(PYTHONPATH=str(SDK))

from reparto.testing import balancer

TURN = 0.1  # seconds

# The title, two contenders, and the tasks in flight. A control shows what asyncio alone costs.
ROWS = [
    ("submit, 64 coroutines", "sdk_client", "bare_client", 64),
    ("submit, 1,024 coroutines", "sdk_client", "bare_client", 1024),
    ("worker, 64 slots", "sdk_worker", "bare_worker", 64),
    ("worker, 1,024 slots", "sdk_worker", "bare_worker", 1024),
    ("suspending handler, 64", "sdk_suspending_worker", "bare_worker", 64),
    ("suspending handler, 1,024", "sdk_suspending_worker", "bare_worker", 1024),
    ("suspending control, 64", "bare_suspending_worker", "bare_worker", 64),
    ("suspending control, 1,024", "bare_suspending_worker", "bare_worker", 1024),
    ("plain def, 64", "sdk_thread_worker", "bare_worker", 64),
]


def python(*args):
    return [sys.executable, str(SDK / "bench" / "contenders.py"), *map(str, args)]


@contextlib.contextmanager
def launch(name, in_flight, programs):
    """Start a contender with servers of its own, and yield its process, warmed up and paused."""
    with contextlib.ExitStack() as stack:

        def start(*command, stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL):
            process = subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=stderr)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        address = stack.enter_context(balancer(binary=f"{programs}/balancer")).address
        if name.endswith("client"):
            start(f"{programs}/worker", "--balancer", address, "--slots=1024")
        else:
            lines = start("yes", "1,2,3,4,5", stdout=PIPE).stdout
            flags = "--balancer", address, "--window=4096"
            start(f"{programs}/client", "submit", *flags, "echo", "-", stdin=lines)
        process = start(*python(name, address, in_flight), stdin=PIPE, stdout=PIPE, stderr=None)
        give_up = time.monotonic() + 60
        while not counters(process)[0]:
            if time.monotonic() > give_up:
                sys.exit(f"{name} has finished no task in a minute")
            time.sleep(0.01)
        time.sleep(0.2)
        process.send_signal(signal.SIGSTOP)
        yield process


def counters(process):
    os.write(process.stdin.fileno(), b"\n")
    return [float(number) for number in process.stdout.readline().split()]


def turn(process):
    """Run a paused contender briefly, and return its tasks, seconds and CPU seconds."""
    process.send_signal(signal.SIGCONT)
    time.sleep(0.02)  # what has arrived during the pause does not count
    before = counters(process)
    time.sleep(TURN)
    after = counters(process)
    process.send_signal(signal.SIGSTOP)
    return [end - begin for begin, end in zip(before, after)]


def total(turns):
    """Return tasks per second, and CPU microseconds per task."""
    tasks, seconds, cpu = map(sum, zip(*turns))
    return tasks / seconds, cpu / tasks * 1e6


def compare(programs, args):
    print(f"{'':26}{'tasks/s':>9}  {'against':8}{'tasks/s':>9}{'ratio':>8}   CPU µs per task")
    for title, ours, other, in_flight in ROWS:
        against = other.split("_")[0]
        if args.only not in title:
            continue
        with launch(ours, in_flight, programs) as a, launch(other, in_flight, programs) as b:
            turns = [(turn(a), turn(b)) for _ in range(max(1, round(args.seconds / TURN)))]
        (rate, cpu), (other_rate, other_cpu) = map(total, zip(*turns))
        line = f"{title:26}{rate:9,.0f}  {against:8}{other_rate:9,.0f}{rate / other_rate:8.2f}"
        print(f"{line}   {cpu:.1f} against {other_cpu:.1f}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", help="the directory of the Go programs (default: build them)")
    parser.add_argument("--seconds", type=float, default=3, help="the time for each contender")
    parser.add_argument("--only", default="", help="only rows whose title contains this")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as built:
        if not args.bin:
            packages = "./cmd/balancer", "./cmd/worker", "./cmd/client"
            subprocess.check_call(["go", "build", "-o", built, *packages], cwd=SDK.parent.parent)
        compare(args.bin or built, args)
