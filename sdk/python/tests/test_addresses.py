"""One name with the addresses of several balancers."""

import asyncio
import contextlib
import socket
import subprocess

import pytest
from conftest import PATIENCE, Proxy, echo, output, refuse, until

from reparto import TLS, Client, NoVerdict, Worker, WorkerError, testing
from reparto._transport import channels as _channels
from reparto._transport import lookup as _lookup
from reparto._transport import store_refusals as _store_refusals
from reparto._worker import runners as _runners


class Name:
    """A name with loopback addresses, each of which forwards one port to a balancer."""

    def __init__(self, stack):
        self.listed, self.port, self._stack = [], 0, stack

    async def forward(self, ip, target):
        proxy = Proxy()
        proxy.target = target
        server = await asyncio.start_server(proxy.forward, ip, self.port)
        self.port = server.sockets[0].getsockname()[1]
        await self._stack.enter_async_context(server)
        self._stack.callback(proxy.cut)
        return proxy


@pytest.fixture
async def name(monkeypatch):
    real = socket.getaddrinfo

    def getaddrinfo(host, port, *args, **options):
        if host not in ("balancers.test", "localhost"):
            return real(host, port, *args, **options)
        if not made.listed:
            raise socket.gaierror("no such host")
        return [found for ip in made.listed for found in real(ip, port, *args, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(_lookup, "INTERVAL", 0.2)
    async with contextlib.AsyncExitStack() as stack:
        made = Name(stack)
        yield made
    await until(lambda: len(asyncio.all_tasks()) == 1)


def worker_of(name, **options):
    worker = Worker(f"balancers.test:{name.port}", all_addresses=True, **options)
    worker.task("echo")(echo)
    return worker


async def test_worker_follows_the_name(name, balancer, client):
    with testing.balancer() as other:
        first = await name.forward("127.0.0.1", balancer.address)
        await name.forward("127.0.0.2", other.address)
        async with worker_of(name, drain_timeout=1) as worker, Client(other.address) as second:
            await asyncio.sleep(0)  # the first lookup fails
            name.listed = ["::1", "127.0.0.1"]
            await worker.ready()
            assert worker.connected and await client.submit("echo", "a") == b"a"
            name.listed = ["127.0.0.2"]
            assert await second.submit("echo", "b") == b"b"
            assert await client.submit("echo", "c", fail_fast=True) == b"c"
            first.target = None
            first.cut()
            await until(lambda: list(worker._runner._runners) == [f"127.0.0.2:{name.port}"])
            assert await second.submit("echo", "d") == b"d"


@pytest.mark.parametrize(
    "after, stops",
    [("--ba", False), ("ba--", False), ("-ab-", False), ("a-c-", False), ("--ba", True)],
)
async def test_tasks_follow_their_balancers(name, tmp_path, monkeypatch, after, stops):
    """`after` has the node at each of four addresses. Node c has the store of b."""
    monkeypatch.setattr(_runners, "_PATIENCE", 1000)
    proxies = [await name.forward(f"127.0.0.{i + 1}", None) for i in range(4)]
    starts, finish = [], asyncio.Event()

    @contextlib.asynccontextmanager
    async def balancers(nodes):
        async with contextlib.AsyncExitStack() as stack:
            clients = []
            for proxy, node in zip(proxies, nodes, strict=True):
                proxy.target = None
                if node != "-":
                    store = f"--store=file:{tmp_path / min(node, 'b')}"
                    started = testing.balancer(store, f"--node={node}", "--claim-window=1m")
                    proxy.target = stack.enter_context(started).address
                    clients.append(await stack.enter_async_context(Client(proxy.target)))
            name.listed = [f"127.0.0.{i + 1}" for i, proxy in enumerate(proxies) if proxy.target]
            yield clients

    worker = worker_of(name)

    @worker.task("long")
    async def long(payload: bytes) -> bytes:
        starts.append(payload)
        await finish.wait()
        return b"done"

    async with worker:
        async with balancers("ab--") as clients:
            for client in clients:
                await client.enqueue("long", "x", id="t")
            await until(lambda: len(starts) == 2)
        await until(lambda: not worker.connected)
        if stops:
            worker._runner.stop()
        async with balancers(after) as clients:
            finish.set()
            assert [await client.wait("t") for client in clients] == [b"done", b"done"]
            await until(lambda: not any(r.held for r in worker._runner._runners.values()))
    assert len(starts) == 2


async def test_refusal_of_one_balancer_ends_the_worker(name, balancer):
    await name.forward("127.0.0.1", balancer.address)
    await name.forward("127.0.0.2", balancer.address)  # the same ID registers twice
    name.listed = ["127.0.0.1", "127.0.0.2"]
    with pytest.raises(WorkerError, match="SESSION_REPLACED"):
        await worker_of(name).serve()


@pytest.fixture
def certificate(tmp_path):
    cert, key = str(tmp_path / "cert.pem"), str(tmp_path / "key.pem")
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    names = ["-addext", "subjectAltName=DNS:balancers.test"]
    subprocess.run([*command.split(), *names, "-out", cert, "-keyout", key], check=True)
    return cert, key


async def test_certificate_is_checked_against_the_name(name, certificate):
    cert, key = certificate
    with testing.balancer("--tls-cert", cert, "--tls-key", key) as secure:
        await name.forward("127.0.0.2", secure.address)
        name.listed = ["127.0.0.2"]
        async with worker_of(name, tls=TLS(cert)) as worker:
            await asyncio.wait_for(worker.ready(), PATIENCE)


@pytest.mark.parametrize("address", ["unix:/run/reparto.sock", "host", "dns:///host:1"])
def test_other_targets_are_refused(address):
    with pytest.raises(ValueError, match="give host and port"):
        Worker(address, all_addresses=True)


def without_store(request, context):
    refuse(context, "UNAVAILABLE", "STORE_UNAVAILABLE")


async def test_client_leaves_an_address_whose_store_fails(name, balancer, client, fake):
    await name.forward("127.0.0.1", fake(Enqueue=without_store))
    await name.forward("127.0.0.2", balancer.address)
    name.listed = ["127.0.0.1", "127.0.0.2"]
    async with Client(f"localhost:{name.port}") as both:
        ids = await asyncio.gather(*(both.enqueue("echo") for _ in range(10)))
    assert [(await client.get(id)).id for id in ids] == ids


async def test_caller_learns_that_no_store_works(fake, monkeypatch):
    monkeypatch.setattr(_store_refusals, "PATIENCE", 0.3)
    async with Client(fake(Enqueue=without_store, GetTask=without_store)) as client:
        for call in client.enqueue, client.get:
            with pytest.raises(NoVerdict) as refusal:
                await call("a")
            assert refusal.value.reason == "STORE_UNAVAILABLE"


def stopping(request, context):
    refuse(context, "UNAVAILABLE", "DRAINING")


async def test_client_leaves_an_address_that_drains(name, balancer, worker, fake):
    await name.forward("127.0.0.1", fake(Enqueue=stopping, SubmitStream=stopping))
    await name.forward("127.0.0.2", balancer.address)
    name.listed = ["127.0.0.1", "127.0.0.2"]
    async with worker, Client(f"localhost:{name.port}", connect_timeout=20) as both:
        assert await both.submit("echo", b"a") == b"a"
        assert await both.wait(await both.enqueue("echo", b"b")) == b"b"


AFTER_THE_MAIN_THREAD = """
import sys, threading, reparto
client = reparto.SyncClient(sys.argv[1])
def enqueue():
    threading.main_thread().join()
    try:
        client.enqueue("echo")
    except reparto.NoVerdict as error:
        print(error.reason)
threading.Thread(target=enqueue).start()
"""


def test_client_reconnects_after_the_main_thread_has_returned(fake, python):
    peers = []

    def stopping_once(request, context):
        peers.append(context.peer())
        if context.peer() == peers[0]:
            stopping(request, context)
        refuse(context, "RESOURCE_EXHAUSTED", "QUEUE_FULL")

    program = python("-c", AFTER_THE_MAIN_THREAD, fake(Enqueue=stopping_once))
    assert output(program) == "QUEUE_FULL\n"


async def test_first_call_after_a_restart_connects(balancer, proxy, monkeypatch):
    monkeypatch.setattr(_channels, "_MOVE_PAUSE", 0)
    health = "/grpc.health.v1.Health/Check"
    async with Client(proxy.address) as client:
        with contextlib.closing(_channels.Channels(client._endpoint)) as channels:
            with pytest.raises(NoVerdict):
                await channels.call(health, b"", PATIENCE)
            proxy.target = balancer.address
            assert await channels.call(health, b"", PATIENCE)
