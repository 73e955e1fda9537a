"""A handler's process emits without waiting for its parent while the task's window has room."""

import asyncio
from concurrent.futures import Future
from types import SimpleNamespace
from typing import Any

import pytest

from reparto import Context
from reparto._processes.process import Process
from reparto._processes.relay import RelayedOutputs
from reparto._worker.output import Outputs
from reparto.v1 import worker_pb2 as pb
from reparto.v1.task_pb2 import OutputItem

WINDOW = 256 << 10


class Pair:
    """The outputs of a child and of its parent, with a pipe that passes messages on request."""

    def __init__(self) -> None:
        task = pb.AssignTask(token=7, takes_output=True)
        self.frames: list[bytes] = []
        self.replies = 0
        self._in_pipe: list[tuple[Any, ...]] = []
        running: dict[int, Context] = {}
        self.outputs = Outputs(running, ())
        self.outputs.attach(self.frames.append, pb.Ack())
        self.in_parent = running[7] = Context(task, 0, self.outputs.progress, None, self.outputs)
        self._parent = Process.__new__(Process)  # starts no process
        self._parent._pipe, self._parent._ctx = SimpleNamespace(send=self._reply), self.in_parent
        self._relay = RelayedOutputs(self, asyncio.get_running_loop())
        self._relay.begin(7)
        self.ctx = Context(task, 0, self._relay.progress, None, self._relay)

    def send(self, *message: Any) -> bool:
        self._in_pipe.append(message)
        return True

    def emit(self, data: bytes) -> Future[None] | None:
        return self._relay.emit(self.ctx, OutputItem(data=data))

    def pass_messages(self) -> None:
        while self._in_pipe:
            self._parent._receive(*self._in_pipe.pop(0))

    def emit_until_blocked(self, data: bytes, line: str) -> Future[None]:
        while True:
            if taken := self.emit(data):
                self.pass_messages()
                if not taken.done():
                    return taken
            if line:
                self.ctx.log(line)

    def items(self) -> list[Any]:
        return [pb.WorkRequest.FromString(frame).output[0].items[0] for frame in self.frames]

    def _reply(self, message: tuple[Any, ...]) -> None:
        self.replies += 1
        self._relay.taken(*message[1:])


@pytest.mark.parametrize("size, line", [(5, ""), (1000, ""), (16384, ""), (5, "é" * 900)])
async def test_emit_blocks_at_the_window_after_few_replies(size: int, line: str) -> None:
    pair = Pair()
    blocked = pair.emit_until_blocked(bytes(size), line)
    assert WINDOW - size < sum(map(len, pair.frames)) < WINDOW + 32
    assert pair.replies < 30
    pair.outputs.acknowledge(pb.OutputAck(token=7, number=len(pair.frames)))
    assert blocked.done()
    assert pair.emit(bytes(size)) is None


async def test_an_item_whose_emit_has_returned_is_sent_after_a_cancellation() -> None:
    pair = Pair()
    pair.emit(b"first")
    pair.pass_messages()
    assert pair.emit(b"second") is None
    pair.in_parent._reason = "TIMEOUT"
    pair.pass_messages()
    assert [item.data for item in pair.items()] == [b"first", b"second"]


async def test_an_item_does_not_overtake_one_that_waits() -> None:
    pair = Pair()
    blocked = pair.emit_until_blocked(bytes(16384), "")
    small = pair.emit(b"small")
    pair.pass_messages()
    assert small and not small.done()
    pair.outputs.acknowledge(pb.OutputAck(token=7, number=len(pair.frames)))
    assert blocked.done() and small.done()
    assert [len(item.data) for item in pair.items()[-2:]] == [16384, 5]
