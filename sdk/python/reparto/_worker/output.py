"""Sends the data, log lines, progress, running steps and saves of handlers; see worker.proto."""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Container, Mapping
from concurrent.futures import Future
from typing import Any

from .._steps.saves import Answer, Saves, answered
from .._text import warn_once
from .._transport.standing import Standing
from .._transport.stream import Alone
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import OutputItem
from .contact import Contact
from .context import Context

_WINDOW = 256 << 10  # unacknowledged bytes of one task
_PROGRESS_INTERVAL = 0.2
_FRAME_STEPS = 256


def warn_if_no_output(ctx: Context) -> None:
    """Warn, once for each function, if the data that a handler emits is dropped."""
    if not ctx._assignment.takes_output:
        warn_once(
            f"in a task of {ctx.function}, emitted data reaches nobody, since a submitted task has "
            "no output: to stream, call it with client.stream or 'reparto submit --stream', or "
            "start it with run or enqueue"
        )


class _TaskOutput:
    """The output of one assignment."""

    def __init__(self, assignment: pb.AssignTask) -> None:
        self.token, self.stored = assignment.token, assignment.takes_output
        self.finished = False
        self.last = 0  # the number of the newest item
        self.frames: deque[bytes] = deque()  # the unacknowledged items, up to `last`
        self.size = 0  # of `frames`
        self.blocked: deque[tuple[OutputItem, Future[None]]] = deque()
        self.dropped_lines = 0
        self.progress: pb.Progress | None = None  # not yet sent as Progress
        self.progress_item: pb.Progress | None = None  # not yet an item
        self.progress_due = 0.0
        self.saves = Saves(self.token)
        self.running_step: pb.RunningStep | None = None  # as last sent, without its token

    def has_room(self, size: int) -> bool:
        return self.size + size <= _WINDOW


class Outputs:
    """The `Sink` of a worker. It keeps items across sessions until they are acknowledged.

    Any thread may call `emit`, `log`, `progress`, `save` and `contact`; only the loop calls the
    others.
    """

    skips_pauses = False

    def __init__(self, running: Mapping[int, Context], answered: Container[int]) -> None:
        #: By token; only assignments that have output or saves.
        self.tasks: dict[int, _TaskOutput] = {}
        self._running, self._answered = running, answered
        self._lock = threading.RLock()  # a finalizer or a signal handler may log under it
        self._send: Callable[[bytes], None] | None = None
        self._contact = Contact(self._probe)
        self._max_message = 4 << 20  # of the last session

    def save(self, ctx: Context, save: pb.Save) -> Answer:
        with self._lock:
            if not ctx._may_send(save) or not (out := self._of(ctx)):
                return answered(None)
            return out.saves.add(save, self._send, self._max_message)

    def contact(self, ctx: Context) -> Answer | None:
        with self._lock:
            token = ctx._assignment.token
            if ctx._reason or self._running.get(token) is not ctx:
                return answered(None)
            return self._contact.ask(token)

    def heard(self, standing: Standing) -> None:
        """Call it after each frame, when its cancellations are handled."""
        with self._lock:
            self._contact.heard(standing)

    def saved(self, saved: pb.Saved) -> None:
        with self._lock:
            if out := self.tasks.get(saved.token):
                out.saves.answer(saved)

    def emit(self, ctx: Context, item: OutputItem) -> Future[None] | None:
        warn_if_no_output(ctx)
        with self._lock:
            ctx.raise_if_cancelled()  # under the lock, so that `cancel` finds every waiter
            if not (out := self._open(ctx)):
                return None
            if not out.blocked and out.has_room(len(item.data)):
                self._append_data(out, item)
                return None
            admitted: Future[None] = Future()
            out.blocked.append((item, admitted))
            return admitted

    def room(self, ctx: Context) -> int:
        """Return how many bytes a task may send before `emit` would block."""
        with self._lock:
            out = self._open(ctx)
            return _WINDOW - out.size if out else 0

    def append(self, ctx: Context, item: OutputItem) -> None:
        """Take an item of data that fits into what `room` has returned."""
        with self._lock:
            if out := self._open(ctx):
                self._append_data(out, item)

    def log(self, ctx: Context, line: str) -> None:
        with self._lock:
            if not (out := self._open(ctx)):
                return
            if out.has_room(len(line.encode())):
                self._report_dropped(out)
                self._append(out, log=line)
            else:
                out.dropped_lines += 1

    def progress(self, progress: pb.Progress) -> None:
        with self._lock:
            if (ctx := self._running.get(progress.token)) and (out := self._of(ctx)):
                out.progress = progress
                if out.stored:
                    out.progress_item = progress
                    self._send_progress(out)

    def cancel(self, token: int) -> None:
        """End the calls of `emit` that are blocked, and the waits for saves."""
        with self._lock:
            if out := self.tasks.get(token):
                out.saves.answer_all(None)
            self._contact.cancel(token)
            while out and out.blocked:
                _, admitted = out.blocked.popleft()
                if admitted.set_running_or_notify_cancel():
                    admitted.set_exception(asyncio.CancelledError())

    def finish(self, token: int, answer: bytes) -> bytes:
        """Send what is left of a task's output, and return its answer with the last number."""
        with self._lock:
            if not (out := self.tasks.get(token)):
                return answer
            out.finished = True
            self._admit(out)
            self._report_dropped(out)
            self._append_progress(out)
        if out.last:
            frame = pb.WorkRequest.FromString(answer)
            frame.task_results[0].output_items = out.last
            answer = frame.SerializeToString()
        return out.saves.finish(answer)

    def acknowledge(self, ack: pb.OutputAck) -> None:
        with self._lock:
            if out := self.tasks.get(ack.token):
                while out.frames and out.last - len(out.frames) < ack.number:
                    out.size -= len(out.frames.popleft())
                self._admit(out)

    def attach(self, send: Callable[[bytes], None], ack: pb.Ack) -> None:
        """Begin a session, and send all items and saves that are not acknowledged."""
        self.tick()
        with self._lock:
            self._send = send
            self._max_message = ack.limits.max_message_bytes or 4 << 20
            for out in list(self.tasks.values()):
                for frame in list(out.frames):
                    send(frame)
                out.saves.repeat(send)
                if out.running_step:
                    out.running_step = pb.RunningStep()  # unlike any report: the last may be lost
            self._contact.begin_session(self._running)

    def detach(self) -> None:
        with self._lock:
            self._send = None
            self._contact.end_session()

    def tick(self) -> None:
        """Send the reports that are due, and forget tasks whose answer is acknowledged."""
        with self._lock:
            for token, out in list(self.tasks.items()):
                if token in self._running:
                    self._send_progress(out)
                elif token not in self._answered:
                    del self.tasks[token]
            if self._send:
                self._send_running_steps(self._send)

    def _send_running_steps(self, send: Callable[[bytes], None]) -> None:
        changed = []
        for token, ctx in self._running.items():
            step = ctx._running_step()
            out = self._of(ctx) if step else self.tasks.get(token)
            if out and out.running_step != step:
                out.running_step = step
                changed.append(report := pb.RunningStep(token=token))
                report.MergeFrom(step or pb.RunningStep())
        for first in range(0, len(changed), _FRAME_STEPS):
            frame = pb.WorkRequest(running_steps=changed[first : first + _FRAME_STEPS])
            send(Alone(frame.SerializeToString()))  # a frame may have only one for each task

    def _probe(self, token: int) -> Answer:
        ctx = self._running.get(token)
        return self.save(ctx, pb.Save()) if ctx else answered(None)

    def _open(self, ctx: Context) -> _TaskOutput | None:
        return self._of(ctx) if ctx._assignment.takes_output else None

    def _of(self, ctx: Context) -> _TaskOutput | None:
        """Return None once the handler has returned; a thread that it started may still run."""
        token = ctx._assignment.token
        if self._running.get(token) is not ctx:
            return None
        if not (out := self.tasks.get(token)):
            out = self.tasks[token] = _TaskOutput(ctx._assignment)
        return None if out.finished else out

    def _append(self, out: _TaskOutput, **content: Any) -> None:
        request = pb.WorkRequest()
        request.output.add(token=out.token).items.add(number=out.last + 1, **content)
        frame = request.SerializeToString()
        out.last += 1
        out.frames.append(frame)
        out.size += len(frame)
        if self._send:
            self._send(frame)

    def _append_data(self, out: _TaskOutput, item: OutputItem) -> None:
        self._append(out, data=item.data, step=item.step, begins=item.begins)

    def _admit(self, out: _TaskOutput) -> None:
        while out.blocked and (out.finished or out.has_room(len(out.blocked[0][0].data))):
            item, admitted = out.blocked.popleft()
            if admitted.set_running_or_notify_cancel():
                self._append_data(out, item)
                admitted.set_result(None)

    def _report_dropped(self, out: _TaskOutput) -> None:
        if count := out.dropped_lines:
            out.dropped_lines = 0
            self._append(out, log=f"[{count} log lines were dropped]")

    def _send_progress(self, out: _TaskOutput) -> None:
        if (now := time.monotonic()) < out.progress_due:
            return
        if out.progress and self._send:
            self._send(pb.WorkRequest(progress=[out.progress]).SerializeToString())
            out.progress, out.progress_due = None, now + _PROGRESS_INTERVAL
        if out.progress_item and out.has_room(out.progress_item.ByteSize()):
            self._append_progress(out)
            out.progress_due = now + _PROGRESS_INTERVAL

    def _append_progress(self, out: _TaskOutput) -> None:
        if report := out.progress_item:
            out.progress_item = None
            self._append(out, progress={"percent": report.percent, "message": report.message})
