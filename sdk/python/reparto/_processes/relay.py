"""Passes a child's output, saves and log records to its parent."""

import asyncio
import logging
import sys
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from typing import Any

from .._steps.saves import Answer, Saves, answered
from .._worker.context import Context
from .._worker.output import Outputs
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import OutputItem
from .pipe import ChildEnd

_PROGRESS_INTERVAL = 0.05  # a loop that reports each step must not keep the parent busy
_PROGRESS_BURST = 20  # reports that pass at once: a deferred one is lost if the process dies
_ITEM_OVERHEAD = 32  # at least the bytes that the parent's frame adds to an item

_PLAIN = str, int, float, bool, type(None)


class RelayedOutputs(Outputs):
    """Leaves numbers, limits and repeats to the parent's `Outputs`. Call `begin` for each task."""

    def __init__(self, pipe: ChildEnd, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__({}, ())
        self._pipe, self._loop = pipe, loop
        self._token: int | None = None
        self._sent = 0  # bytes of output for this task, as the parent counts them or more
        self._limit = 0  # up to this value of `_sent`, the parent is known to have room
        self._untaken: deque[tuple[Future[None], int]] = deque()  # with `_sent` after the item
        self._has_dropped = False  # the task has emitted data, and takes no output
        self._progress: pb.Progress | None = None  # not yet sent
        self._progress_due = 0.0
        self._saves = Saves(0)
        self._running_step: pb.RunningStep | None = None  # as last sent

    def begin(self, token: int) -> None:
        with self._lock:
            self._token, self._progress_due = token, 0.0
            self._sent = self._limit = 0
            self._saves = Saves(token)
            self._has_dropped = False
            self._running_step = None

    def contact(self, ctx: Context) -> Answer:
        return self.save(ctx, pb.Save())  # the parent answers an empty one itself

    def save(self, ctx: Context, save: pb.Save) -> Answer:
        def send(frame: bytes) -> None:
            if not self._pipe.send("save", self._token, bytes(frame)):
                raise RuntimeError("a process that the handler has forked can't save steps")

        with self._lock:
            if ctx._reason or ctx._assignment.token != self._token:
                return answered(None)
            return self._saves.add(save, send, sys.maxsize)

    def saved(self, saved: pb.Saved) -> None:
        with self._lock:
            if saved.token == self._token:
                self._saves.answer(saved)

    def emit(self, ctx: Context, item: OutputItem) -> Future[None] | None:
        with self._lock:
            ctx.raise_if_cancelled()
            if not ctx._assignment.takes_output:
                self._report_first_item(ctx)
                return None
            encoded = item.SerializeToString()
            has_room = not self._untaken and self._sent + len(encoded) <= self._limit
            if not self._send_output(ctx, "item" if has_room else "emit", encoded) or has_room:
                return None
            taken: Future[None] = Future()
            self._untaken.append((taken, self._sent))
            return taken

    def log(self, ctx: Context, line: str) -> None:
        self._send_output(ctx, "log", line.encode())

    def progress(self, progress: pb.Progress) -> None:
        with self._lock:
            if progress.token != self._token:
                return
            scheduled, self._progress = self._progress, progress
            if (wait := self._progress_due - time.monotonic()) <= 0:
                self.tick()
            elif not scheduled:
                self._loop.call_soon_threadsafe(self._loop.call_later, wait, self.tick)

    def report_step(self, ctx: Context) -> None:
        """Tell the parent if the step that runs has changed."""
        with self._lock:
            step = ctx._running_step()
            if ctx._assignment.token == self._token and step != self._running_step:
                self._running_step = step
                self._pipe.send("step", self._token, step.SerializeToString() if step else b"")

    def taken(self, token: int, room: int) -> None:
        with self._lock:
            if token == self._token and self._untaken:
                self._limit = self._untaken[0][1] + room
                self._release(None)

    def cancel(self, token: int) -> None:
        with self._lock:
            self.tick()  # the process may be killed next
            self._saves.answer_all(None)
            while self._untaken:
                self._release(asyncio.CancelledError())

    def end(self) -> None:
        """Call it before the answer is sent."""
        with self._lock:
            self.tick()
            self._token = None
            self._saves.answer_all(None)
            while self._untaken:
                self._release(None)

    def tick(self) -> None:
        with self._lock:
            if report := self._progress:
                earliest = time.monotonic() - _PROGRESS_BURST * _PROGRESS_INTERVAL
                self._progress_due = max(self._progress_due, earliest) + _PROGRESS_INTERVAL
                self._progress = None
                self._pipe.send("progress", report.token, report.SerializeToString())
                self._sent += report.ByteSize() + _ITEM_OVERHEAD

    def _report_first_item(self, ctx: Context) -> None:
        """Send a task's first item without its data, so that the parent warns for all processes."""
        if ctx._assignment.token == self._token and not self._has_dropped:
            self._has_dropped = True
            self._pipe.send("emit", self._token, b"")

    def _send_output(self, ctx: Context, kind: str, content: bytes) -> bool:
        """Report whether it was sent. A forked process takes no lock, which may be held there."""
        task = ctx._assignment
        is_taken = task.takes_output and task.token == self._token
        if not (is_taken and self._pipe.send(kind, task.token, content)):
            return False
        with self._lock:
            self._sent += len(content) + _ITEM_OVERHEAD
        return True

    def _release(self, error: BaseException | None) -> None:
        waiter, _ = self._untaken.popleft()
        if not waiter.set_running_or_notify_cancel():
            return
        if error:
            waiter.set_exception(error)
        else:
            waiter.set_result(None)


class RelayedRecords(logging.Handler):
    """Has the parent's handlers write the records."""

    def __init__(self, pipe: ChildEnd) -> None:
        super().__init__()
        self._pipe = pipe

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self.format(record)  # sets message and exc_text
            fields = {k: v if type(v) in _PLAIN else str(v) for k, v in vars(record).items()}
            fields.update(msg=record.message, args=None, exc_info=None)
            written = [each.name for each in _chain(record.name) if each.handlers and each.parent]
            if not self._pipe.send("record", fields, written) and logging.lastResort:
                logging.lastResort.handle(record)
        except Exception:
            self.handleError(record)


def write_record(fields: dict[str, Any], written: list[str]) -> None:
    """Pass a child's record to the handlers, except those of loggers that had their own there."""
    record = logging.makeLogRecord(fields)
    loggers = [each for each in _chain(record.name) if each.name not in written]
    handlers = [handler for logger in loggers for handler in logger.handlers]
    if not handlers and not written and logging.lastResort:
        handlers = [logging.lastResort]
    for handler in handlers:
        if record.levelno >= handler.level:
            handler.handle(record)


def _chain(name: str) -> Iterator[logging.Logger]:
    logger: logging.Logger | None = logging.getLogger(name)
    while logger:
        yield logger
        logger = logger.parent if logger.propagate else None
