"""One child process, as its parent sees it."""

import asyncio
import contextlib
import glob
import logging
import os
import re
import shutil
import signal
import socket
import sys
import tempfile
import threading
from typing import Any

from .._errors import ProcessDied
from .._steps.saves import answered
from .._threads import post, resolve
from .._worker import own_calls as _own_calls
from .._worker.answers import Answers
from .._worker.context import Context
from .._worker.executor import inputs_prefix
from .._worker.output import Outputs
from .._worker.stack import crash_stack, handler_stack
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import OutputItem
from .pipe import ParentEnd
from .relay import write_record
from .spawn import DUMP_SIGNAL, describe_exit, interpreter, spawn

log = logging.getLogger("reparto")

_DUMP_GRACE = 0.3  # seconds for a process that is stuck to write its stack
_EXIT_GRACE = 5.0  # seconds for atexit, where a tracer sends its last spans
_MEMORY_PERIOD = 0.025

_BOOT = f"import sys; sys.path[:] = sys.argv[1:]; from {__package__}.child import main; main()"


class Process:
    """Starts when it is created, or raises OSError. Await `serve` then, and don't cancel it."""

    def __init__(self, max_memory: int, cleanup_timeout: float) -> None:
        self._loop = asyncio.get_running_loop()
        #: Gets "" once the process can take tasks, or else why it can't.
        self.started: asyncio.Future[str] = self._loop.create_future()
        self.tasks = 0
        self.usable = True  # it has not ended, and is not about to
        self._max_memory, self._cleanup_timeout = max_memory, cleanup_timeout
        self._memory_at_start = 0
        self._overrun = ""
        self._stuck: Context | None = None
        self._ctx: Context | None = None
        self._answer: asyncio.Future[bytes | ProcessDied] | None = None
        self._exit: asyncio.Future[str] = self._loop.create_future()
        self._closed: asyncio.Future[None] = self._loop.create_future()
        self._pipe = ParentEnd(self._receive, lambda: resolve(self._closed, None))
        with contextlib.ExitStack() as resources:
            self._crash = resources.enter_context(tempfile.TemporaryFile())
            self._socket, theirs = socket.socketpair()
            resources.enter_context(self._socket)
            with theirs:
                command = [*interpreter(), "-c", _BOOT, *map(str, sys.path)]
                fds = theirs.fileno(), self._crash.fileno()
                self.pid, lifeline = spawn(command, os.environ, fds, apart=True)
            resources.callback(os.close, lifeline)
            threading.Thread(target=self._reap, name="reparto-process", daemon=True).start()
            self._resources = resources.pop_all()

    async def serve(self, setup: dict[str, Any]) -> str:
        """Pass messages until the process has ended, and return how it did."""
        with self._resources:
            try:
                await self._loop.create_unix_connection(lambda: self._pipe, sock=self._socket)
                self._pipe.send(setup)
                ends: list[asyncio.Future[Any]] = [self._exit, self._closed]
                await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
                self.retire()
                how = await asyncio.shield(self._exit)
            finally:
                self.kill()
            with contextlib.suppress(OSError):  # a process that it forked may have the other end
                self._socket.shutdown(socket.SHUT_RD)
            await self._closed
            self._crash.seek(0)
            dump = self._crash.read(1 << 20).decode(errors="replace")
        stack = crash_stack(dump)
        if ctx := self._stuck:
            message = "killed process %d, whose task %s of %s has not stopped after %s%s"
            where = f"\n{handler_stack(dump)}".rstrip()
            log.warning(message, self.pid, ctx.task_id, ctx.function, ctx._reason, where)
        resolve(self.started, f"it {how}\n{stack}".rstrip())
        if self._answer:
            self._remove_inputs()
            reason = "MEMORY_EXCEEDED" if self._overrun else "PROCESS_DIED"
            message = f"the handler's process {self._overrun or how}"
            resolve(self._answer, ProcessDied(message, reason=reason, stack=stack))
        return how

    async def run(self, ctx: Context, limits: Answers) -> bytes:
        """Return the encoded answer to an assignment, or raise ProcessDied."""
        self.tasks += 1
        self._ctx, self._answer = ctx, self._loop.create_future()
        ctx._interruptible, ctx._on_cancel = False, self._cancel
        sizes = limits.max_result, limits.max_message, limits.min_blob
        self._pipe.send(("task", ctx._assignment.SerializeToString(), ctx._received, sizes))
        if self._max_memory:
            self._loop.call_later(_MEMORY_PERIOD, self._watch_memory, self.tasks)
        try:
            answer = await self._answer
        except BaseException:
            self.kill()
            raise
        finally:
            self._ctx = self._answer = ctx._on_cancel = None
            ctx._interruptible = True
        if isinstance(answer, ProcessDied):
            raise answer
        if self._is_nearly_full():
            self.retire()
        return answer

    def note_stop(self) -> None:
        self._pipe.send(("stopping",))

    def retire(self) -> None:
        """Ask the process to exit, and kill it if it does not, or is still starting."""
        if not self.started.done() and not self._closed.done():
            self.kill()
        elif self.usable:
            self.usable = False
            self._pipe.send(("exit",))
            self._kill_after(_EXIT_GRACE)

    def kill(self) -> None:
        self.usable = False
        if not self._exit.done():
            self._kill_group()

    def _kill_after(self, seconds: float) -> None:
        timer = self._loop.call_later(seconds, self.kill)
        self._exit.add_done_callback(lambda _: timer.cancel())

    def _kill_group(self) -> None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, signal.SIGKILL)

    def _reap(self) -> None:
        try:
            how = describe_exit(os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1]))
        except ChildProcessError:  # the program ignores SIGCHLD, or has waited for all children
            how = "has ended"
        self._kill_group()  # the programs that its handlers have started
        post(self._loop, resolve, self._exit, how)

    def _cancel(self) -> None:
        assert self._ctx
        self._pipe.send(("cancel", self._ctx._assignment.token, self._ctx._reason))
        self._loop.call_later(self._cleanup_timeout, self._kill_if_busy, self.tasks)

    def _kill_if_busy(self, task: int) -> None:
        if self._ctx and task == self.tasks and not self._exit.done():
            self._stuck, self.usable = self._ctx, False
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(self.pid, signal.Signals[DUMP_SIGNAL])
            self._kill_after(_DUMP_GRACE)

    def _receive(self, kind: str, *fields: Any) -> None:
        if kind == "record":
            write_record(*fields)
        elif kind == "unfit":
            resolve(self.started, fields[0])
        elif kind == "ready":
            self._memory_at_start = self._memory("VmRSS")
            over = self._check_memory()
            resolve(self.started, f"it {self._overrun} before its first task" if over else "")
        elif kind == "answer":
            if self._answer and not self._check_memory():
                resolve(self._answer, fields[0])
        elif self._ctx and fields[0] == self._ctx._assignment.token:
            self._pass_output(self._ctx, kind, fields[1])

    def _pass_output(self, ctx: Context, kind: str, content: Any) -> None:
        outputs = ctx._sink
        assert isinstance(outputs, Outputs)
        if kind == "progress":
            ctx._report(pb.Progress.FromString(content))
        elif kind == "log":
            outputs.log(ctx, content.decode())
        elif kind == "step":
            ctx._relayed_step = pb.RunningStep.FromString(content) if content else None
        elif kind == "call":
            _own_calls.record(ctx, *content)
        elif kind == "save":
            save = pb.WorkRequest.FromString(content).saves[0]
            address = pb.Saved(token=save.token, number=save.number)  # the sink has its own numbers
            if save == pb.Save(token=save.token, number=save.number):
                answer = outputs.contact(ctx) or answered(pb.Saved())
            else:
                answer = outputs.save(ctx, save)
                answer.add_done_callback(lambda done: _note_advance(ctx, save, done.result()))
            answer.add_done_callback(lambda done: self._pass_saved(done.result(), address))
        elif kind == "item":  # also after a cancellation, since the handler's `emit` has returned
            outputs.append(ctx, OutputItem.FromString(content))
        elif not ctx._reason:
            self._pass_emit(ctx, outputs, OutputItem.FromString(content))

    def _pass_emit(self, ctx: Context, outputs: Outputs, item: OutputItem) -> None:
        def confirm() -> None:
            self._pipe.send(("taken", ctx._assignment.token, outputs.room(ctx)))

        if blocked := outputs.emit(ctx, item):
            blocked.add_done_callback(lambda done: None if done.exception() else confirm())
        else:
            confirm()

    def _pass_saved(self, saved: pb.Saved | None, address: pb.Saved) -> None:
        if saved is not None:  # otherwise the process gets a cancel
            self._pipe.send(("saved", saved.SerializeToString() + address.SerializeToString()))

    def _watch_memory(self, task: int) -> None:
        if self._ctx and task == self.tasks and not self._check_memory():
            self._loop.call_later(_MEMORY_PERIOD, self._watch_memory, task)

    def _check_memory(self) -> bool:
        """Kill the process if its peak is above the limit, and report whether it was."""
        if not self._overrun and (peak := self._memory("VmHWM")) > self._max_memory:
            used, most = peak / 2**20, self._max_memory / 2**20
            self._overrun = f"used {used:.1f} MiB of memory, above its limit of {most:.1f} MiB"
            self.kill()
        return bool(self._overrun)

    def _is_nearly_full(self) -> bool:
        """Report whether tasks have left so much behind that an innocent one might overrun."""
        start = self._memory_at_start
        return self._memory("VmRSS") - start > 0.9 * (self._max_memory - start)

    def _memory(self, field: str) -> int:
        """Return bytes of resident memory; 0 without a limit, or if the process has ended."""
        if self._max_memory:
            with contextlib.suppress(OSError), open(f"/proc/{self.pid}/status", "rb") as status:
                if found := re.search(rb"%s:\s*(\d+) kB" % field.encode(), status.read()):
                    return int(found[1]) << 10
        return 0

    def _remove_inputs(self) -> None:
        if self._ctx and self._ctx._assignment.inputs:
            prefix = os.path.join(tempfile.gettempdir(), inputs_prefix(self.pid))
            for directory in glob.glob(glob.escape(prefix) + "*"):
                shutil.rmtree(directory, ignore_errors=True)


def _note_advance(ctx: Context, save: pb.Save, saved: pb.Saved | None) -> None:
    """Mirror the child's `Run.advanced`, so that `last_attempt` is right after its death."""
    if saved is None or saved.HasField("error"):
        return
    has_step = any(not step.replace for step in save.steps)
    has_child = any(not child.HasField("error") for child in saved.children)
    has_receive = save.HasField("receive") and any(step.received for step in saved.steps)
    ctx._relayed_advance |= has_step or has_child or has_receive
