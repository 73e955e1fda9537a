"""A client written from task.proto alone. It prints one line of JSON.

    client.py ADDRESS submit FUNCTION TEXT [--timeout S] [--fail-fast] [--id ID]
    client.py ADDRESS stream N [--progress]   sums, many in flight on one stream
    client.py ADDRESS enqueue FUNCTION ID...
    client.py ADDRESS wait ID...
    client.py ADDRESS limit                   a payload at the limit, by every way in
"""

import argparse
import datetime
import json
import queue
import random
import sys
import threading
import time

import grpc

from contract import ADMIN, TASKS, details, dial, submit_stream, unary
from reparto.v1 import admin_pb2, task_pb2

PATIENCE = 120  # seconds; only a failure sees them pass


def outcome(o):
    """An outcome of either way in, as a dictionary."""
    found = {"task_id": o.task_id, "attempt": o.attempt, "worker_id": o.worker_id}
    if o.HasField("failure"):
        found["failure"] = o.failure.reason
        found["message"] = o.failure.message
    elif o.HasField("text"):
        found["text"] = o.text
    else:
        found["bytes"] = len(o.result)
    return found


def submit(channel, args):
    request = task_pb2.SubmitRequest(function=args.function, text=args.text, task_id=args.id, fail_fast=args.fail_fast)
    if args.timeout:
        request.timeout.FromTimedelta(datetime.timedelta(seconds=args.timeout))
    method = unary(channel, TASKS, "Submit")
    return outcome(method(request, timeout=PATIENCE))


class Broken(Exception):
    """The stream ended before its last outcome; it is worth another try."""


class Stream:
    """One SubmitStream call. Its owner sends and the caller's thread reads."""

    def __init__(self, channel):
        self.outbox = queue.Queue()
        self.last_sent = time.monotonic()
        self.call = submit_stream(channel)(self.frames())
        try:
            self.limits = next(self.call).limits
        except (grpc.RpcError, StopIteration) as e:
            raise Broken(e) from e

    def frames(self):
        """What goes up: frames of tasks, and an empty one after each silence."""
        interval = None
        while True:
            try:
                frame = self.outbox.get(timeout=interval)
            except queue.Empty:
                frame = task_pb2.SubmitStreamRequest()
            if frame is None:
                return
            interval = self.limits.heartbeat_interval_ms / 1000 or None
            yield frame

    def run(self, tasks):
        """Yields an outcome for each task, in any order."""
        waiting, flying = list(tasks), 0
        waiting.reverse()
        try:
            while waiting or flying:
                while waiting and flying < self.limits.max_in_flight:
                    frame, size = task_pb2.SubmitStreamRequest(), 0
                    room = min(self.limits.max_frame_tasks, self.limits.max_in_flight - flying)
                    while waiting and len(frame.tasks) < room:
                        size += waiting[-1].ByteSize() + 16
                        if len(frame.tasks) and size > 1 << 20:
                            break
                        frame.tasks.append(waiting.pop())
                    flying += len(frame.tasks)
                    self.outbox.put(frame)
                for o in next(self.call).outcomes:
                    flying -= 1
                    yield o
            self.outbox.put(None)
            for _ in self.call:
                pass
        except (grpc.RpcError, StopIteration) as e:
            raise Broken(e) from e
        finally:
            self.outbox.put(None)
            self.call.cancel()


def retrying(tries, *errors):
    """Yields until its user breaks off, with a growing pause and some chance."""
    delay, end = 0.05, time.monotonic() + PATIENCE
    while time.monotonic() < end:
        yield
        tries.append(1)
        time.sleep(delay * (0.5 + random.random()))
        delay = min(1, 2 * delay)
    raise TimeoutError(f"{len(tries)} tries")


def stream(channel, args):
    """Has N sums done, over breaks of the stream, each under an id of its own."""
    missing, wrong, tries = {}, [], []
    for n in range(1, args.n + 1):
        missing[n] = task_pb2.StreamTask(number=n, function="sum", text=f"{n},{n}", task_id=f"{args.prefix}-{n}")
    for _ in retrying(tries):
        try:
            for o in Stream(channel).run(list(missing.values())):
                if o.HasField("error"):
                    if not o.error.retry_after_ms:
                        wrong.append(f"{o.number}: {o.error}")
                        del missing[o.number]
                    continue
                if o.text != str(2 * o.number):
                    wrong.append(f"{o.number}: {o}")
                del missing[o.number]
                if args.progress and len(missing) == args.n // 2:
                    print("half", flush=True)
        except Broken:
            pass
        if not missing:
            break
    return {"done": args.n - len(missing), "wrong": wrong[:10], "again": len(tries)}


def again_while_away(method, request):
    """Calls until there is an answer: the balancer may be restarting."""
    for _ in retrying([]):
        try:
            return method(request, timeout=PATIENCE)
        except grpc.RpcError as e:
            if e.code() != grpc.StatusCode.UNAVAILABLE:
                raise
    raise AssertionError("unreachable")


def enqueue(channel, args):
    request = task_pb2.EnqueueRequest()
    for task_id in args.ids:
        request.tasks.add(function=args.function, payload=task_id.encode(), task_id=task_id)
    response = again_while_away(unary(channel, TASKS, "Enqueue"), request)
    return {"ids": [r.task_id for r in response.results], "existed": [r.existed for r in response.results],
            "errors": [r.error.reason for r in response.results if r.HasField("error")]}


def wait_for(channel, task_id):
    request = task_pb2.WaitTaskRequest(task_id=task_id)
    request.timeout.seconds = 10
    while True:
        response = again_while_away(unary(channel, TASKS, "WaitTask"), request)
        if response.done:
            return response.task


def wait(channel, args):
    found = {}
    for task_id in args.ids:
        t = wait_for(channel, task_id)
        found[task_id] = {"state": task_pb2.TaskState.Name(t.state), "result": t.result.decode(),
                          "failure": t.failure.reason, "attempts": len(t.attempts)}
    return found


def limit(channel, args):
    """Sends a payload at the limit by every way in, and gets it back."""
    said = unary(channel, ADMIN, "GetServerInfo")(admin_pb2.GetServerInfoRequest(), timeout=PATIENCE).limits.max_payload_bytes
    payload = random.randbytes(said)
    found = {"limit": said}

    o = unary(channel, TASKS, "Submit")(task_pb2.SubmitRequest(function="echo", payload=payload), timeout=PATIENCE)
    found["submit"] = o.result == payload

    s = Stream(channel)
    found["same limit"] = s.limits.max_payload_bytes == said
    for o in s.run([task_pb2.StreamTask(number=n, function="echo", payload=payload) for n in range(3)]):
        found[f"stream {o.number}"] = o.result == payload

    request = task_pb2.EnqueueRequest()
    request.tasks.add(function="echo", payload=payload)
    [r] = unary(channel, TASKS, "Enqueue")(request, timeout=PATIENCE).results
    found["wait"] = wait_for(channel, r.task_id).result == payload
    t = unary(channel, TASKS, "GetTask")(task_pb2.GetTaskRequest(task_id=r.task_id), timeout=PATIENCE).task
    found["get"] = t.result == payload

    try:
        unary(channel, TASKS, "Submit")(task_pb2.SubmitRequest(function="echo", payload=payload + b"x"), timeout=PATIENCE)
    except grpc.RpcError as e:
        found["above"] = details(e)["reason"]
    return found


def main():
    p = argparse.ArgumentParser()
    p.add_argument("address")
    commands = p.add_subparsers(required=True)

    c = commands.add_parser("submit")
    c.set_defaults(run=submit)
    c.add_argument("function")
    c.add_argument("text")
    c.add_argument("--id", default="")
    c.add_argument("--timeout", type=float, default=0)
    c.add_argument("--fail-fast", action="store_true")

    c = commands.add_parser("stream")
    c.set_defaults(run=stream)
    c.add_argument("n", type=int)
    c.add_argument("--prefix", default="sum")
    c.add_argument("--progress", action="store_true")

    c = commands.add_parser("enqueue")
    c.set_defaults(run=enqueue)
    c.add_argument("function")
    c.add_argument("ids", nargs="+")

    c = commands.add_parser("wait")
    c.set_defaults(run=wait)
    c.add_argument("ids", nargs="+")

    c = commands.add_parser("limit")
    c.set_defaults(run=limit)

    args = p.parse_args()
    with dial(args.address) as channel:
        try:
            print(json.dumps(args.run(channel, args)))
        except grpc.RpcError as e:
            print(json.dumps({"error": details(e)}))
            sys.exit(1)


if __name__ == "__main__":
    main()
