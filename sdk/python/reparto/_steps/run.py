"""One attempt's steps, sleeps and children, and what earlier attempts have saved."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import re
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from .._errors import Fail, Retry
from .._inputs import Input
from .._text import quote
from .._tracing import Tracing
from ..v1 import task_pb2
from ..v1 import worker_pb2 as pb
from . import values
from .activity import Activity
from .blocking import done_within, result_of
from .saves import Answer

MAX_NAMES = 10_000

_NAME = re.compile(r"[^\0-\x1f\x7f-\x9f\ud800-\udfff]+")
_BATCH_CHILDREN, _BATCH_BYTES = 1000, 256 << 10
_FIRST_PAUSE, _LONGEST_PAUSE = 1.0, 30.0  # seconds


class Run:
    """Any thread may use it. `files` has the inputs from the blob store, by their positions."""

    def __init__(
        self,
        task: pb.AssignTask,
        files: Mapping[int, Path],
        send: Callable[[pb.Save], Answer],
        tracing: Tracing | None,
    ) -> None:
        self.activity = Activity()
        #: It has saved a step or started a child, which resets the task's count of failures.
        self.advanced = False
        # Of children, by their names.
        self.ids = {each.name: each.task_id for each in task.inputs if each.name}
        self.outcomes = {
            each.name: Input(each, files.get(position))
            for position, each in enumerate(task.inputs)
            if each.name and each.state
        }
        self._send, self._tracing = send, tracing
        self._values = {step.name: step.value for step in task.steps}
        self._unconfirmed: dict[str, pb.Step] = {}  # the balancer may have these
        self._lock = threading.Lock()  # for the next two
        self._used: set[str] = set()
        self._kinds = dict.fromkeys(self.ids, "child") | {
            step.name: "sleep" if step.slept else "checkpoint" if step.replace else "step"
            for step in task.steps
        }

    async def step(self, name: str, function: Callable[[], Any], kind: Any) -> Any:
        with self._call("step", [name]):
            if name not in self._values:
                step = self._unconfirmed.get(name) or await self._compute(name, function, kind)
                await self._save_step(step)
            return values.decode(name, self._values[name], kind)

    async def checkpoint(self, name: str, value: object, kind: Any) -> None:
        with self._call("checkpoint", [name]):
            step = pb.Step(name=name, value=values.encode(name, value, kind), replace=True)
            self._unconfirmed[name] = step
            await self._save(name, pb.Save(steps=[step]))
            if self._unconfirmed[name] is step:  # answers come in any order
                self._values[name] = step.value

    def saved(self, name: str, default: object, kind: Any) -> Any:
        self.activity.raise_if_suspended()
        self._check(name, "step" if self._kinds.get(name) == "step" else "checkpoint")
        return values.decode(name, self._values[name], kind) if name in self._values else default

    async def sleep(self, name: str, milliseconds: int) -> None:
        with self._call("sleep", [name]):
            if name not in self._values:
                await self._wait(pb.Suspend(sleep_name=name, sleep_ms=milliseconds))

    async def start(self, names: Sequence[str], make: Callable[[int], pb.Child]) -> None:
        """Start those of the children that don't exist. `make` gets the position of a name."""
        with self._call("child", names):
            for batch in _batches([make(i) for i, n in enumerate(names) if n not in self.ids]):
                await self._save(batch[0].name, pb.Save(children=batch))

    async def call(self, name: str, make: Callable[[], pb.Child]) -> None:
        """Start a child and wait for it, with one save."""
        with self._call("child", [name]):
            if name not in self.outcomes:
                await self._wait(pb.Suspend(children=[name]), [] if name in self.ids else [make()])

    async def wait_all(self, names: Iterable[str]) -> None:
        with self._call("child", []):
            if missing := [name for name in dict.fromkeys(names) if name not in self.outcomes]:
                await self._wait(pb.Suspend(children=missing))

    async def wait_any(self, name: str, names: Sequence[str]) -> str:
        with self._call("step", [name]):
            if not names:
                raise Fail(f"the wait {quote(name)} has no children", reason="INVALID_STEP")
            if name not in self._values:
                if self.outcomes.keys().isdisjoint(names):
                    await self._wait(pb.Suspend(children=names, any=True))
                first = values.encode(name, next(n for n in names if n in self.outcomes), str)
                await self._save_step(
                    self._unconfirmed.get(name) or pb.Step(name=name, value=first)
                )
            winner: str = values.decode(name, self._values[name], str)
            if winner not in names:
                why = f"{quote(winner)} is not among its children"
                raise values.invalid(f"the saved winner of {quote(name)} is invalid", why)
            return winner

    async def finish(self, cancelled: bool) -> None:
        """Call it after the handler. It waits for running steps, and raises any suspension."""
        self.activity.end()
        if not cancelled:
            await self.activity.idle()
            self.activity.raise_if_suspended()

    @contextlib.contextmanager
    def _call(self, kind: str, names: Sequence[str]) -> Iterator[None]:
        """Claim names for a call. If that fails, the handler may try them again."""
        claimed: Sequence[str] = ()
        try:
            with self.activity.call():
                self._claim(kind, names)
                claimed = names
                yield
        except BaseException:
            with self._lock:
                self._used.difference_update(claimed)
            if self.activity.suspension:
                _keep_task_quiet()
            raise

    def _claim(self, kind: str, names: Sequence[str]) -> None:
        with self._lock:
            for name in names:
                self._check(name, kind)
                if name in self._used and kind != "checkpoint":
                    message = f"the name {quote(name)} is used twice: in a loop, add a number to it"
                    raise Fail(message, reason="STEP_NAME_REUSED")
            if len(self._kinds) + sum(name not in self._kinds for name in names) > MAX_NAMES:
                raise Fail(
                    f"with {quote(names[-1])}, the task would have more than {MAX_NAMES} names: "
                    "start a detached child to continue",
                    reason="TOO_MANY_STEPS",
                )
            self._used.update(names)
            self._kinds.update(dict.fromkeys(names, kind))

    def _check(self, name: str, kind: str) -> None:
        check_name(name)
        if (known := self._kinds.get(name, kind)) != kind:
            message = f"the name {quote(name)} is that of a {known}: give the {kind} another"
            raise Fail(message, reason="STEP_NAME_REUSED")

    async def _compute(self, name: str, function: Callable[[], Any], kind: Any) -> pb.Step:
        began = time.monotonic()
        with self._tracing.step(name) if self._tracing else contextlib.nullcontext():
            if inspect.isawaitable(value := function()):
                if not asyncio._get_running_loop():
                    raise TypeError(f"the step {quote(name)} is async, but its handler is not")
                value = await value
        self.activity.raise_if_suspended()  # the function may have caught it
        took = round(1000 * (time.monotonic() - began))
        return pb.Step(name=name, value=values.encode(name, value, kind), duration_ms=took)

    async def _save_step(self, step: pb.Step) -> None:
        self._unconfirmed[step.name] = step
        try:
            await self._save(step.name, pb.Save(steps=[step]))
        except Fail:
            del self._unconfirmed[step.name]
            raise
        self._values[step.name], self.advanced = self._unconfirmed.pop(step.name).value, True

    async def _wait(self, wait: pb.Suspend, children: Sequence[pb.Child] = ()) -> None:
        if await self._is_over(wait, children):
            return
        ready, pause = False, _FIRST_PAUSE
        with self.activity.waiting(wait):
            # While other steps keep the handler here, ask again: they may depend on this wait.
            while not ready and not await done_within(self.activity.over, pause):
                ready, pause = await self._is_over(wait), min(2 * pause, _LONGEST_PAUSE)
        self.activity.raise_if_suspended()
        if not ready:
            raise asyncio.CancelledError("the attempt has ended")

    async def _is_over(self, wait: pb.Suspend, children: Sequence[pb.Child] = ()) -> bool:
        name = wait.sleep_name or wait.children[0]
        saved = await self._save(name, pb.Save(children=children, wait=wait))
        for each in saved.inputs:
            if each.state and not each.HasField("result_download"):  # the next attempt fetches it
                self.outcomes[each.name] = Input(each)
        known = (child in self.outcomes for child in wait.children)
        return bool(saved.ready) and (any(known) if wait.any else all(known))

    async def _save(self, name: str, save: pb.Save) -> pb.Saved:
        if (saved := await result_of(self._send(save))) is None:
            raise asyncio.CancelledError("the attempt has ended")
        if saved.HasField("error"):
            raise refusal(f"can't save {quote(name)}", saved.error)
        errors = []
        for child, started in zip(save.children, saved.children, strict=True):
            if started.HasField("error"):
                errors.append(refusal(f"can't start {quote(child.name)}", started.error))
            else:
                self.ids[child.name], self.advanced = started.task_id, True
        if errors:
            raise errors[0]
        return saved


def check_name(name: object) -> None:
    if not (isinstance(name, str) and _NAME.fullmatch(name) and len(name.encode()) <= 128):
        message = f"invalid name {quote(name)}: give 1 to 128 bytes without control characters"
        raise Fail(message, reason="INVALID_STEP")


def refusal(what: str, error: task_pb2.Error) -> Fail | Retry:
    message = f"{what}: {error.message}"
    if error.retry_after_ms:
        return Retry(message, reason=error.reason, after=error.retry_after_ms / 1000)
    return Fail(message, reason=error.reason)


def _batches(children: list[pb.Child]) -> Iterator[list[pb.Child]]:
    batch: list[pb.Child] = []
    size = 0
    for child in children:
        size += (own := child.ByteSize())
        if batch and (len(batch) == _BATCH_CHILDREN or size > _BATCH_BYTES):
            yield batch
            batch, size = [], own
        batch.append(child)
    if batch:
        yield batch


def _keep_task_quiet() -> None:
    """asyncio would log the suspension of a task that the handler no longer awaits."""
    if asyncio._get_running_loop() and (task := asyncio.current_task()):
        task.add_done_callback(lambda done: done.cancelled() or done.exception())
