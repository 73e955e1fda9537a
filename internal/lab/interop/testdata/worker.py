"""A worker written from worker.proto alone.

One loop owns the state. It takes frames, finished tasks and signals from one
queue, and sends the heartbeats, so that a heartbeat proves that it runs.
Functions: echo, sum, fail, and hold, which ends when the file --gate exists or
when it is cancelled.

It prints a line for each event: registered, began, cancelled, broken, left.
"""

import argparse
import os
import queue
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

from contract import dial, work
from reparto.v1 import task_pb2, worker_pb2
from reparto.v1.reason_pb2 import Reason


class Assignment:
    """A task that the balancer has no safe result of."""

    def __init__(self, task):
        self.task = task
        self.cancelled = threading.Event()
        self.result = None  # a TaskResult, once it is finished
        self.sent = False  # on the present stream


class Failed(Exception):
    """The reason is a Reason of the contract, or a word of this worker's own."""

    def __init__(self, reason, message, retry=False):
        super().__init__(message)
        if isinstance(reason, int):
            reason = Reason.Name(reason)
        self.failure = task_pb2.Failure(reason=reason, message=message, retry=retry)


class Worker:
    def __init__(self, options):
        self.options = options
        self.functions = {"echo": self.echo, "sum": self.sum, "fail": self.fail, "hold": self.hold}
        self.held = {}  # by token
        self.events = queue.SimpleQueue()  # a signal handler may put into it
        self.pool = ThreadPoolExecutor(options.slots)
        self.limits = None
        self.leaving = False
        self.steady = False  # the last session was accepted

    # The functions.

    def echo(self, assignment):
        return assignment.task.payload

    def sum(self, assignment):
        try:
            return str(sum(int(x) for x in assignment.task.payload.decode().split(","))).encode()
        except ValueError as e:
            raise Failed(Reason.HANDLER_ERROR, str(e)) from e

    def fail(self, assignment):
        raise Failed("OUT_OF_PAPER", "the tray is empty", retry=assignment.task.attempt == 1)

    def hold(self, assignment):
        while not os.path.exists(self.options.gate + assignment.task.payload.decode()):
            if assignment.cancelled.wait(0.01):
                raise Failed(Reason.CANCELLED, "the task was cancelled")
        return assignment.task.payload

    def run(self, assignment):
        """Runs in the pool."""
        task = assignment.task
        result = worker_pb2.TaskResult(task_id=task.task_id, attempt=task.attempt, token=task.token)
        try:
            output = self.functions[task.function](assignment)
            if len(output) > self.limits.max_payload_bytes:
                raise Failed(Reason.RESULT_TOO_LARGE, f"{len(output)} bytes")
            result.result = output
        except Failed as e:
            result.failure.CopyFrom(e.failure)
        except Exception as e:  # of a handler, whatever it is
            result.failure.CopyFrom(Failed(Reason.HANDLER_ERROR, repr(e)).failure)
        self.events.put(("finished", assignment, result))

    # The sessions.

    def serve(self):
        delay = 0
        while not self.leaving:
            time.sleep(delay + random.random() * 0.1)
            self.steady = False
            again = self.session()
            if again is None:
                return
            # At once after a session; a backoff from the second try on.
            delay = again if self.steady else min(0.5, max(0.05, 2 * delay))

    def session(self):
        """Serves one stream to its end. Returns the wait before the next one, or
        None to dial no more."""
        channel = dial(self.options.balancer)
        self.outbox = queue.SimpleQueue()
        call = work(channel)(iter(self.outbox.get, None))
        reading = threading.Thread(target=self.read, args=(call,), daemon=True)
        reading.start()
        try:
            return self.loop(call)
        except grpc.RpcError as e:
            say("broken", e.code().name)
            return 0
        finally:
            self.outbox.put(None)
            call.cancel()
            reading.join()
            channel.close()

    def read(self, call):
        """The only thing that a thread of its own does: wait for frames."""
        try:
            for frame in call:
                self.events.put(("frame", call, frame))
            self.events.put(("end", call, None))
        except grpc.RpcError as e:
            self.events.put(("end", call, e))

    def loop(self, call):
        register = worker_pb2.Register(
            worker_id=self.options.id, functions=self.functions, slots=self.options.slots,
            build="stranger.py/1", labels={"language": "python"})
        for token, a in self.held.items():
            a.sent = False
            register.running.add(task_id=a.task.task_id, attempt=a.task.attempt, token=token, finished=a.result is not None)
        self.send(register=register)
        interval, registered, drain_sent, drained, again = 10.0, False, False, False, 0
        heard = time.monotonic()
        while True:
            if registered:
                self.send_results()
                if self.leaving and not drain_sent:
                    self.send(drain=worker_pb2.Drain())
                    drain_sent = True
                if drained and not self.held:
                    self.outbox.put(None)  # closes this side; the balancer ends the call
            now = time.monotonic()
            try:
                kind, about, value = self.events.get(timeout=max(0, self.last_sent + interval - now))
            except queue.Empty:
                if registered:
                    self.send(heartbeat=worker_pb2.Heartbeat())
                self.last_sent = time.monotonic()
                if time.monotonic() - heard > 3 * interval:
                    say("broken", "silent")
                    return 0
                continue
            if kind == "leave":
                self.leaving = True
                if not registered:
                    return None
            elif kind == "finished":
                about.result = value
            elif about is not call:
                continue  # of a stream before
            elif kind == "end":
                if value is not None:
                    raise value
                say("left")
                return None if self.leaving else again
            else:
                heard = time.monotonic()
                if value.HasField("ack"):
                    registered = self.steady = True
                    interval = value.ack.heartbeat_interval_ms / 1000
                    self.limits, self.acknowledged = value.ack.limits, value.ack.acknowledges_results
                    say("registered", value.ack.worker_id, value.ack.server_id)
                self.take(value)
                if value.HasField("drain"):
                    drained, again = True, value.drain.reconnect_after_ms / 1000
                    self.leaving = self.leaving or value.drain.leave

    def take(self, frame):
        for token in frame.acked_tokens:
            self.held.pop(token, None)
        for task in frame.assign_tasks:
            a = self.held[task.token] = Assignment(task)
            say("began", task.task_id, task.function, task.attempt)
            self.pool.submit(self.run, a)
        for c in frame.cancel_tasks:
            if c.token in self.held:
                say("cancelled", c.task_id, c.reason)
                self.held[c.token].cancelled.set()

    def send_results(self):
        """Sends what is finished, in frames that the balancer takes."""
        ready = [a for a in self.held.values() if a.result is not None and not a.sent]
        while ready:
            results, size = [], 0
            while ready and len(results) < self.limits.max_frame_tasks:
                size += ready[0].result.ByteSize() + 16
                if results and size > 1 << 20:
                    break
                a = ready.pop(0)
                a.sent = True
                results.append(a.result)
                if not self.acknowledged:
                    del self.held[a.task.token]
            self.send(task_results=results)

    def send(self, **fields):
        self.last_sent = time.monotonic()
        self.outbox.put(worker_pb2.WorkRequest(**fields))


def say(*words):
    print(*words, flush=True)


def main():
    p = argparse.ArgumentParser()
    p.add_argument("--balancer", required=True)
    p.add_argument("--id", required=True)
    p.add_argument("--slots", type=int, default=4)
    p.add_argument("--gate", default="")
    w = Worker(p.parse_args())
    signal.signal(signal.SIGTERM, lambda *_: w.events.put(("leave", None, None)))
    w.serve()


if __name__ == "__main__":
    main()
