"""A balancer for one task that can kill its worker at any point, and the judge of that task."""

import asyncio
import contextvars
import random
import threading
import time
from collections import Counter
from types import SimpleNamespace

from reparto import Context, Worker
from reparto._steps.blocking import promise
from reparto._worker import answers as _answers
from reparto._worker.context import current
from reparto._worker.executor import Executor
from reparto._worker.failure import failure_of
from reparto.v1 import task_pb2
from reparto.v1 import worker_pb2 as pb

from .signals import Signals, microseconds

MOST_PASSES, MAX_ATTEMPTS = 2000, 6
TRIES = 2  # of a step with attempts


class Outage(Exception):
    """No policy names it, so an operator retries the task."""


class Down(Exception):
    """What a step raises. Its constructor does not take its `args`."""

    def __init__(self, name, *, code):
        super().__init__(f"{name} is down")
        self.name, self.code = name, code
        self.response = SimpleNamespace(status=code, connection=object())


class World:
    """`kills` is the share of the points at which the worker dies, once at each."""

    def __init__(self, seed, kills, threads=False):
        self.random = random.Random(seed)
        self.faults = []
        self.judged = self.excused = self.killed = 0
        self.tries = Counter()
        self.values = {}
        self.signals = Signals()
        self._failed_tries = Counter()  # since the last kill or failed attempt
        self.answered = set()  # the manual children that have their answers
        self.reasons = {}  # the decisions on which each child depends
        self.failing_children = set()
        self.pool_size = 1  # the seed does not determine how more threads interleave
        self.outages = 0  # how often `query` will still fail
        self._kills, self._threads = kills, threads
        self.skips_pauses = threads  # they have no virtual time
        self._decided = {}
        self._keys = {}  # the step of each
        self._finished = set()  # the steps whose work has ended since the last kill
        self._checkpoints = set()
        self._ends = {}  # of sleeps and children; None for a manual child
        self._sleeps = set()
        self.journal = []
        self._points = set()
        self._failures = self._skipped = 0
        self._open = []  # the answers that are on their way
        self._ctx = None
        self._payload = b""
        self._heard = set()  # the values of the signals that the handler has got
        self._lock = threading.RLock()

    # The judge.

    def rely(self, seen):
        """Record that something has begun because of these decisions."""
        for name, choice in seen.items():
            self.judged += name in self._decided
            if (first := self._decided.setdefault(name, choice)) != choice:
                self.faults.append(f"{name} was {first}, and is now {choice}")

    def begin_step(self, ctx, name, seen):
        with self._lock:
            self.point(ctx, "before", name, self.tries[name])
            ctx.raise_if_cancelled()
            self.rely(seen)
            if name in self.values or name in self._finished:
                self.faults.append(f"{name} runs again")
            if self._keys.get(key := ctx.step_key()) != (name if self.tries[name] else None):
                self.faults.append(f"the key of {name} has changed, or is that of another step")
            self._keys[key] = name
            self.tries[name] += 1
            return self.tries[name]

    def end_step(self, ctx, name):
        with self._lock:
            if not ctx.cancelled:
                self._finished.add(name)

    def fail_try(self, name):
        """Call it when the function of a step with attempts fails."""
        self._failed_tries[name] += 1
        if self._failed_tries[name] > TRIES:
            self.faults.append(f"{name} has too many tries")

    def received(self, name, values):
        """Return the values that the handler has got, after comparing them with the inbox."""
        self.judged += 1
        if values != self.signals.taken.get(name):
            self.faults.append(f"{name} has got {values}, not {self.signals.taken.get(name)}")
        self._heard.update(values)
        return values

    def came_first(self, winner, names):
        """Check the winner among sleeps and children that all began before it ended."""
        self.judged += 1
        if self._time_of(winner) > min(map(self._time_of, names)) + 1e-6:
            self.faults.append(f"{winner} has won, but has not ended first of {names}")

    def query(self):
        """Stand for a service that the handler uses outside its steps."""
        if self.outages:
            self.outages -= 1
            raise Outage("the database is down")

    def point(self, ctx, *place):
        if not ctx.cancelled and place not in self._points:
            self._points.add(place)
            if self.random.random() < self._kills:
                self.killed += 1
                self._finished.clear()
                self._failed_tries.clear()
                self._end(ctx)

    def _excuse(self):
        self._failed_tries.clear()
        self.excuse_loops(list(self.tries))

    def excuse_loops(self, names):
        """Once the function around it has failed, a loop that has not succeeded may begin again."""
        for name in names:
            if name not in self.values and self._decided.pop(f"{name}/try", None):
                self.excused += 1

    # The balancer.

    def contact(self, ctx):
        return None

    def save(self, ctx, save):
        with self._lock:
            answer = promise()
            names = [each.name for each in [*save.steps, *save.children]]
            names += [save.wait.sleep_name, save.receive.name]
            names += [save.begin_again.payload, self._payload, bool(save.poll)]
            place = tuple(names), bool(save.journal) and len(self.journal)
            self.point(ctx, "unsaved", place)
            saved = None if ctx.cancelled else self._apply(save)
            self.point(ctx, "unanswered", place)
            if self._threads or ctx.cancelled:
                answer.set_result(None if ctx.cancelled else saved)
            else:
                self._open.append(answer)
                delay = self.random.choice([0.001, 0.002, 0.02])
                asyncio.get_running_loop().call_later(delay, self._answer, answer, saved)
            return answer

    def _answer(self, answer, saved):
        if not answer.done():
            answer.set_result(saved)

    def _begin_again(self, request):
        self.signals.begin_again(request.undelivered)
        if lost := self.signals.deleted - self._heard:
            self.faults.append(f"the signals {lost} are lost")
        if unsaved := self._finished - self.values.keys():
            self.faults.append(f"it begins again before {unsaved} are saved")
        self._payload, self._failures = request.payload, 0
        stored = self.values, self.journal, self._ends, self._sleeps, self.answered, self.reasons
        for each in *stored, self.tries, self._failed_tries, self._decided, self._finished:
            each.clear()

    def _apply(self, save):
        if save.HasField("begin_again"):
            self._begin_again(save.begin_again)
        if save.journal:
            self.journal.append(save.journal)
            if self._kills and self.random.random() < 0.02:
                self.journal.append(save.journal)
        for step in save.steps:
            self._note_progress(step.name)
            self.values[step.name] = step.value
            self._checkpoints.update([step.name] * step.replace)
        saved = pb.Saved(end_us=map(self._end_us, save.poll))
        for child in save.children:
            if self._note_progress(child.name):
                self.rely(self.reasons.get(child.name, {}))
                took = self.random.choice([0, 0.05, 0.3, 2])
                self._ends[child.name] = (
                    None if child.task.manual or child.on_abort else self._now() + took
                )
            saved.children.add(task_id=child.name)
        if name := save.receive.name:
            self.rely(self.reasons.get(name, {}))
            limit = self._time_of(save.receive.timeout)
            self.signals.receive(save.receive, self._now(), limit, saved)
        if save.HasField("wait"):
            if (name := save.wait.sleep_name) and self._note_progress(name):
                self._sleeps.add(name)
                self._ends[name] = self._now() + save.wait.sleep_ms / 1000
            saved.ready = self._end_of(save.wait) <= self._now()
            saved.end_us.extend([self._end_us(save.wait)] * saved.ready)
            saved.inputs.extend(map(self._input, save.wait.children if saved.ready else ()))
        return saved

    def _note_progress(self, name):
        is_new = name not in self.values and name not in self._ends
        self._failures *= not is_new
        return is_new

    def _now(self):
        return self._skipped if self._threads else asyncio.get_running_loop().time()

    def _time_of(self, name):
        if self._ends.get(name) is None:
            return 0 if name in self.answered else float("inf")
        return self._ends[name]

    def _end_us(self, wait):
        return microseconds(end) if (end := self._end_of(wait)) <= self._now() else 0

    def _end_of(self, wait):
        if wait.signal or wait.signals:
            return self.signals.next_arrival(wait.signals or [wait.signal])
        times = map(self._time_of, wait.children or [wait.sleep_name])
        return min(times) if wait.any else max(times)

    def _input(self, name):
        made = task_pb2.Input(name=name, task_id=name)
        if self._time_of(name) <= self._now():
            failed = name in self.failing_children
            made.state = task_pb2.TASK_STATE_FAILED if failed else task_pb2.TASK_STATE_SUCCEEDED
            made.end_us, made.unseen = microseconds(self._time_of(name)), True
        return made

    def _assignment(self, attempt):
        task = pb.AssignTask(
            task_id="t", function="f", attempt=attempt, time_remaining_ms=10**9, takes_saves=True
        )
        task.payload, task.key_seed = self._payload, b"seed" + self._payload
        task.journal.extend(self.journal)
        self.signals.add_to(task, self.signals.taken)
        for name, value in self.values.items():
            task.steps.add(name=name, value=value, replace=name in self._checkpoints)
        for name in self._ends:
            if name not in self._sleeps:
                task.inputs.append(self._input(name))
            elif self._ends[name] <= self._now():
                task.steps.add(name=name, slept=True, end_us=microseconds(self._ends[name]))
        return task

    # The worker.

    async def run(self, function):
        """Return the reason of the task's failure, or "" if it has succeeded."""
        worker = Worker("unused:1")
        worker.task("f", retry_on=(Down, asyncio.TimeoutError, ConnectionError))(function)
        executor = Executor(worker._settings, worker._handlers, _answers.Answers())
        try:
            for attempt in range(1, MOST_PASSES):
                result = await self._attempt(executor, worker._handlers["f"], attempt)
                if (reason := await self._conclude(result)) is not None:
                    return reason
        finally:
            executor.close()
        self.faults.append("it does not end")
        return "ENDLESS"

    async def _attempt(self, executor, handler, number):
        """Return the TaskResult, or None if the worker has died."""
        ctx = Context(self._assignment(number), time.monotonic(), print, None, self)

        async def handle():
            current.set(ctx)
            try:
                return _answers.frame_for(ctx, await executor.run(handler, ctx))
            except BaseException as error:
                if not ctx.cancelled and not ctx._will_resume():
                    self._excuse()
                return _answers.frame_for(ctx, failure_of(error, ctx, handler, quiet=True))

        ctx._task = contextvars.Context().run(asyncio.ensure_future, handle())
        ctx._interruptible = not self._threads
        await asyncio.wait([ctx._task])
        self.point(ctx, "result", len(self.journal), len(self.values), len(self._ends))
        frame = None if ctx.cancelled else ctx._task.result()
        self._end(ctx)
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)
        return frame and pb.WorkRequest.FromString(frame).task_results[0]

    def _end(self, ctx):
        ctx._cancel("CANCELLED")
        while self._open:
            self._answer(self._open.pop(), None)
        if not self._threads:
            ctx._task.get_loop().call_soon(ctx._task.cancel)

    async def _conclude(self, result):
        pause = self.random.choice([0, 0.1, 3])
        if result and not result.HasField("failure"):
            return ""
        if result:
            self.journal = [] if result.replaces_journal else self.journal
            self.journal += [result.journal] if result.journal else []
        if result and result.suspend:
            if (end := min(map(self._end_of, result.suspend))) == float("inf"):
                self.faults.append("it waits for an answer that nobody was asked for")
                return "STUCK"
            pause += max(0, end - self._now())
        elif result and result.failure.error_type.endswith("Outage"):
            self._failures = 0
        elif result and result.failure.reason != "CANCELLED":
            self._failures += 1
            if not result.failure.retry or self._failures == MAX_ATTEMPTS:
                return result.failure.reason
        self._skipped += pause + 1e-6
        await asyncio.sleep(0 if self._threads else pause + 1e-6)
        return None
