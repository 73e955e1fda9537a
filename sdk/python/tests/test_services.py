"""Servicers and stubs from grpcio's own generator, with a real balancer between them."""

import asyncio
import contextvars
import importlib
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import grpc
import pytest
from conftest import PATIENCE, SDK, output, until, until_task
from google.protobuf.wrappers_pb2 import Int32Value, StringValue
from grpc import StatusCode

from reparto import Services, Worker
from reparto._proto.status_pb2 import Status

METADATA = [("x-a-bin", b"\0\xff"), ("x-a-bin", b""), *(("x-b", str(n)) for n in range(12))]
RICH = Status(code=5, message="gone", details=[{"type_url": "a/b", "value": b"c"}])
DETAILS = [("grpc-status-details-bin", RICH.SerializeToString())]
STATUS = SimpleNamespace(code=StatusCode.NOT_FOUND, details="gone", trailing_metadata=DETAILS)


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    plugin = shutil.which("grpc_python_plugin") or pytest.skip("grpc_python_plugin is missing")
    out = tmp_path_factory.mktemp("generated")
    flags = f"--plugin=protoc-gen-grpc={plugin}", f"--python_out={out}", f"--grpc_out={out}"
    files = "-Itests", "-Iexamples/services", "probe.proto", "greeter.proto"
    subprocess.check_call(["protoc", *flags, *files], cwd=SDK)
    return out


@pytest.fixture
def probe(generated, monkeypatch):
    monkeypatch.syspath_prepend(generated)
    importlib.import_module("probe_pb2")
    return importlib.import_module("probe_pb2_grpc")


@pytest.fixture
def channel(balancer):
    with grpc.insecure_channel(balancer.address) as channel:
        yield channel


@pytest.fixture
def stub(probe, channel):
    return probe.ProbeStub(channel)


@pytest.fixture
def add(probe):
    """Add a servicer to a server, with one function as Once and as Again."""

    def add(server, method):
        servicer = probe.ProbeServicer()
        servicer.Once = servicer.Again = method
        probe.add_ProbeServicer_to_server(servicer, server)

    return add


async def call(method, text="", metadata=(), timeout=PATIENCE):
    """Return code, response or details, headers and trailers."""
    future = method.future(StringValue(value=text), metadata=metadata, timeout=timeout)
    await until(future.done)
    text = future.details() if future.exception() else future.result().value
    return future.code(), text, own(future.initial_metadata()), own(future.trailing_metadata())


def own(metadata):
    entries = [entry for entry in metadata or () if entry.key.startswith(("x-", "grpc-status-"))]
    return sorted(entries, key=lambda entry: entry.key)


def plain(request, context):
    context.send_initial_metadata(own(context.invocation_metadata()))
    context.set_trailing_metadata(METADATA[::-1])
    if request.value in StatusCode.__members__:
        context.abort(StatusCode[request.value], "größe")
    if request.value == "status":
        context.abort_with_status(STATUS)
    return respond(request, context)


async def coroutine(request, context):
    await context.send_initial_metadata(own(context.invocation_metadata()))
    context.set_trailing_metadata(METADATA[::-1])
    if request.value in StatusCode.__members__:
        await context.abort(StatusCode[request.value], "größe")
    if request.value == "status":
        await context.abort_with_status(STATUS)
    return respond(request, context)


def respond(request, context):
    assert 0 < context.time_remaining() < 2 * PATIENCE
    if "set" in request.value:
        context.set_code(StatusCode.ABORTED)
        context.set_details("set")
    if "raise" in request.value:
        raise ValueError("broken")
    return None if "none" in request.value else request


@pytest.mark.parametrize("method", [plain, coroutine])
async def test_answers_equal_those_of_a_grpc_server(worker, probe, stub, add, method):
    async def answers(stub):
        texts = [
            "",
            "a",
            "status",
            "set",
            "raise",
            "set raise",
            "set none",
            *StatusCode.__members__,
        ]
        calls = [call(stub.Once, text, METADATA) for text in texts]
        return await asyncio.gather(*calls, call(stub.Missing))

    server = grpc.server(ThreadPoolExecutor(2))
    add(server, plain)
    with grpc.insecure_channel(f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}") as direct:
        server.start()
        expected = await answers(probe.ProbeStub(direct))
    server.stop(None).wait()
    assert expected[1][:3] == (StatusCode.OK, "a", METADATA) and expected[2][3] == DETAILS

    add(Services(worker), method)
    async with worker:
        await worker.ready()
        assert await answers(stub) == expected


async def test_invalid_messages_and_streams_are_refused(worker, channel, stub, add):
    add(services := Services(worker), plain)
    assert services.unsupported == ["/test.Probe/Chat"]
    async with worker:
        await worker.ready()
        damaged = channel.unary_unary("/test.Probe/Once", lambda _: b"\xff")
        assert (await call(damaged))[0] == StatusCode.INTERNAL
        assert (await call(stub.Once, "none"))[0] == StatusCode.INTERNAL
        assert stub.Chat(iter([StringValue()])).code() == StatusCode.UNIMPLEMENTED


async def test_response_metadata_is_limited(worker, client, stub, add):
    def method(request, context):
        context.send_initial_metadata([("x", "a" * (int(request.value) - len("rpc:x")))])
        return request

    add(Services(worker), method)
    async with worker:
        await client.submit("/test.Probe/Once", StringValue(value="16384"))  # too much for a stub
        for size in "16385", "5000000":
            assert (await call(stub.Once, size))[0] == StatusCode.RESOURCE_EXHAUSTED


# Not the stub's deadline: grpc-go resets the stream then, which grpcio may report as CANCELLED.
@pytest.mark.parametrize("flags", [["--default-timeout=100ms"]])
@pytest.mark.parametrize("in_thread", [True, False])
async def test_cancellation_and_deadline_end_the_method(worker, stub, add, in_thread):
    begun, ended = [], []

    def block(request, context):
        stop = threading.Event()
        if context.add_callback(stop.set):
            begun.append(context.is_active())
            ended.append(stop.wait() and not context.is_active())

    async def suspend(request, context):
        context.add_done_callback(lambda context: ended.append(context.cancelled()))
        begun.append(not context.done())
        await asyncio.Event().wait()

    add(Services(worker), block if in_thread else suspend)
    async with worker:
        await worker.ready()
        future = stub.Once.future(StringValue(), timeout=3600)
        await until(lambda: begun)
        future.cancel()
        await until(lambda: ended)
        assert begun == ended == [True]
        assert (await call(stub.Once, timeout=None))[0] == StatusCode.DEADLINE_EXCEEDED


async def test_only_an_idempotent_method_runs_again(balancer, worker, stub, add):
    begun = []

    async def give_up(request, context):
        begun.append(request)
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            return StringValue(value="incomplete")

    add(Services(first := Worker(balancer.address)), give_up)
    add(Services(worker), plain)
    async with first:
        await first.ready()
        calls = asyncio.gather(call(stub.Once, "a"), call(stub.Again, "b"))
        await until(lambda: len(begun) == 2)
        first._runner.stop()
        first._runner._pool.give_back()  # as at the drain timeout
    async with worker:
        once, again = await calls
    assert (once[0], again[:2]) == (StatusCode.UNAVAILABLE, (StatusCode.OK, "b"))


class Require(grpc.ServerInterceptor):
    def __init__(self, name):
        self.name = name
        self.refusal = grpc.unary_unary_rpc_method_handler(
            lambda _, context: context.abort(StatusCode.UNAUTHENTICATED, name)
        )

    def intercept_service(self, proceed, details):
        return proceed(details) if self.name in dict(details.invocation_metadata) else self.refusal


class AsyncRequire(Require):
    async def intercept_service(self, proceed, details):
        found = super().intercept_service(proceed, details)
        return found if found is self.refusal else await found


@pytest.mark.parametrize("kind, method", [(Require, plain), (AsyncRequire, coroutine)])
async def test_interceptors_run_in_order(worker, stub, add, kind, method):
    add(Services(worker, interceptors=[kind("a"), kind("b")]), method)
    async with worker:
        await worker.ready()
        for names, text in ("", "a"), ("a", "b"), ("ab", "passed"):
            assert (await call(stub.Once, "passed", [(name, "1") for name in names]))[1] == text


async def test_method_sees_the_context_variables_of_its_interceptor(worker, stub, add):
    tenant = contextvars.ContextVar("tenant", default="none")

    def intercept(proceed, details):
        if name := dict(details.invocation_metadata).get("tenant"):
            tenant.set(name)
        return proceed(details)

    services = Services(worker, interceptors=[SimpleNamespace(intercept_service=intercept)])
    add(services, lambda *_: StringValue(value=tenant.get()))
    async with worker:
        await worker.ready()
        assert (await call(stub.Once, metadata=[("tenant", "acme")]))[1] == "acme"
        assert (await call(stub.Once))[1] == "none"


async def test_submit_brings_only_the_metadata_that_a_call_can(worker, client, add):
    seen = []
    add(Services(worker), lambda r, context: seen.extend(context.invocation_metadata()) or r)
    metadata = {f"rpc:{name}": "1" for name in ("a", "proxy-authorization", "host", "grpc-timeout")}
    async with worker:
        await client.submit("/test.Probe/Once", b"", metadata={**metadata, "rpc:b": "1\n2"})
    assert seen == [("a", "1")]


async def test_methods_share_their_threads(worker, stub, add):
    add(Services(worker, threads=1), lambda *_: StringValue(value=str(threading.get_ident())))
    async with worker:
        await worker.ready()
        once, again = await asyncio.gather(call(stub.Once), call(stub.Again))
    assert once == again and int(once[1]) != threading.get_ident()


async def test_reflection_has_the_file_and_its_imports(worker, channel, add):
    add(Services(worker), plain)
    reflect = channel.stream_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
    async with worker:
        await worker.ready()
        (files,) = reflect(iter([b"\x22\x0atest.Probe"]))  # file_containing_symbol
    assert b"Again" in files and b"DoubleValue" in files


def add_health(services, statuses, kind):
    """Add a health servicer. Its messages have the encoding of those of grpc.health.v1."""

    def check(request, context):
        if request.value not in statuses:
            context.abort(StatusCode.NOT_FOUND, "")
        return Int32Value(value=statuses[request.value])

    async def check_async(request, context):
        if request.value not in statuses:
            await context.abort(StatusCode.NOT_FOUND, "")
        return Int32Value(value=statuses[request.value])

    handler = grpc.unary_unary_rpc_method_handler(
        check if kind == "plain" else check_async,
        StringValue.FromString,
        Int32Value.SerializeToString,
    )
    services.add_registered_method_handlers("grpc.health.v1.Health", {"Check": handler})


SERVING, NOT_SERVING = 1, 2


@pytest.mark.parametrize(("kind", "name"), [("plain", ""), ("async", "test.Probe")])
async def test_instance_gets_calls_only_while_it_serves(worker, balancer, stub, add, kind, name):
    statuses, services = {name: NOT_SERVING}, Services(worker, interceptors=[Require("x-key")])
    add(services, lambda request, context: StringValue(value="sick"))
    add_health(services, statuses, kind)
    other = Worker(balancer.address)
    add(Services(other), lambda request, context: StringValue(value="well"))

    async def answers():
        calls = [call(stub.Once, metadata=[("x-key", "1")]) for _ in range(20)]
        return {answer[1] for answer in await asyncio.gather(*calls)}

    async with worker, other:
        await asyncio.gather(worker.ready(), other.ready())
        assert await answers() == {"well"}
        statuses[name] = SERVING
        await until(lambda: not worker._runner._session._is_paused)
        other.stop()
        await until(lambda: not other.connected)
        assert await answers() == {"sick"}
        statuses[name] = NOT_SERVING
        await until(lambda: worker._runner._session._is_paused)
        waiting = asyncio.create_task(answers())
        async with other:
            assert await waiting == {"well"}


async def test_sick_instance_gives_back_what_waited_for_it(worker, client, stub, add, caplog):
    statuses, services, runs = {"": SERVING}, Services(worker), []
    add(services, lambda request, context: runs.append(statuses[""]) or request)
    add_health(services, statuses, "plain")
    async with worker:
        await worker.ready()
    statuses[""] = NOT_SERVING
    task_id = await client.enqueue("/test.Probe/Once", b"", max_attempts=1)
    waiting = asyncio.create_task(call(stub.Once, "a"))
    async with worker:
        await worker.ready()
        await until_task(client, task_id, lambda info: info.attempt)
        statuses[""] = SERVING
        assert (await waiting)[:2] == (StatusCode.OK, "a")
        await until(lambda: len(runs) == 2)
    assert runs == [SERVING, SERVING] and "no connection" not in caplog.text


@pytest.mark.parametrize("statuses", [{}, {"": 0}, {"": SERVING, "test.Other": NOT_SERVING}])
async def test_instance_with_a_service_that_may_serve_gets_calls(worker, stub, add, statuses):
    services, methods = Services(worker), {"Once": grpc.unary_unary_rpc_method_handler(plain)}
    add_health(services, statuses, "plain")
    add(services, plain)
    services.add_registered_method_handlers("test.Other", methods)
    async with worker:
        await worker.ready()
        assert (await call(stub.Once, "a"))[:2] == (StatusCode.OK, "a")


def test_registration_reports_mistakes(add):
    services, methods = Services(Worker()), {"Once": grpc.unary_unary_rpc_method_handler(plain)}
    for name in "test.Probe", "grpc.health.v1.Health":  # twice, like newer generated code
        services.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(name, methods)])
        services.add_registered_method_handlers(name, methods)
    assert services.unsupported == ["/grpc.health.v1.Health/Once"]
    for message, mistake in {
        "has a handler already": lambda: add(services, plain),
        "invalid function": lambda: services.add_registered_method_handlers("a" * 123, methods),
        "can't list": lambda: services.add_generic_rpc_handlers([object()]),
        "invalid threads": lambda: Services(Worker(), threads=0),
        "one kind": lambda: Services(Worker(), interceptors=[Require("a"), AsyncRequire("a")]),
        "is async": lambda: add(Services(Worker(), interceptors=[Require("a")]), coroutine),
    }.items():
        with pytest.raises((TypeError, ValueError), match=message):
            mistake()


async def test_example_runs(balancer, client, generated, python):
    python("examples/services/server.py", balancer.address, path=f"{SDK}:{generated}")
    await client.submit("/example.Greeter/Greet", StringValue(value="a"))  # waits for the worker
    greeting = output(python("examples/services/client.py", balancer.address, path=generated))
    assert greeting == "Hello, Ana\n"
