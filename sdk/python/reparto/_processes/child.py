"""The program of a child process.

The main thread runs plain handlers, so they may use signals and what the import has opened. A
second thread runs the event loop, and a third reads the pipe.
"""

import asyncio
import contextvars
import dataclasses
import faulthandler
import io
import logging
import os
import signal
import sys
import threading
import traceback
from typing import Any, NoReturn

from .._threads import OwnThread, post, resolve
from .._transport import green as _green
from .._worker import loading as _loading
from .._worker import source as _source
from .._worker.context import Context
from .._worker.pool import Pool
from .._worker.stack import stack_of
from .._worker.worker import Worker
from ..v1 import worker_pb2 as pb
from .pipe import CRASH_FD, ChildEnd
from .relay import RelayedOutputs, RelayedRecords
from .spawn import DUMP_SIGNAL, STOP_SIGNALS

_STEP_PERIOD = 0.1  # seconds between two looks at the step that runs


def main() -> None:
    _leave_signals_to_parent()
    os.set_inheritable(CRASH_FD, False)
    faulthandler.enable(CRASH_FD, all_threads=False)
    faulthandler.register(signal.Signals[DUMP_SIGNAL], CRASH_FD, chain=True)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # a killed process flushes nothing
    pipe = ChildEnd()
    if not (setup := pipe.receive()):
        return
    sys.argv[:] = setup["argv"]

    def serve(worker: Worker) -> NoReturn:
        if problem := _difference(worker, setup):
            pipe.send("unfit", problem)
        else:
            _serve(worker, pipe, setup)
        sys.exit()

    try:
        worker = _loading.load(_source.Source(**setup["source"]), on_run=serve)
    except _loading.LoadError as error:
        pipe.send("unfit", str(error))
    else:
        serve(worker)


def _leave_signals_to_parent() -> None:
    """Survive a signal to all processes of a service, so that the parent can drain."""
    # With SIG_IGN, the programs that a handler starts would ignore these signals too.
    before = {number: signal.signal(number, lambda *_: None) for number in STOP_SIGNALS}
    for number in STOP_SIGNALS:
        signal.siginterrupt(number, False)

    def restore() -> None:
        for number, handler in before.items():
            signal.signal(number, handler)

    os.register_at_fork(after_in_child=restore)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)


def _difference(worker: Worker, setup: dict[str, Any]) -> str:
    hooks = worker._settings.hooks
    if missing := [name for name in setup["functions"] if name not in worker._handlers]:
        lacks = f"the handler for {', '.join(missing)}"
    elif [*map(len, hooks.in_processes())] != setup["hooks"]:
        lacks = "the same middleware and hooks"
    else:
        return ""
    return f"the imported worker lacks {lacks}: add them at the top level of a module"


def _serve(worker: Worker, pipe: ChildEnd, setup: dict[str, Any]) -> None:
    if not logging.root.handlers:
        logging.basicConfig(handlers=[RelayedRecords(pipe)])
    logging.root.setLevel(setup["level"])  # it may come from --log-level
    for name, level in setup["levels"].items():  # the program may set them under its guard
        logging.getLogger(name).setLevel(level)
    try:
        _green.prepare()
    except RuntimeError as error:
        pipe.send("unfit", str(error))
        return
    main_thread = OwnThread()

    async def work() -> None:
        await _Child(worker, pipe, setup["id"], main_thread).run()

    def run_loop() -> None:
        try:
            asyncio.new_event_loop().run_until_complete(work())
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        main_thread.close()

    variables = contextvars.copy_context()
    threading.Thread(
        target=variables.run, args=[run_loop], name="reparto-loop", daemon=True
    ).start()
    main_thread.work()


class _Child:
    def __init__(self, worker: Worker, pipe: ChildEnd, id: str, main_thread: OwnThread) -> None:
        settings = dataclasses.replace(worker._settings, id=id, slots=1, prefetch=0, limits=None)
        self._loop, self._pipe = asyncio.get_running_loop(), pipe
        self._life, self._in_main_thread = settings.hooks.process, main_thread.run
        self._outputs = RelayedOutputs(pipe, self._loop)
        self._pool = Pool(settings, worker._handlers, self._outputs, main_thread)
        self._pool.answers.attach(self._answer, pb.Ack())
        self._pool.own_calls.record = self._relay_call
        self._exiting: asyncio.Future[None] = self._loop.create_future()

    async def run(self) -> None:
        with self._pool.installed():
            threading.Thread(target=self._read, name="reparto-pipe", daemon=True).start()
            try:
                await self._life.start(self._in_main_thread)
            except Exception as error:
                self._pipe.send("unfit", f"a start hook failed:\n{stack_of(error)}")
                return
            self._pipe.send("ready")
            await self._exiting
            await self._life.stop(self._in_main_thread)
            await self._pool.close(0)

    def _read(self) -> None:
        try:
            self._obey()
        except Exception:  # without this thread, the process would take tasks and run none
            traceback.print_exc()
            os._exit(1)

    def _obey(self) -> None:
        while message := self._pipe.receive():
            if message[0] == "exit":
                return post(self._loop, resolve, self._exiting, None)
            if message[0] == "taken":  # not on the loop, which a handler may block
                self._outputs.taken(*message[1:])
            elif message[0] == "saved":
                self._outputs.saved(pb.Saved.FromString(message[1]))
            elif message[0] == "task":
                post(self._loop, self._begin, *message[1:])
            elif message[0] == "stopping":
                post(self._loop, self._pool.note_stop)
            else:
                post(self._loop, self._pool.cancel, *message[1:])
        os.killpg(0, signal.SIGKILL)  # the parent has died

    def _begin(self, encoded: bytes, received: float, sizes: tuple[int, int, int]) -> None:
        answers, task = self._pool.answers, pb.AssignTask.FromString(encoded)
        answers.max_result, answers.max_message, answers.min_blob = sizes
        self._outputs.begin(task.token)
        self._pool.add([task], received)
        if task.takes_saves:
            self._loop.call_later(_STEP_PERIOD, self._watch_steps, task.token)

    def _watch_steps(self, token: int) -> None:
        if ctx := self._pool.running(token):
            self._outputs.report_step(ctx)
            self._loop.call_later(_STEP_PERIOD, self._watch_steps, token)

    def _relay_call(self, ctx: Context, number: int, function: str) -> None:
        self._pipe.send("call", ctx._assignment.token, (number, function))

    def _answer(self, frame: bytes) -> None:
        self._outputs.end()
        self._pipe.send("answer", frame)
