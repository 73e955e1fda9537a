"""The `Transport` of a fake. It runs a task when someone waits for it."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import re
import threading
from collections.abc import AsyncIterator, Iterable
from typing import Any, TypeVar, cast

from google.protobuf.message import Message

from .._client import mistakes as _mistakes
from .._client import options as _options
from .._client.graphs import Graph
from .._client.info import result_of
from .._client.stream_reading import Deliver
from .._client.transport import Pages
from .._codecs import Content
from .._errors import Code, NoVerdict
from .._json_string import of_result
from .._text import quote
from .._transport import status as _status
from .._worker.worker import Worker
from ..v1 import task_pb2 as pb
from . import limits
from .admin import AdminService
from .attempts import Attempt
from .calls import TaskService
from .limits import default_limit
from .pipe import Pipe
from .restarts import Restarts
from .schedules import ScheduleService
from .tasks import Record, Tasks, invalid, wake

M = TypeVar("M", bound=Message)

_ANSWER_SECONDS = 1.0  # between the checks whether anything is left that could answer


class FakeTransport:
    """Any event loop and any thread may use it."""

    def __init__(self, workers: Iterable[Worker], blobs: bool) -> None:
        self.tasks = Tasks(blobs)
        self.workers = list(workers)
        self._services = {
            "AdminService": AdminService(),
            "TaskService": TaskService(self.tasks),
            "ScheduleService": ScheduleService(self.tasks),
        }
        self._closed = False

    def close(self) -> None:
        with self.tasks.lock:
            self._closed = True
            for record in self.tasks.history:
                record.stop("WORKER_STOPPING")
                wake(record.waiters)
            wake(self.tasks.waiters)

    async def submit(
        self, function: str, payload: Content, returns: Any, options: _options.SubmitOptions
    ) -> Any:
        record = self._add_submitted(function, payload, options)
        try:
            await self._complete(record)
        finally:
            with self.tasks.lock:
                self.tasks.cancel(record)
        return result_of(record.task, returns)

    async def stream_call(
        self, function: str, payload: bytes, options: _options.SubmitOptions, deliver: Deliver
    ) -> bytes:
        with self.tasks.lock:
            record = self._add_submitted(function, payload, options)
            record.pipe = pipe = Pipe()
        try:
            async with self._completing([record]) as completing:
                while True:
                    with self.tasks.lock:
                        pieces = pipe.take()
                        change = None if pieces or record.done else self._next(record.waiters)
                    if pieces:
                        await deliver(pieces)
                    elif change:
                        await _either(change, completing)
                    else:
                        result = result_of(record.task, bytes)
                        return of_result(result, record.task.result_json_string)
        finally:
            with self.tasks.lock:
                self.tasks.cancel(record)
                pipe.take()

    def _add_submitted(
        self, function: str, payload: Content, options: _options.SubmitOptions
    ) -> Record:
        given = _options.stream_task(function, options)
        task = pb.EnqueueTask(
            function=function,
            task_id=given.task_id or _options.new_id(),
            metadata=dict(given.metadata),
            key=given.key,
            priority=given.priority,
            max_attempts=given.max_attempts,
        )
        task.attempt_timeout.FromMilliseconds(given.attempt_timeout_ms)
        usual_ms = round(1000 * default_limit(task, submitted=True))
        task.time_to_live.FromMilliseconds(given.timeout_ms or usual_ms)
        return self._add(task, payload, submitted=True)

    async def enqueue(self, task: pb.EnqueueTask, payload: Content, has_options: bool) -> str:
        return self.store(task, payload).task.task_id

    async def enqueue_graph(self, graph: Graph) -> str:
        return [self.store(task, payload) for task, payload in graph][-1].task.task_id

    async def enqueue_each(self, tasks: Graph) -> list[NoVerdict | None]:
        errors: list[NoVerdict | None] = [None] * len(tasks)
        for number, (task, payload) in enumerate(tasks):
            try:
                self.store(task, payload)
            except NoVerdict as error:
                errors[number] = error
        return errors

    async def run(self, task: pb.EnqueueTask, payload: Content, returns: Any) -> Any:
        return await self.wait(self._add(task, payload).task.task_id, returns)

    async def wait(self, task_id: str, returns: Any) -> Any:
        await self._complete(record := self.tasks.find(task_id))
        return result_of(record.task, returns)

    async def call(self, method: str, request: Message, response: type[M]) -> M:
        service, _, name = method.partition("/")
        if not (answer := getattr(self._services[service], name, None)):
            message = f"the fake has no {name}: use reparto.testing.balancer"
            raise NoVerdict(Code.UNIMPLEMENTED, "FEATURE_MISSING", message)
        with self.tasks.lock:
            return cast(M, answer(request))

    def stream(self, method: str, request: Any, response: type[M]) -> Pages[Any]:
        return self._output(request) if response is pb.ReadOutputResponse else self._watch(request)

    async def drain(self, delayed: bool) -> None:
        """Run one task after another: the most urgent first, and of those the oldest."""
        with self.tasks.lock:
            for record in self.tasks.history if delayed else ():
                if record.delayed and not record.done:
                    record.delayed = False
                    self.tasks.queue(record)
            if delayed and self.tasks.sleepers:
                self.tasks.skip_to(max(record.wakes_at or 0 for record in self.tasks.sleepers))
        due: list[tuple[int, int, Record]] = []
        seen = 0
        while True:
            with self.tasks.lock:
                for seq, record in enumerate(self.tasks.changes[seen:], seen):
                    can_run = record.ready and not record.delayed and self._worker_of(record)
                    if can_run or record.ctx:
                        heapq.heappush(due, (record.task.priority, seq, record))
                seen = len(self.tasks.changes)
            if not due:
                return
            record = heapq.heappop(due)[2]
            while True:
                with self.tasks.lock:
                    if record.done or record.delayed or not (record.ready or record.ctx):
                        break
                    change = self._attempt(record)
                await change
                self._raise_mismatch()

    def store(self, task: pb.EnqueueTask, payload: Content) -> Record:
        """Add a task whose caller does not wait for it."""
        existing = self.tasks.stored.get(task.task_id)
        record = self._add(task, payload)
        if record is existing:
            _mistakes.check_existing(task, record.task.state)
        return record

    def _add(self, task: pb.EnqueueTask, payload: Content, submitted: bool = False) -> Record:
        task.payload = payload if isinstance(payload, bytes) else payload.read()
        try:
            limits.check_new(task, submitted, self.tasks.max_payload)
            with self.tasks.lock:
                return self.tasks.add(task, submitted)
        except NoVerdict as error:
            raise _status.for_task(error, task.task_id) from None

    def _worker_of(self, record: Record) -> Worker | None:
        return next((w for w in self.workers if record.task.function in w._handlers), None)

    def _next(self, waiters: list[asyncio.Future[None]]) -> asyncio.Future[None]:
        """Return a future for the next change. The caller holds the lock."""
        if self._closed:
            raise _status.closed()
        waiters.append(asyncio.get_running_loop().create_future())
        return waiters[-1]

    async def _complete(self, last: Record) -> None:
        """Return when a task has its outcome. Run it and what it needs, without their delays."""
        while not last.done:
            seq = len(self.tasks.changes)
            blocked = await self._run_needed(last)
            with self.tasks.lock:
                if seq != len(self.tasks.changes) or last.done or self._skip_time(blocked):
                    continue
                change = self._next(self.tasks.waiters)  # only an answer or a signal can help
                limited = [each for each in blocked if limits.has_own_limit(each.request)]
                deadline = self._first_deadline(limited)
            await asyncio.wait([change], timeout=_ANSWER_SECONDS if deadline else None)
            with self.tasks.lock:
                if deadline and seq == len(self.tasks.changes) and not self._closed and _is_alone():
                    self.tasks.skip_to(max(deadline, self.tasks.clock))

    def _first_deadline(self, records: list[Record]) -> int | None:
        """Return when the first of these expires that needs an answer or a signal."""
        return min(filter(None, map(self.tasks.deadline_of, records)), default=None)

    def _raise_mismatch(self) -> None:
        with self.tasks.lock:
            message, self.tasks.mismatch = self.tasks.mismatch, ""
        if message:
            raise AssertionError(message)

    async def _run_needed(self, last: Record) -> list[Record]:
        """Run what a task needs, depth first, and return the tasks that can't run now."""
        blocked: dict[Record, None] = {}
        stack = [(last, last.needs())]
        while stack and not last.done:
            with self.tasks.lock:
                record, needs = stack[-1]
                if not record.done and (needed := next(needs, None)):
                    stack += [] if needed in blocked else [(needed, needed.needs())]
                    continue
                # Its parent may not need a child, or may get another one's outcome first.
                later = record.parent and (record.delayed or not self._worker_of(record))
                if record.done or not record.ctx and (later or not record.ready):
                    blocked[stack.pop()[0]] = None
                    continue
                change = self._attempt(record)
                last.waiters.append(change)  # it may be cancelled while a dependency runs
                stack[-1] = record, record.needs()
            await change
            self._raise_mismatch()
        return [record for record in blocked if not record.done]

    def _skip_time(self, blocked: list[Record]) -> bool:
        """End the first sleep, or else a delay, and report whether there was one."""
        for record in blocked:
            if record.ready and not self._worker_of(record) and not _is_unawaited(record):
                raise _no_worker(record)
        if end := min(filter(None, (record.wakes_at for record in blocked)), default=None):
            self.tasks.skip_to(min(end, self._first_deadline(blocked) or end))
        elif delayed := [record for record in blocked if record.delayed]:
            first = min(delayed, key=lambda record: int(record.task.run_at.ToNanoseconds()))
            first.delayed = False
            self.tasks.queue(first)
        else:
            return False
        return True

    def _attempt(self, record: Record) -> asyncio.Future[None]:
        """Begin an attempt unless one runs, and return a future for the task's next change."""
        change = self._next(record.waiters)
        if record.ready:
            if not (worker := self._worker_of(record)):
                raise _no_worker(record)
            if failure := _inputs_too_large(record, self.tasks.max_payload):
                self.tasks.finish(record, pb.TASK_STATE_FAILED, failure)
            else:
                Attempt(self.tasks, record, worker, self)
        return change

    @contextlib.asynccontextmanager
    async def _completing(self, records: list[Record]) -> AsyncIterator[asyncio.Task[None]]:
        async def complete() -> None:
            for record in records:
                await self._complete(record)
            await asyncio.Future()  # so it ends only with an error

        task = asyncio.create_task(complete())
        try:
            yield task
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _output(self, request: pb.ReadOutputRequest) -> Pages[Any]:
        record, sent = self.tasks.find(request.task_id), 0
        if not (position := re.fullmatch(r"(\d+):(\d+)", request.after or "0:0")):
            raise invalid("AFTER", f"invalid after {quote(request.after)}: give a position")
        after, restarts = (int(position[1]), int(position[2])), Restarts(record.continued)
        kinds = {pb.OutputKind.Name(kind).rpartition("_")[2].lower() for kind in request.kinds}
        async with self._completing([record] if request.follow else []) as completing:
            while True:
                with self.tasks.lock:
                    items, sent = record.items[sent:], len(record.items)
                    change = (
                        self._next(record.waiters) if request.follow and not record.done else None
                    )
                for item in items:
                    response = restarts.response_for(item)
                    if (item.attempt, item.number) > after:
                        if not kinds or item.WhichOneof("content") in kinds:
                            response.items.append(item)
                        yield [response]
                if not change:
                    return
                await _either(change, completing)

    async def _watch(self, request: pb.WatchTasksRequest) -> Pages[Any]:
        tasks = self.tasks
        with tasks.lock:
            seq, ids = len(tasks.changes) + 1, request.task_ids
            chosen = {tasks.stored[id]: None for id in ids if id in tasks.stored}
            first = [
                tasks.stored[id].task if id in tasks.stored else pb.Task(task_id=id) for id in ids
            ]
            responses = [pb.WatchTasksResponse(seq=seq, task=task) for task in first]
        seq = request.after_seq if request.all and request.after_seq else seq
        async with self._completing(list(chosen)) as completing:
            while True:
                with tasks.lock:
                    for record in sorted(set(tasks.changes[seq - 1 :]), key=lambda r: r.seq):
                        if record in chosen or request.all and not record.submitted:
                            responses.append(
                                pb.WatchTasksResponse(seq=record.seq, task=record.task)
                            )
                    seq, change = len(tasks.changes) + 1, self._next(tasks.waiters)
                for response in responses:
                    response.task.ClearField("metadata")
                    yield [response]
                responses.clear()
                await _either(change, completing)


async def _either(change: asyncio.Future[None], completing: asyncio.Task[None]) -> None:
    await asyncio.wait([change, completing], return_when=asyncio.FIRST_COMPLETED)
    if completing.done():
        completing.result()


def _inputs_too_large(record: Record, most: int) -> pb.Failure | None:
    after = record.request.after
    results = [] if after.pipe or after.omit_results else record.dependencies
    inputs = sum(len(each.task.result) for each in results)
    if (size := len(record.request.payload) + inputs) <= most:
        return None
    message = f"payload and inputs have {size} bytes; at most {most} are allowed: set omit_results"
    return pb.Failure(reason="NOTES_TOO_LARGE", message=message)


def _is_alone() -> bool:
    """Report whether nothing in the test can run but this wait: no task, timer or thread."""
    threads = [each for each in threading.enumerate() if not each.name.startswith("reparto")]
    if len(threads) > 1 or len(asyncio.all_tasks()) > 1:
        return False
    loop = asyncio.get_running_loop()
    callbacks = [*getattr(loop, "_ready", ()), *getattr(loop, "_scheduled", ())]
    return all(each.cancelled() for each in callbacks)


def _is_unawaited(child: Record) -> bool:
    parent = child.parent
    return bool(parent and parent.waits and child.task.child_name not in parent.awaited)


def _no_worker(record: Record) -> NoVerdict:
    message = f"the fake has no handler for {record.task.function}: pass it a Worker that has one"
    return NoVerdict(Code.UNAVAILABLE, "NO_WORKER", message, task_id=record.task.task_id)
