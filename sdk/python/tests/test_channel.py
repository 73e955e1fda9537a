"""The calls of `Client.channel`, compared with plain ones through the same balancer."""

import asyncio
import contextvars
import hashlib
import json
from types import SimpleNamespace

import grpc
import pytest
from conftest import PATIENCE, until
from grpc import StatusCode

from reparto import Client, NoVerdict, Services, Worker, testing
from reparto._client import submit
from reparto._client.stub_channel import StubChannel
from reparto._proto.status_pb2 import Status

DO = "/test.A/Do"
MAX_PAYLOAD = 1 << 16
RICH = Status(code=5, message="gone ñ", details=[{"type_url": "a/b", "value": b"c"}])
MANY = (("x-a-bin", b"\0\xff"), ("x-a-bin", b""), *(("x-b", str(n)) for n in range(12)))


@pytest.fixture
def max_payload():
    return MAX_PAYLOAD


@pytest.fixture
def flags(tmp_path, max_payload):
    rights = {"root": {"submit": ["*"], "work": ["*"]}, "shop": {"submit": ["*"]}}
    rights["other"] = {"submit": ["sum"]}
    principals = [
        {"name": name, "tokens": [f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"], **granted}
        for name, granted in rights.items()
    ]
    (tmp_path / "auth.yaml").write_text(json.dumps({"principals": principals}))
    return [f"--auth={tmp_path}/auth.yaml", f"--max-payload={max_payload}"]


@pytest.fixture
async def service(balancer):
    """Serve DO. It answers with the request and its metadata, unless the request says otherwise."""
    seen = SimpleNamespace(hanging=0, cancelled=0)

    async def do(request, context):
        if request == b"hang":
            seen.hanging += 1
            try:
                await asyncio.Event().wait()
            finally:
                seen.cancelled += 1
        if request == b"deadline":
            return str(round(context.time_remaining() / 1000)).encode()
        if request in (b"headers", b"details"):
            await context.send_initial_metadata(MANY)
            context.set_trailing_metadata([("x-t", "1"), ("x-t-bin", b"\xfe")])
        if request == b"details":
            details = ("grpc-status-details-bin", RICH.SerializeToString())
            await context.abort(StatusCode.NOT_FOUND, RICH.message, [("x-t", "1"), details])
        if request == b"fail":
            await context.abort(StatusCode.ABORTED, "no")
        return request and request[:10] + repr(context.invocation_metadata()).encode()

    worker = Worker(balancer.address, token="root", drain_timeout=0.01)
    methods = {"Do": grpc.unary_unary_rpc_method_handler(do)}
    handler = grpc.method_handlers_generic_handler("test.A", methods)
    Services(worker).add_generic_rpc_handlers([handler])
    async with worker, grpc.aio.insecure_channel(balancer.address) as seen.plain:
        root = [("authorization", "Bearer root")]
        while await seen.plain.unary_unary(DO)(b"", metadata=root).code() != StatusCode.OK:
            pass  # the worker has not registered yet
        yield seen


@pytest.fixture
def plain_calls(monkeypatch):
    """A list with an item for each plain call that a client's channel has made."""
    calls, call_plain = [], StubChannel.call_plain

    def counted(*args, **options):
        calls.append(args)
        return call_plain(*args, **options)

    monkeypatch.setattr(StubChannel, "call_plain", counted)
    return calls


@pytest.fixture
async def connect(balancer):
    """Return a client whose stream the balancer has accepted or refused."""
    clients = []

    async def connect(token="shop", address=balancer.address):
        clients.append(Client(address, token=token, connect_timeout=PATIENCE))
        with pytest.raises(NoVerdict):
            await clients[-1].submit("no such function")
        return clients[-1]

    yield connect
    for client in clients:
        await client.close()


async def observe(call):
    """Return all that a caller learns from a call."""

    def pairs(metadata):
        return sorted(map(tuple, metadata or ()), key=lambda pair: pair[0])

    notified = asyncio.Future()
    call.add_done_callback(notified.set_result)
    try:
        got = await call
    except grpc.aio.AioRpcError as error:
        metadata = pairs(error.initial_metadata()), pairs(error.trailing_metadata())
        got = type(error), error.code(), error.details(), metadata
    except asyncio.CancelledError:
        got = "cancelled"
    assert await notified is call and isinstance(call, grpc.aio.UnaryUnaryCall)
    metadata = pairs(await call.initial_metadata()), pairs(await call.trailing_metadata())
    status = await call.code(), await call.details()
    return got, status, metadata, call.done(), call.cancelled(), call.cancel()


ON_STREAM = {
    "no metadata": {},
    "an empty response": {"request": b""},
    "metadata": {"metadata": (*MANY, ("traceparent", "t"))},
    "headers and trailers": {"request": b"headers"},
    "a status": {"request": b"fail"},
    "a status with details": {"request": b"details"},
    "a deadline": {"request": b"deadline", "timeout": 2000},
    "wait for ready": {"wait_for_ready": True},
    "an invalid option": {"metadata": (("reparto-priority", "9"),)},
    "a forged principal": {"metadata": (("reparto-principal", "root"),)},
    "the service's token": {"metadata": (("authorization", "Bearer a.b.c"),)},
    "too much metadata": {"metadata": (("k", "v"),) * 65},
}
PLAIN = {
    "another principal": {"metadata": (("reparto-authorization", "Bearer root"),)},
    "a token per call": {"token": None, "metadata": (("authorization", "Bearer shop"),)},
    "no right": {"token": "other"},
    "a task ID": {"metadata": (("reparto-task-id", "order-1"),)},
    "an unknown method": {"method": "/test.A/Other"},
    "a method of the balancer": {"method": "/grpc.health.v1.Health/Check", "request": b""},
    "a name of gRPC": {"metadata": (("grpc-x", "1"),)},
    "a large request": {"request": b"x" * (MAX_PAYLOAD + 1)},
}


async def test_each_call_equals_a_plain_one(service, connect, plain_calls):
    for name, case in (ON_STREAM | PLAIN).items():
        options = dict(case)
        token, method = options.pop("token", "shop"), options.pop("method", DO)
        request, metadata = options.pop("request", b"hola"), options.pop("metadata", ())
        channel = (await connect(token)).channel()
        plain_calls.clear()
        got = await observe(channel.unary_unary(method)(request, metadata=metadata, **options))
        assert len(plain_calls) == (name in PLAIN), name
        if token and "reparto-authorization" not in dict(metadata):
            metadata += (("reparto-authorization", f"Bearer {token}"),)
        call = service.plain.unary_unary(method)(request, metadata=metadata, **options)
        assert got == await observe(call), name


async def test_first_call_has_the_stream_opened(balancer, service, plain_calls):
    async with Client(balancer.address, token="shop") as client:
        do = client.channel().unary_unary(DO, str.encode, bytes.decode, _registered_method=True)
        assert (await do("first")).startswith("first") and len(plain_calls) == 1
        while plain_calls:
            plain_calls.clear()
            assert (await do("later")).startswith("later")


async def test_token_function_gives_each_call_its_own_principal(service, connect, caplog):
    tenant = contextvars.ContextVar("tenant", default="root")
    client = await connect(tenant.get)
    for name in "shop", "root", "shop":
        tenant.set(name)
        answer = await client.channel().unary_unary(DO)(b"who")
        assert f"key='reparto-principal', value='{name}'" in answer.decode()
    assert caplog.text.count("shared_token=True") == 1


async def test_token_of_one_identity_shares_the_stream(
    balancer, service, connect, plain_calls, caplog, tmp_path
):
    (tmp_path / "token").write_text("shop")
    async with Client(balancer.address, token_file=tmp_path / "token") as from_file:
        await from_file.submit(DO, b"")
        from_function = await connect(lambda: "shop")
        for channel in from_file.channel(), from_function.channel(shared_token=True):
            assert b"shop" in await channel.unary_unary(DO)(b"who")
    assert not plain_calls and "shared_token" not in caplog.text


@pytest.mark.parametrize("max_payload", [1 << 20])
async def test_request_from_256_kib_is_a_plain_call(service, connect, plain_calls):
    serialized = []

    def serialize(size):
        serialized.append(size)
        return b"x" * size

    do = (await connect()).channel().unary_unary(DO, serialize)
    for size, plain in ((256 << 10) - 1, 0), (256 << 10, 1):
        assert (await do(size, timeout=PATIENCE)).startswith(b"xxx")
        assert (len(plain_calls), serialized.count(size)) == (plain, 1)


async def test_refused_stream_is_not_tried_for_each_call(service, connect, monkeypatch):
    client = await connect(None)
    client._connection.submitter._dial_at = 0  # as after the usual backoff
    monkeypatch.setattr(submit, "Session", lambda *_: pytest.fail("it has tried a stream"))
    await client.channel().unary_unary(DO)(b"", metadata=[("authorization", "Bearer shop")])


async def test_concurrent_calls_get_their_own_answers(service, connect, plain_calls):
    do = (await connect()).channel().unary_unary(DO)
    requests = [b"fail" if n % 7 == 0 else b"%d;" % n for n in range(300)]
    answers = await asyncio.gather(*map(do, requests), return_exceptions=True)
    for request, got in zip(requests, answers, strict=True):
        assert got.code() == StatusCode.ABORTED if request == b"fail" else got.startswith(request)
    assert not plain_calls


async def test_deadline_ends_the_call(service, connect):
    do = (await connect()).channel().unary_unary(DO)
    for timeout in 0.05, 0, -1:
        assert await do(b"hang", timeout=timeout).code() == StatusCode.DEADLINE_EXCEEDED


@pytest.mark.parametrize("how", ["call", "task", "channel", "client"])
async def test_cancellation_equals_that_of_a_plain_call(service, connect, plain_calls, how):
    client = await connect()
    channel = client.channel()
    call = channel.unary_unary(DO)(b"hang")
    waiting = asyncio.create_task(observe(call))
    plain = service.plain.unary_unary(DO)(b"hang", metadata=[("authorization", "Bearer shop")])
    await until(lambda: service.hanging == 2)
    assert not call.done() and plain.cancel()
    if how in ("call", "task"):
        assert (call if how == "call" else waiting).cancel()
    else:
        await (channel if how == "channel" else client).close()
    assert await waiting == await observe(plain)
    await until(lambda: service.cancelled == 2)
    assert not plain_calls


async def test_cancellation_reaches_a_call_that_became_plain(service, connect):
    do = (await connect()).channel().unary_unary(DO)
    call = do(b"hang", metadata=[("reparto-authorization", "Bearer root")])
    await until(lambda: service.hanging)
    assert not call.done() and call.cancel()
    assert (await observe(call))[0] == "cancelled"
    await until(lambda: service.cancelled)


async def test_broken_connection_repeats_no_call(balancer, proxy, service, connect, plain_calls):
    proxy.target = balancer.address
    client = await connect(address=proxy.address)
    call = client.channel().unary_unary(DO)(b"hang")
    await until(lambda: service.hanging)
    proxy.cut()
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await call
    assert raised.value.code() == StatusCode.UNAVAILABLE
    await until(lambda: service.cancelled)
    await client.submit(DO, b"")  # a repeat would be before this on the next stream
    assert (service.hanging, plain_calls) == (1, [])


async def test_stopping_balancer_refuses_without_a_wait_for_the_next(balancer, service, connect):
    do = (await connect()).channel().unary_unary(DO)
    running = do(b"hang")  # it keeps the balancer in its drain
    await until(lambda: service.hanging)
    balancer.process.terminate()
    code = StatusCode.OK
    while code == StatusCode.OK:
        code = await do(b"", timeout=30).code()  # a task would wait for a minute
    assert code == StatusCode.UNAVAILABLE and running.cancel()


async def test_call_that_waits_for_a_lost_stream_starts_once(service, connect, plain_calls):
    client = await connect()
    submitter = client._connection.submitter
    submitter._current.room = 0  # as while the stream waits for a ping
    call = client.channel().unary_unary(DO)(b"hang")
    submitter._current.stream.abort("the test ends it")
    await until(lambda: service.hanging)
    await client.submit(DO, b"")  # a repeat would be before this on the next stream
    assert service.hanging == 1 and call.cancel()


async def test_closing_a_channel_leaves_the_others(service, connect):
    client = await connect()
    first, second = client.channel(), client.channel()
    cases = (), [("reparto-authorization", "Bearer root")]
    calls = [on.unary_unary(DO)(b"hang", metadata=each) for on in (first, second) for each in cases]
    await until(lambda: service.hanging == 4)
    await first.close(grace=0.01)
    assert [call.cancelled() for call in calls] == [True, True, False, False]
    await client.close()
    assert [await call.code() for call in calls] == [StatusCode.CANCELLED] * 4
    with pytest.raises(grpc.aio.UsageError):
        second.unary_unary(DO)(b"")


async def test_other_channels_close_while_a_task_waits_for_a_status(service, connect):
    call = (await connect()).channel().unary_unary(DO)(b"hang")
    waiting = asyncio.create_task(call.code())
    await until(lambda: service.hanging)
    await service.plain.close()
    assert call.cancel() and await waiting == StatusCode.CANCELLED


async def test_streaming_method_is_a_plain_call(connect):
    channel = (await connect()).channel()
    watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"")
    assert await watch.read() == b"\x08\x01" and watch.cancel()
    stream = channel.stream_stream("/reparto.v1.TaskService/SubmitStream")(iter(()))
    assert [frame async for frame in stream]  # which needs the token


async def test_refusals(service, connect):
    client = await connect()
    async with client.channel() as channel:
        do = channel.unary_unary(DO)
        credentials = grpc.access_token_call_credentials("root")
        for option in {"compression": grpc.Compression.Gzip}, {"credentials": credentials}:
            with pytest.raises(ValueError, match="can't honour"):
                do(b"hang", **option)
    with pytest.raises(grpc.aio.UsageError):
        do(b"hang")
    with pytest.raises(grpc.aio.AioRpcError, match="deserializing"):
        await client.channel().unary_unary(DO, None, int)(b"hola")
    with pytest.raises(NotImplementedError, match="fake"):
        testing.FakeClient().channel()
    assert not service.hanging
