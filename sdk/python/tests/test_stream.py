"""Calls that stream. The exam has the rows for a broken stream."""

import asyncio
import gc
import io
import threading
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import grpc
import pytest
from conftest import PATIENCE, echo, refuse, until

from reparto import Client, Context, NoVerdict, Retry, SyncClient, TaskFailed, Worker, testing
from reparto._client import stream_calls
from reparto.v1 import task_pb2 as pb

pytestmark = pytest.mark.usefixtures("either_reader")


@dataclass
class Scene:
    """A client, its blocking twin, and what the handlers have done."""

    client: Client
    blocking: SyncClient
    seen: threading.Event = field(default_factory=threading.Event)
    ended: threading.Event = field(default_factory=threading.Event)
    emitted: int = 0
    attempts: int = 0


def offer(worker: Worker, scene: Scene) -> None:
    worker.task("echo")(echo)

    @worker.task("bytewise")
    def bytewise(ctx: Context, text: str) -> int:
        for byte in text.encode():
            ctx.emit(bytes([byte]))
            ctx.log("no piece")
            assert scene.seen.wait(PATIENCE)
        return len(text)

    @worker.task("typed")
    async def typed(ctx: Context) -> None:
        await ctx.emit({"n": 1})
        await ctx.emit(b"")
        await ctx.emit(bytes(16385))

    @worker.task("flood")
    async def flood(ctx: Context) -> None:
        try:
            while True:
                await ctx.emit(bytes(16384))
                scene.emitted += 16384
        finally:
            scene.ended.set()

    @worker.task("once")
    async def once(ctx: Context) -> None:
        try:
            await ctx.emit("a")
            await asyncio.Future()
        finally:
            scene.ended.set()

    @worker.task("flaky")
    async def flaky(ctx: Context) -> None:
        scene.attempts += 1
        if scene.attempts > 1:
            await ctx.emit("a")
        raise Retry("busy", after="1ms")


@pytest.fixture(params=["balancer", "fake"])
async def scene(request: Any) -> AsyncIterator[Scene]:
    if request.param == "fake":
        worker = Worker()
        offer(worker, scene := Scene(None, None))
        async with testing.FakeClient(worker) as scene.client:
            scene.blocking = testing.FakeSyncClient(scene.client)
            yield scene
    else:
        address = request.getfixturevalue("balancer").address
        worker = Worker(address, slots=4)
        offer(worker, scene := Scene(Client(address), Client.sync(address)))
        async with worker, scene.client:
            yield scene
    await asyncio.to_thread(scene.blocking.close)


async def reason_of(stream: Any) -> str:
    with pytest.raises(NoVerdict) as raised:
        await stream.result()
    return raised.value.reason


async def test_pieces_come_while_the_handler_runs_and_text_has_whole_characters(
    scene: Scene,
) -> None:
    answer, pieces = scene.client.stream("bytewise", "añ✓", returns=int), []
    async for piece in answer:
        scene.seen.set()
        pieces.append(piece)
    assert [piece.text for piece in pieces] == ["a", "", "ñ", "", "", "✓"]
    assert b"".join(piece.data for piece in pieces) == "añ✓".encode()
    assert await answer.result() == 3
    with pytest.raises(RuntimeError, match="read already"):
        aiter(answer)
    assert await scene.client.stream("bytewise", "ab", returns=int).result() == 2


async def test_blocking_client_streams(scene: Scene) -> None:
    def read() -> tuple[str, int]:
        answer, text = scene.blocking.stream("bytewise", "añ✓", returns=int), ""
        for piece in answer:
            scene.seen.set()
            text += piece.text
        return text, answer.result()

    assert await asyncio.to_thread(read) == ("añ✓", 3)


async def test_emit_above_16_kib_fails_the_task_after_the_earlier_pieces(scene: Scene) -> None:
    answer, pieces = scene.client.stream("typed"), []
    with pytest.raises(TaskFailed, match="emit it in parts"):
        async for piece in answer:
            pieces.append(piece)
    assert len(pieces) == 2 and pieces[0].value(dict) == {"n": 1} and pieces[1].data == b""
    with pytest.raises(TaskFailed):
        await answer.result()


async def test_task_is_retried_only_before_its_first_piece(scene: Scene) -> None:
    pieces = []
    with pytest.raises(TaskFailed, match="busy"):
        async for piece in scene.client.stream("flaky", max_attempts=5, idempotent=True):
            pieces.append(piece.text)
    assert (pieces, scene.attempts) == (["a"], 2)


async def test_stalled_loop_slows_only_its_handler_and_break_cancels_it(scene: Scene) -> None:
    answer = scene.client.stream("flood")
    async for _ in answer:
        before = -1
        while before != scene.emitted:
            before = scene.emitted
            assert before < 64 << 20
            for _ in range(20):
                assert await scene.client.submit("echo", "hi") == b"hi"
        with pytest.raises(RuntimeError, match="after the loop"):
            await answer.result()
        break
    assert await reason_of(answer) == "CANCELLED"
    await until(scene.ended.is_set)


@pytest.mark.parametrize("how", ["cancel", "raise", "abandon", "with", "close"])
async def test_each_way_to_leave_cancels_the_handler(scene: Scene, how: str) -> None:
    answer = scene.client.stream("once")

    async def read() -> None:
        async for _ in answer:
            scene.seen.set()
            if how == "raise":
                raise KeyError()

    if how in ("cancel", "raise"):
        reader = asyncio.create_task(read())
        await until(scene.seen.is_set)
        reader.cancel()
        await asyncio.gather(reader, return_exceptions=True)
    else:
        pieces = aiter(answer)
        assert (await anext(pieces)).text == "a"
    if how == "abandon":
        del pieces
        gc.collect()
    elif how == "with":
        async with answer:
            pass
    elif how == "close":
        await scene.client.close()
    await until(scene.ended.is_set)
    assert await reason_of(answer) == ("CLIENT_CLOSED" if how == "close" else "CANCELLED")


@pytest.mark.parametrize("how", ["break", "with", "close"])
async def test_each_way_to_leave_a_blocking_loop_cancels_the_handler(
    scene: Scene, how: str
) -> None:
    answer = scene.blocking.stream("once")

    def read() -> None:
        for _ in answer:
            if how == "break":
                break
            with answer if how == "with" else scene.blocking:
                pass

    await asyncio.gather(asyncio.to_thread(read), return_exceptions=True)
    await until(scene.ended.is_set)
    with pytest.raises(NoVerdict) as raised:
        answer.result()
    assert raised.value.reason == ("CLIENT_CLOSED" if how == "close" else "CANCELLED")


async def test_what_cannot_stream_is_refused(scene: Scene) -> None:
    with pytest.raises(NoVerdict, match="can't have an id"):
        scene.client.stream("echo", id="mine")
    with pytest.raises(TypeError, match="can't upload a file"):
        scene.blocking.stream("echo", io.BytesIO(b"x"))
    with pytest.raises(TypeError, match="'delay'"):
        scene.client.stream("echo", delay=1)
    for size in 4 << 20, 20 << 20:
        assert await reason_of(scene.client.stream("echo", bytes(size))) == "PAYLOAD_TOO_LARGE"


async def test_span_reaches_the_handler_and_is_not_current_in_the_loop(
    balancer: Any, worker: Worker
) -> None:
    trace = pytest.importorskip("opentelemetry.trace")
    provider = pytest.importorskip("opentelemetry.sdk.trace").TracerProvider()

    @worker.task("parent")
    async def parent(ctx: Context) -> str:
        await ctx.emit(ctx.metadata["traceparent"])
        return f"{ctx.key}/{ctx.priority}"

    async with worker, Client(balancer.address, tracer_provider=provider) as client:
        with provider.get_tracer("test").start_as_current_span("request") as span:
            answer = client.stream(parent, key="acme", priority=2)
            async for piece in answer:
                assert trace.get_current_span() is span
                assert f"{span.get_span_context().trace_id:032x}" in piece.text
    assert await answer.result() == "acme/2"


async def test_proxy_without_a_balancer_does_not_get_the_task(fake: Any) -> None:
    checks: list[bytes] = []

    def check(request: bytes, context: Any) -> pb.Piece:
        checks.append(request)
        if len(checks) < 3:
            context.abort(grpc.StatusCode.UNAVAILABLE, "no healthy upstream")
        return pb.Piece()

    def call(request: bytes, context: Any) -> Iterator[pb.StreamCallResponse]:
        if len(checks) == 3:
            refuse(context, "UNAVAILABLE", "DRAINING")
        yield pb.StreamCallResponse(outcome={"result": b"%d" % len(checks)})

    async with Client(fake(Check=check, StreamCall=call)) as client:
        assert await client.stream("f").result() == b"4"


async def test_time_in_the_queue_does_not_use_up_the_connect_timeout(
    fake: Any, monkeypatch: Any
) -> None:
    queued = 0

    def call(request: bytes, context: Any) -> Iterator[pb.StreamCallResponse]:
        nonlocal queued
        if not queued:
            queued = 3600
            refuse(context, "UNAVAILABLE", "DRAINING")
        yield pb.StreamCallResponse(outcome={"result": b"done"})

    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + queued)
    monkeypatch.setattr(stream_calls, "time", clock)
    async with Client(fake(StreamCall=call)) as client:
        assert await client.stream("f").result() == b"done"


async def test_silent_balancer_ends_the_call(fake: Any, monkeypatch: Any) -> None:
    def call(request: bytes, context: Any) -> Iterator[pb.StreamCallResponse]:
        ended = threading.Event()
        context.add_callback(ended.set)
        yield pb.StreamCallResponse(pieces=[{"data": b"a"}])
        ended.wait(PATIENCE)

    async with Client(fake(StreamCall=call)) as client:
        answer = client.stream("f", idempotent=True)
        with pytest.raises(NoVerdict) as raised:
            async for _ in answer:
                monkeypatch.setattr(stream_calls, "SILENCE", 0.01)
        assert raised.value.reason == "STREAM_BROKEN"
