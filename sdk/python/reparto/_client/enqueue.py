"""Joins concurrent calls of `enqueue` into batches."""

import asyncio
import math
import time
from collections import deque
from dataclasses import dataclass, replace
from typing import NamedTuple, cast

import grpc

from .._errors import Code, NoVerdict
from .._threads import resolve
from .._time import backoff
from .._transport import status as _status
from .._transport import store_refusals as _store_refusals
from .._transport.unary import ANSWER_TIMEOUT, Unary, is_temporary
from ..v1 import task_pb2 as pb
from . import mistakes as _mistakes

PATH = "/reparto.v1.TaskService/Enqueue"
#: The outcome of each FirstTry that has succeeded.
STORED: bytes = pb.EnqueueResponse(results=[pb.Enqueued()]).SerializeToString()

_BATCH_TASKS = 1000
_BATCH_BYTES = 1 << 20
_SENDERS = 2


class FirstTry(NamedTuple):
    """One task's part of a request that another thread has made."""

    began: float  # by time.monotonic
    #: The encoded response, or its error. None: the balancer has not answered in time.
    outcome: bytes | grpc.RpcError | None


@dataclass(slots=True)
class _Entry:
    task: pb.EnqueueTask
    stored: asyncio.Future[None]
    since: float
    may_be_stored: bool = False  # by a request whose answer was lost
    awaited: bool = False  # the caller gets its outcome, and so needs no warning
    store_failed: bool = False  # a write that has failed may yet take effect
    shared: bool = False  # it is in a request with the tasks of other functions and callers
    apart: bool = False  # it was not stored, and needs a request for its function
    first: bytes | grpc.RpcError | None = None  # of a FirstTry, until it is handled

    def fail(self, error: NoVerdict) -> None:
        if self.stored.done():
            return
        doubtful = self.store_failed and error.reason != _store_refusals.REASON
        impossible = error.code in (Code.INVALID_ARGUMENT, Code.ALREADY_EXISTS)
        if (self.may_be_stored or doubtful) and not impossible:
            error = _status.fate_unknown(error)
        self.stored.set_exception(_status.for_task(error, self.task.task_id))


class Enqueuer:
    """Sends the tasks that are ready, and never waits for more.

    A function whose home is another balancer gets an Enqueuer of its own, so that it delays no
    other; see Enqueued.send_apart. Under keep-first, a task may get the ID of its key's first.
    """

    def __init__(self, unary: Unary) -> None:
        self._unary = unary
        self._waiting: deque[_Entry] = deque()
        self._senders: dict[asyncio.Task[None], list[_Entry]] = {}  # each with its batch
        self._apart: dict[str, Enqueuer] = {}
        self._resumed: set[Enqueuer] = set()  # each has one task, whose request is its own
        self._dropping = False
        self._answered_at = 0.0

    async def enqueue(
        self, task: pb.EnqueueTask, may_be_stored: bool = False, *, awaited: bool = False
    ) -> None:
        """Return when the task is stored. It must have an ID, so that it can be sent again.

        One that `may_be_stored` may be running, so the connect timeout does not apply to it.
        """
        since = math.inf if may_be_stored else time.monotonic()
        entry = _Entry(task, asyncio.Future(), since, may_be_stored, awaited)
        if task.function not in self._apart:
            entry.shared = True
            await self._join(entry)
            if not entry.apart:
                return
            entry = replace(entry, stored=asyncio.Future(), shared=False)
            self._apart.setdefault(task.function, Enqueuer(self._unary))
        await self._apart[task.function]._join(entry)

    def is_apart(self, function: str) -> bool:
        """Report whether the function needs requests of its own. Any thread may ask."""
        return function in self._apart

    async def resume(self, task: pb.EnqueueTask, first: FirstTry) -> None:
        """Continue as `enqueue` would after that try."""
        entry = _Entry(task, asyncio.Future(), first.began)
        entry.first = first.outcome
        if first.outcome is None:
            task.fresh_id, entry.may_be_stored = False, True
            # A balancer that stalls gets as long as if that call were still open.
            entry.since += max(0, ANSWER_TIMEOUT - self._unary.connect_timeout.seconds)
            await self._unary.channels.check()
        self._resumed.add(alone := Enqueuer(self._unary))
        try:
            await alone._join(entry)
        finally:
            self._resumed.discard(alone)

    async def _join(self, entry: _Entry) -> None:
        self._waiting.append(entry)
        if len(self._senders) < _SENDERS:
            self._add_sender()
        try:
            await entry.stored
        except asyncio.CancelledError:
            if not self._dropping:
                self._dropping = True
                entry.stored.get_loop().call_soon(self._drop_abandoned)
            raise

    async def enqueue_in_order(self, tasks: list[pb.EnqueueTask]) -> None:
        """Send one request after another. Raise the first refusal; later requests are not sent."""
        now = time.monotonic()
        waiting = deque(_Entry(task, asyncio.Future(), now) for task in tasks)
        while batch := _take(waiting):
            try:
                await self._send(batch)
            finally:
                errors = [entry.stored.exception() for entry in batch if entry.stored.done()]
            if error := next(filter(None, errors), None):
                raise error

    async def enqueue_each(self, tasks: list[pb.EnqueueTask]) -> list[NoVerdict | None]:
        """Send one request after another, and return the refusal of each task."""
        now = time.monotonic()
        entries = [_Entry(t, asyncio.Future(), now) for t in tasks]
        waiting = deque(entries)
        while batch := _take(waiting):
            await self._send(batch)
        return [cast(NoVerdict | None, entry.stored.exception()) for entry in entries]

    async def close(self) -> None:
        while self._waiting:
            self._waiting.popleft().fail(_status.closed())
        for sender in self._senders:
            sender.cancel()
        await asyncio.gather(*self._senders, return_exceptions=True)
        while self._apart:
            await self._apart.popitem()[1].close()
        while self._resumed:
            await self._resumed.pop().close()

    def _add_sender(self) -> None:
        batch: list[_Entry] = []
        sender = asyncio.create_task(self._send_all(batch))
        self._senders[sender] = batch
        sender.add_done_callback(self._remove_sender)

    def _remove_sender(self, sender: asyncio.Task[None]) -> None:
        del self._senders[sender]
        if self._waiting and not self._unary.channels.closed:
            self._add_sender()

    def _drop_abandoned(self) -> None:
        """Cancel the requests whose callers have all left."""
        self._dropping = False
        for sender, batch in self._senders.items():
            if batch and all(entry.stored.done() for entry in batch):
                sender.cancel()

    async def _send_all(self, batch: list[_Entry]) -> None:
        while self._waiting:
            batch[:] = _take(self._waiting)
            problem = _status.closed()
            try:
                await self._send(batch)
            except Exception as error:
                problem = NoVerdict(Code.INTERNAL, "", f"invalid response to Enqueue: {error}")
            finally:
                for entry in batch:
                    entry.fail(problem)  # only those that have no answer

    async def _send(self, batch: list[_Entry]) -> None:
        """Repeat the call until each task has its answer or its connect timeout has passed."""
        waits, began = backoff(2), time.monotonic()
        store = _store_refusals.StoreRefusals(self._unary.connect_timeout.seconds)
        while batch := [entry for entry in batch if not entry.stored.done()]:
            if not (error := await self._try(batch)):
                continue
            if error.reason == _store_refusals.REASON:
                await self._await_store(batch, error, store.next_wait())
                continue
            if error.reason == "DRAINING":
                self._unary.channels.leave()
            may_be_stored = _status.may_have_arrived(error)
            wait = self._unary.next_wait(waits, error)
            if any(entry.since == math.inf for entry in batch):
                self._unary.log_retry("TaskService/Enqueue", error, began, wait)
            next_try, give_up = time.monotonic() + wait, self._unary.connect_timeout.end
            error = _status.no_connection(self._unary.endpoint.address, error)
            for entry in batch:
                entry.task.fresh_id = False
                entry.may_be_stored |= may_be_stored
                if give_up(max(entry.since, self._answered_at)) < next_try:
                    entry.fail(error)
            await asyncio.sleep(wait)

    async def _await_store(self, batch: list[_Entry], error: NoVerdict, wait: float | None) -> None:
        """Prepare the next try after the store has failed, or fail the tasks if there is none."""
        self._unary.channels.leave()
        for entry in batch:
            entry.task.fresh_id, entry.store_failed = False, True
            if wait is None:
                entry.fail(error)
        await asyncio.sleep(wait or 0)

    async def _try(self, batch: list[_Entry]) -> NoVerdict | None:
        """Send a batch once. If some tasks must be sent again, return why."""
        try:
            response = await self._call(batch)
        except NoVerdict as error:
            if is_temporary(error) or error.reason == _store_refusals.REASON:
                return error
            if error.code == Code.RESOURCE_EXHAUSTED and not error.reason and len(batch) > 1:
                await self._send(batch[: len(batch) // 2])  # the message was too large
                return None
            for entry in batch:
                entry.fail(error)
            return None
        passing = None
        for entry, result in zip(batch, response.results, strict=True):
            if not result.HasField("error"):
                if result.existed and not entry.awaited:
                    _mistakes.check_existing(entry.task, result.state)
                entry.apart = result.send_apart
                resolve(entry.stored, None)
            elif result.error.reason == "KEY_IN_USE":
                entry.task.task_id = result.error.metadata["first_task_id"]
                resolve(entry.stored, None)
            elif _first_reason(result.error) in ("DRAINING", _store_refusals.REASON):
                passing = passing or _status.from_message(result.error, "")
            else:
                entry.fail(_status.from_message(result.error, ""))
        if not passing:
            self._answered_at = time.monotonic()
        return passing

    async def _call(self, batch: list[_Entry]) -> pb.EnqueueResponse:
        first, batch[0].first = batch[0].first, None
        if isinstance(first, bytes):
            answer: pb.EnqueueResponse = pb.EnqueueResponse.FromString(first)
            return answer
        if first is not None:
            raise self._unary.channels.error_of(first, PATH)
        request = pb.EnqueueRequest(tasks=[entry.task for entry in batch], shared=batch[0].shared)

        def before_copy() -> None:
            for entry, task in zip(batch, request.tasks):
                entry.task.fresh_id = task.fresh_id = False
                entry.may_be_stored = True

        method, response = "TaskService/Enqueue", pb.EnqueueResponse
        return await self._unary.once(method, request, response, before_copy=before_copy)


def _take(waiting: deque[_Entry]) -> list[_Entry]:
    batch: list[_Entry] = []
    size = 0
    while waiting and len(batch) < _BATCH_TASKS:
        size += waiting[0].task.ByteSize()
        if batch and size > _BATCH_BYTES:
            break
        batch.append(waiting.popleft())
    return batch


def _first_reason(error: pb.Error) -> str:
    """A task whose dependency was refused shares the fate of that one."""
    return error.metadata.get("dependency_reason") or error.reason
