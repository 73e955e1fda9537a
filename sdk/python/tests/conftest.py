"""The tests use a real balancer. The protocol's details are left to the exam, `conform`."""

import asyncio
import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import surroundings

surroundings.prepare()  # gRPC reads some variables during its import

import grpc
import pytest

from reparto import Client, Worker, testing
from reparto._proto.status_pb2 import ErrorInfo, Status
from reparto._transport import aio

SDK = Path(__file__).resolve().parent.parent
PATIENCE = 60


def pytest_collection_modifyitems(items):
    """Shuffle the tests if REPARTO_TEST_SHUFFLE has a seed."""
    seed = os.environ.get("REPARTO_TEST_SHUFFLE")
    if seed:
        random.Random(seed).shuffle(items)
        # A module's tests stay together, since they may share fixtures.
        items.sort(key=lambda item: random.Random(seed + item.path.name).random())


async def until(condition):
    give_up = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < give_up, "the condition did not come true"
        await asyncio.sleep(0.01)


async def until_task(client, id, condition):
    """Return the state of a task once it meets a condition."""
    while not condition(info := await client.get(id)):
        assert not info.done, info.error
        await asyncio.sleep(0.01)
    return info


@pytest.fixture(autouse=True)
def time_limit():
    """Fail a test that hangs."""

    def fail(*_):
        raise KeyboardInterrupt("the test hangs")  # asyncio would swallow other exceptions

    signal.signal(signal.SIGALRM, fail)
    signal.alarm(3 * PATIENCE)
    yield
    signal.alarm(0)


@pytest.fixture(autouse=True)
def first_loop(monkeypatch):
    """Let each test's event loop read streams with grpc.aio, as the first of a program does."""
    monkeypatch.setattr(aio, "_owner", None)


@pytest.fixture(params=["aio", "threads"])
def either_reader(request, monkeypatch):
    """Run a test twice, once for each way in which an asyncio client reads streams."""
    if request.param == "threads":
        monkeypatch.setattr(aio, "claim", lambda: False)


@pytest.fixture
def flags():
    return []


@pytest.fixture
def balancer(flags):
    with testing.balancer(*flags) as running:
        yield running


@pytest.fixture
async def client(balancer):
    async with Client(balancer.address, connect_timeout=PATIENCE) as client:
        yield client


@pytest.fixture
def worker(balancer):
    """A worker that offers "echo", and has not started."""
    worker = Worker(balancer.address)
    worker.task("echo")(echo)
    return worker


async def echo(payload):
    return payload


@pytest.fixture
def python():
    """Start Python programs, and end them after the test."""
    started = []

    def start(*args, cwd=SDK, path=SDK, **more):
        env, command = os.environ | {"PYTHONPATH": str(path)}, [sys.executable, "-u", *args]
        started.append(
            subprocess.Popen(command, cwd=cwd, env=env, stdout=subprocess.PIPE, text=True, **more)
        )
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.wait()


def output(process):
    text, _ = process.communicate(timeout=2 * PATIENCE)
    assert process.returncode == 0
    return text


def identity(kind):
    """Return a handler that takes and returns one type."""

    def handler(value: kind) -> kind:
        return value

    return handler


@pytest.fixture
def fake():
    """Start servers that have only the given methods of a balancer, and return their addresses.

    A method gets encoded requests and returns messages. It is a generator if it streams.
    """
    servers = []

    def start(**methods):
        class Methods(grpc.GenericRpcHandler):
            def service(self, details):
                name = details.method.rpartition("/")[2]
                kinds = dict.fromkeys(["ReadOutput", "StreamCall", "WatchTasks"], "unary_stream")
                kind = {"SubmitStream": "stream_stream", "Work": "stream_stream", **kinds}.get(name)
                make = getattr(grpc, f"{kind or 'unary_unary'}_rpc_method_handler")
                return make(methods.get(name, unknown), None, lambda m: m.SerializeToString())

        servers.append(grpc.server(ThreadPoolExecutor(100), [Methods()]))
        port = servers[-1].add_insecure_port("127.0.0.1:0")
        servers[-1].start()
        return f"127.0.0.1:{port}"

    def unknown(request, context):
        context.abort(grpc.StatusCode.UNIMPLEMENTED, "unknown method X for service Y")

    yield start
    for server in servers:
        server.stop(0).wait()


def refuse(context, code, reason):
    """End a call of a `fake` as the balancer does."""
    info = ErrorInfo(reason=reason, domain="reparto").SerializeToString()
    status = Status(details=[{"type_url": "x/google.rpc.ErrorInfo", "value": info}])
    context.set_trailing_metadata([("grpc-status-details-bin", status.SerializeToString())])
    context.abort(grpc.StatusCode[code], reason)


class Proxy:
    """Forwards connections to `target`. So a restarted balancer needs no fixed port."""

    def __init__(self):
        self.target = None
        self.address = None
        self._writers = []

    async def forward(self, reader, writer):
        self._writers.append(writer)
        with contextlib.suppress(OSError), contextlib.closing(writer):
            if self.target:
                far_reader, far_writer = await asyncio.open_connection(*self.target.split(":"))
                await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))

    def cut(self):
        while self._writers:
            self._writers.pop().transport.abort()

    async def _copy(self, reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                writer.write(data)


@pytest.fixture
async def proxy():
    proxy = Proxy()
    async with await asyncio.start_server(proxy.forward, "127.0.0.1", 0) as server:
        proxy.address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield proxy
        proxy.cut()
    await until(lambda: len(asyncio.all_tasks()) == 1)
