"""Celery's client or worker; see redis.go. Usage: celery_tasks.py client|worker PORT"""

import json
import os
import sys
import time
import warnings
from concurrent.futures import ThreadPoolExecutor

import celery
import celery.signals
import redis

role, port = sys.argv[1:3]
url = f"redis://127.0.0.1:{port}"
app = celery.Celery(broker=url, backend=url)
# More threads only wait for the pool of connections, and for the interpreter's lock.
MAX_THREADS = 16


def say(kind: str) -> None:
    os.write(1, json.dumps({"Kind": kind}).encode() + b"\n")


def echo(payload: str) -> str:
    return payload


def run_client() -> None:
    results, sent = redis.Redis.from_url(url), 0
    say("ready")
    for line in sys.stdin:
        tasks, in_flight, size, wait = map(json.loads, line.split())
        with ThreadPoolExecutor(min(in_flight, MAX_THREADS)) as threads:
            sent += sum(1 for _ in threads.map(task.delay, ["x" * size] * tasks))
        # Each result is a key. Celery has a few keys of its own.
        while wait and (results.dbsize() < sent or results.exists("celery", "unacked")):
            time.sleep(0.002)
        say("done")


task = app.task(echo, name="echo")
if role == "worker":
    celery.signals.worker_ready.connect(lambda **_: say("ready"), weak=False)
    os.environ["C_FORCE_ROOT"] = "1"
    warnings.simplefilter("ignore")  # about running as root
    # Tasks run in the worker's own process, which is fastest for such short ones.
    flags = ["--pool=solo", "--prefetch-multiplier=0", "--without-mingle", "--without-gossip"]
    app.worker_main(["--quiet", "worker", "--logfile=/dev/null", *flags])
else:
    run_client()
