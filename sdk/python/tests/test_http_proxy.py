"""An environment that names an HTTP proxy. Each connection of these tests stays on loopback."""

import asyncio
import contextlib
import os
import socket
import socketserver
import threading
import urllib.request

import grpc
import pytest
from conftest import PATIENCE, echo, until

from reparto import Client, Worker
from reparto._transport import proxy as _proxy
from reparto._transport.endpoint import Endpoint

VARIABLES = "http_proxy", "https_proxy", "grpc_proxy", "no_proxy", "no_grpc_proxy"


@pytest.fixture(autouse=True)
def without_a_proxy(monkeypatch):
    for name in VARIABLES:
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    monkeypatch.setattr(urllib.request, "_opener", None)  # it keeps the proxies of its first use


@pytest.fixture(name="asked")
def asked_fixture(without_a_proxy, monkeypatch):
    """Name a proxy that refuses everything, and return the first lines of its requests."""
    lines = []

    class Refuse(socketserver.StreamRequestHandler):
        def handle(self):
            lines.append(self.rfile.readline().decode())
            self.wfile.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")

    with socketserver.TCPServer(("127.0.0.1", 0), Refuse) as server:
        serving = threading.Thread(target=server.serve_forever, args=[0.01])
        serving.start()
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{server.server_address[1]}")
        yield lines
        server.shutdown()
        serving.join()


@pytest.fixture
def flags(tmp_path):
    return [f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0"]


def port_of(balancer):
    return balancer.address.rpartition(":")[2]


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "ipv4:127.0.0.1", "dns:///localhost"])
async def test_clients_and_workers_reach_loopback_directly(balancer, asked, host):
    address = f"{host}:{port_of(balancer)}"
    worker = Worker(address)
    worker.task("echo")(echo)

    def blocking():
        with Client.sync(address) as client:
            return client.submit("echo", "b")

    async with worker, Client(address) as client:
        assert await client.submit("echo", "a") == b"a"
        assert await asyncio.to_thread(blocking) == b"b"
    assert not asked


async def test_objects_reach_loopback_directly(balancer, asked, worker):
    data = os.urandom(5 << 20)
    async with worker, Client(balancer.address) as client:
        is_same = await client.submit("echo", data) == data
    assert is_same and not asked


async def test_a_worker_reaches_the_addresses_that_it_has_looked_up(balancer, asked, monkeypatch):
    real = socket.getaddrinfo

    def getaddrinfo(host, *args, **options):
        return real("127.0.0.1" if host == "balancers.test" else host, *args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    worker = Worker(f"balancers.test:{port_of(balancer)}", all_addresses=True)
    worker.task("echo")(echo)
    async with worker, Client(balancer.address) as client:
        assert await client.submit("echo", "a") == b"a"
    assert not asked


def test_a_list_of_addresses_on_loopback_is_reached_directly(balancer, asked):
    with Endpoint("balancers.test:1").open([balancer.address] * 2) as channel:
        grpc.channel_ready_future(channel).result(PATIENCE)
    assert not asked


@pytest.mark.parametrize("addresses", [[], ["127.0.0.1:1", "127.0.0.2:1"]])
async def test_the_proxy_is_asked_for_any_other_name(asked, monkeypatch, addresses):
    monkeypatch.setattr(_proxy, "exempts_target", lambda target: False)  # as if they were far
    with Endpoint("localhost:1").open(addresses) as channel:
        call = channel.unary_unary("/test/Call").future(b"")
        await until(lambda: asked)
        call.cancel()
    assert asked[0].startswith("CONNECT localhost:1 ")


def test_the_proxy_is_asked_for_any_other_object(asked, monkeypatch):
    monkeypatch.setattr(_proxy, "_is_exempt", lambda *_: False)  # as if it were far
    with contextlib.suppress(OSError):
        _proxy.urlopen(urllib.request.Request("http://localhost:1/a"), PATIENCE, None)
    assert asked[0].startswith("GET http://localhost:1/a ")


@pytest.mark.parametrize("addresses", [[], ["192.0.2.1:9090", "192.0.2.2:9090"]])
@pytest.mark.parametrize("variable", ["NO_PROXY", "no_proxy", "no_grpc_proxy"])
def test_an_exempt_name_covers_its_addresses(asked, monkeypatch, variable, addresses):
    monkeypatch.setenv(variable, "other.test, balancers.test")
    monkeypatch.setattr(grpc, "insecure_channel", lambda target, options: dict(options))
    endpoint = Endpoint("balancers.test:9090")
    assert endpoint.open(addresses)["grpc.enable_http_proxy"] == 0
    assert endpoint.at("192.0.2.1:9090").open()["grpc.enable_http_proxy"] == 0


@pytest.mark.parametrize(
    ("no_proxy", "exempt", "others"),
    [
        ("", "LOCALHOST:1 127.8.0.1:1 [::1]:1 [::ffff:127.0.0.1]:1 localhost", "a.test:1 dns:1"),
        ("", "ipv6:[::1]:1,[::1]:2", "ipv4:127.0.0.1:1,192.0.2.1:1 localhost.test:1"),
        ("*", "a.test:1 192.0.2.1:1", ""),
        ("A.test", "a.test:1 b.a.test:1 dns:///a.test:1", "ba.test:1 test:1"),
        (".a.test,*.b.test", "x.a.test:1 x.b.test:1", "a.test:1 b.test:1"),
        ("a.test:1,[2001:db8::1]:1", "a.test:1 [2001:db8::1]:1", "a.test:2 [2001:db8::1]:2"),
        ("192.0.2.0/25,2001:db8::1", "192.0.2.9:1 [2001:db8:0::1]:1", "192.0.2.200:1 a.test:1"),
        ("a/b,:1,,2.1", "", "a.test:1 192.0.2.1:1"),
    ],
)
def test_no_proxy_has_the_forms_that_go_reads(monkeypatch, no_proxy, exempt, others):
    monkeypatch.setenv("NO_PROXY", no_proxy)
    targets = exempt.split() + others.split()
    assert list(filter(_proxy.exempts_target, targets)) == exempt.split()


def test_no_grpc_proxy_replaces_the_other_lists(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "a.test")
    monkeypatch.setenv("no_grpc_proxy", "b.test")
    assert not _proxy.exempts_target("a.test:1") and _proxy.exempts_target("localhost:1")
