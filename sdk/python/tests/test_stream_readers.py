"""Streams keep their promises with grpc.aio and with threads, and each loop gets a safe reader."""

import asyncio
import gc
import os
import signal
import subprocess
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, output, until

from reparto import TLS, Client, Context, NoVerdict, Worker, testing
from reparto._client import stream_calls
from reparto._transport import channels as _channels
from reparto.v1 import task_pb2 as pb

both_readers = pytest.mark.usefixtures("either_reader")


@pytest.fixture
async def talker(balancer: Any) -> AsyncIterator[None]:
    """Run a worker with answers that end, that stall after a piece, and that never end."""
    worker = Worker(balancer.address, slots=500)

    @worker.task("talk")
    async def talk(ctx: Context) -> None:
        await ctx.emit("a")
        await ctx.emit("b")

    @worker.task("once")
    async def once(ctx: Context) -> None:
        await ctx.emit("a")
        await asyncio.Future()

    @worker.task("flood")
    async def flood(ctx: Context) -> None:
        while True:
            await ctx.emit(bytes(16384))

    async with worker:
        yield


@pytest.fixture
def no_collector() -> Iterator[None]:
    """Keep objects in cycles alive, as they stay in a program that is idle."""
    gc.disable()
    yield
    gc.enable()


async def text_of(stream: Any) -> str:
    return "".join([piece.text async for piece in stream])


def reading_threads() -> set[threading.Thread]:
    return {thread for thread in threading.enumerate() if thread.name == "reparto-stream"}


async def test_streams_of_the_main_loop_have_no_threads(talker: None, client: Client) -> None:
    loops = [aiter(client.stream("once")) for _ in range(20)]
    await anext(loops[0])  # the worker has connected, and has started its own thread
    before = reading_threads()
    assert [(await anext(pieces)).text for pieces in loops[1:]] == ["a"] * 19
    assert reading_threads() <= before


@both_readers
async def test_stream_uses_tls(tmp_path: Path) -> None:
    cert, key = str(tmp_path / "cert"), str(tmp_path / "key")
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    files = "-addext", "subjectAltName=DNS:balancers.test", "-out", cert, "-keyout", key
    await asyncio.to_thread(subprocess.run, [*command.split(), *files], check=True)
    with testing.balancer("--tls-cert", cert, "--tls-key", key) as secure:
        tls = TLS(cert, server_name="balancers.test")
        worker = Worker(secure.address, tls=tls)
        worker.task("talk")(lambda ctx: ctx.emit("a"))
        async with worker, Client(secure.address, tls=tls, connect_timeout=PATIENCE) as client:
            assert await text_of(client.stream("talk")) == "a"
        wrong = TLS(cert, server_name="other.test")
        async with Client(secure.address, tls=wrong, connect_timeout=0.2) as client:
            with pytest.raises(NoVerdict, match="NO_CONNECTION"):
                await client.stream("talk").result()


@both_readers
async def test_each_stream_sends_the_current_token(fake: Any) -> None:
    def call(request: bytes, context: Any) -> Iterator[pb.StreamCallResponse]:
        header = dict(context.invocation_metadata())["authorization"]
        yield pb.StreamCallResponse(outcome={"result": header.encode()})

    token = "old"
    async with Client(fake(StreamCall=call), token=lambda: token) as client:
        assert await client.stream("f").result() == b"Bearer old"
        token = "new"
        assert await client.stream("f").result() == b"Bearer new"


@both_readers
async def test_timeout_ends_a_stream(talker: None, client: Client) -> None:
    assert await text_of(client.stream("talk")) == "ab"  # connecting may outlast the timeout
    with pytest.raises(NoVerdict) as raised:
        await client.stream("once", timeout=0.2).result()
    assert raised.value.reason == "TASK_EXPIRED"


@both_readers
async def test_stream_leaves_a_balancer_that_hangs(
    proxy: Any, talker: None, balancer: Any, monkeypatch: Any
) -> None:
    monkeypatch.setattr(_channels, "PATIENCE", 0.5)
    monkeypatch.setattr(stream_calls, "PATIENCE", 0.5)
    monkeypatch.setattr(stream_calls, "HEALTHY_FOR", 0)
    with testing.balancer() as first:
        proxy.target = first.address
        worker = Worker(first.address)
        worker.task("talk")(lambda ctx: ctx.emit("first"))
        async with Client(proxy.address, connect_timeout=PATIENCE) as client:
            async with worker:
                assert await text_of(client.stream("talk")) == "first"
            first.process.send_signal(signal.SIGSTOP)
            await asyncio.to_thread(os.waitpid, first.process.pid, os.WUNTRACED)
            proxy.target = balancer.address
            assert await text_of(client.stream("talk")) == "ab"


@both_readers
async def test_close_disconnects_although_streams_and_their_errors_are_kept(
    proxy: Any, talker: None, balancer: Any, no_collector: None
) -> None:
    proxy.target = balancer.address
    async with Client(proxy.address, connect_timeout=PATIENCE) as client:
        queued = asyncio.create_task(client.stream("absent").result())
        stalled, flooded = aiter(client.stream("once")), aiter(client.stream("flood"))
        await asyncio.gather(anext(stalled), anext(flooded))
        refused = client.stream("talk", bytes(4 << 20))
        with pytest.raises(NoVerdict, match="PAYLOAD_TOO_LARGE"):
            await refused.result()
        assert await text_of(client.stream("talk")) == "ab"
    await until(lambda: all(writer.is_closing() for writer in proxy._writers))
    for pending in queued, anext(stalled), anext(flooded):
        with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
            await pending


@both_readers
async def test_close_ends_a_stream_that_waits_for_a_health_check(fake: Any) -> None:
    asked, ended = threading.Event(), threading.Event()

    def check(request: bytes, context: Any) -> pb.Piece:
        context.add_callback(ended.set)
        asked.set()
        ended.wait(PATIENCE)
        return pb.Piece()

    async with Client(fake(Check=check)) as client:
        result = asyncio.create_task(client.stream("f").result())
        await until(asked.is_set)
    with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
        await result
    await until(lambda: ended.is_set() and len(asyncio.all_tasks()) == 1)


PRELUDE = """
import asyncio, gc, os, sys, threading, reparto

def connect():
    return reparto.Client(sys.argv[1], connect_timeout=60)

async def talk(client):
    return "".join([piece.text async for piece in client.stream("talk")])

async def begin(client, count):
    loops = [aiter(client.stream("once")) for _ in range(count)]
    await asyncio.gather(*map(anext, loops))
    return loops
"""


async def printed_by(python: Any, program: str, address: str) -> str:
    """Return what a program prints, including the errors that asyncio logs."""
    process = python("-c", program, address, stderr=subprocess.STDOUT)
    return await asyncio.to_thread(output, process)


LOOPS_IN_TURN = """
client, kept = connect(), []

async def main():
    kept.append(await begin(client, 5))
    has_threads = any(thread.name == "reparto-stream" for thread in threading.enumerate())
    print(await talk(client), has_threads)

for _ in range(3):
    asyncio.run(main())
"""

LOOPS_IN_THREADS = """
async def many():
    async with connect() as client:
        return set(await asyncio.gather(*(talk(client) for _ in range(50))))

async def main():
    others = [asyncio.to_thread(asyncio.run, many()) for _ in range(2)]
    print(*set.union(*await asyncio.gather(many(), *others)))

asyncio.run(main())
"""

OWN_AIO_BESIDE_A_BLOCKING_CLIENT = """
import grpc

def read():
    with reparto.Client.sync(sys.argv[1], connect_timeout=60) as client:
        return {"".join(piece.text for piece in client.stream("talk")) for _ in range(50)}

async def main():
    async with grpc.aio.insecure_channel(sys.argv[1]) as channel:
        reading = asyncio.create_task(asyncio.to_thread(read))
        while not reading.done():
            await channel.unary_unary("/grpc.health.v1.Health/Check")(b"")
    print(*reading.result())

asyncio.run(main())
"""

EXIT_WITH_OPEN_STREAMS = """
async def main():
    return len(await begin(connect(), 400))

print(asyncio.run(main()))
gc.collect()
"""

GEVENT = """
from gevent import monkey
monkey.patch_all()
"""

ONE_STREAM = """
async def main():
    async with connect() as client:
        print(await talk(client))

asyncio.run(main())
"""

PROGRAMS = {
    "loops in turn": (PRELUDE + LOOPS_IN_TURN, "ab False\nab True\nab True\n"),
    "loops in threads": (PRELUDE + LOOPS_IN_THREADS, "ab\n"),
    "own grpc.aio": (PRELUDE + OWN_AIO_BESIDE_A_BLOCKING_CLIENT, "ab\n"),
    "exit with open streams": (PRELUDE + EXIT_WITH_OPEN_STREAMS, "400\n"),
    "gevent first": (GEVENT + PRELUDE + ONE_STREAM, "ab\n"),
    "gevent later": (PRELUDE + ONE_STREAM + GEVENT + ONE_STREAM, "ab\nab\n"),
}


@pytest.mark.parametrize("name", PROGRAMS)
async def test_program_streams_and_exits_without_a_complaint(
    talker: None, balancer: Any, python: Any, name: str
) -> None:
    program, expected = PROGRAMS[name]
    assert await printed_by(python, program, balancer.address) == expected


FORK = """
loop, client = asyncio.new_event_loop(), connect()

async def read(pieces, count):
    return len([await anext(pieces) for _ in range(count)])

flooded = aiter(client.stream("flood"))
loop.run_until_complete(read(flooded, 1))
loop.run_until_complete(talk(client))  # meanwhile the flood's reader reaches its limit
if not os.fork():
    try:
        asyncio.run(talk(client))
    except RuntimeError as error:
        print(error)
    sys.exit()  # unlike os._exit, it deletes the parent's calls
os.wait()
print(loop.run_until_complete(read(flooded, 1000)), loop.run_until_complete(talk(client)))
loop.run_until_complete(client.close())
"""


async def test_child_of_a_fork_is_refused_and_leaves_the_parents_streams_alone(
    talker: None, balancer: Any, python: Any, monkeypatch: Any
) -> None:
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")  # or grpcio 1.51 may hang inside fork
    process = python("-c", PRELUDE + FORK, balancer.address)
    child, parent = (await asyncio.to_thread(output, process)).splitlines()
    assert "was forked" in child
    assert parent == "1000 ab"


CLOSED_LOOP = """
sys.unraisablehook = lambda unraisable: print(repr(unraisable.exc_value))
loop, client = asyncio.new_event_loop(), connect()
loops = loop.run_until_complete(begin(client, 1))
loop.close()
print(asyncio.run(talk(client)))
del loops
gc.collect()
"""


async def test_next_loop_gets_a_client_whose_loop_was_closed_during_a_stream(
    talker: None, balancer: Any, python: Any
) -> None:
    process = python("-c", PRELUDE + CLOSED_LOOP, balancer.address)
    assert await asyncio.to_thread(output, process) == "ab\n"
