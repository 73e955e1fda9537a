"""A balancer that is older than the SDK gets no task from a client, and none runs at a worker."""

import asyncio
import functools
import io
import logging
import queue
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, BinaryIO

import grpc
import pytest
from conftest import PATIENCE, Proxy, echo, until

import reparto
from reparto import Client, Code, Limits, NoVerdict, Step, TaskFateUnknown, Worker
from reparto._proto.server_info_pb2 import ServerInfo
from reparto._transport.release import RELEASE
from reparto._worker import runner as _runner
from reparto.v1 import task_pb2 as pb
from reparto.v1 import worker_pb2

Fake = Callable[..., str]

OLD = ["keys", "balancing", "forward"]
NEW = [*OLD, RELEASE]


class Balancer:
    """Announces `features`, accepts every task, and assigns one to each worker that registers."""

    def __init__(self, fake: Fake, features: list[str], hides: grpc.StatusCode | None = None):
        self.features, self._hides = features, hides
        self.questions = 0
        self.requests: list[str] = []  # the methods that have got one, apart from the questions
        self.registrations: list[worker_pb2.Register] = []
        self.results: queue.SimpleQueue[worker_pb2.TaskResult] = queue.SimpleQueue()
        self.token = 1  # of the task that it assigns
        others = "Submit RunTask WaitTask GetTask StreamCall ReadOutput WatchTasks PrepareUpload"
        others += " PutSchedule SetFunctionLimits ListWorkers"
        self.address = fake(
            GetServerInfo=self._answer,
            Enqueue=self._enqueue,
            SubmitStream=self._stream,
            Work=self._work,
            **{name: functools.partial(self._refuse, name) for name in others.split()},
        )

    def _answer(self, request: bytes, context: Any) -> ServerInfo:
        self.questions += 1
        if self._hides:
            context.abort(self._hides, "hidden")
        return ServerInfo(features=self.features)

    def _refuse(self, method: str, request: bytes, context: Any) -> None:
        self.requests.append(method)
        context.abort(grpc.StatusCode.NOT_FOUND, "no such thing")

    def _enqueue(self, request: bytes, context: Any) -> pb.EnqueueResponse:
        self.requests.append("Enqueue")
        return pb.EnqueueResponse(results=[{}] * len(pb.EnqueueRequest.FromString(request).tasks))

    def _stream(self, frames: Iterator[bytes], context: Any) -> Iterator[pb.SubmitStreamResponse]:
        yield pb.SubmitStreamResponse(limits={"features": self.features})
        for frame in map(pb.SubmitStreamRequest.FromString, frames):
            self.requests += ["SubmitStream"] * len(frame.tasks)
            yield pb.SubmitStreamResponse(outcomes=[{"number": t.number} for t in frame.tasks])

    def _work(self, frames: Iterator[bytes], context: Any) -> Iterator[worker_pb2.WorkResponse]:
        task = {"token": self.token, "function": "f", "time_remaining_ms": 600_000}
        for frame in map(worker_pb2.WorkRequest.FromString, frames):
            if frame.HasField("register"):
                self.registrations.append(frame.register)
                tasks = [] if frame.register.running and RELEASE in self.features else [task]
                yield worker_pb2.WorkResponse(ack={"features": self.features}, assign_tasks=tasks)
            for result in frame.task_results:
                self.results.put(result)
                yield worker_pb2.WorkResponse(acked_tokens=[result.token])
            if frame.HasField("drain"):
                yield worker_pb2.WorkResponse(drain={})

    async def next_result(self) -> worker_pb2.TaskResult:
        return await asyncio.to_thread(self.results.get, timeout=PATIENCE)


def sentence(address: str) -> str:
    return (
        f"the balancer at {address} is older than {RELEASE}, or shares its store with one that is: "
        "upgrade the balancers first"
    )


def assert_refusal(error: object, address: str) -> None:
    assert type(error) is NoVerdict
    assert (error.code, error.reason) == (Code.UNIMPLEMENTED, "FEATURE_MISSING")
    assert (error.message, dict(error.metadata)) == (sentence(address), {"feature": RELEASE})


def test_name_is_that_of_the_package_version() -> None:
    assert RELEASE.split(".") == reparto.__version__.split(".")[:2]


async def test_no_call_reaches_an_old_balancer_until_it_is_upgraded(fake: Fake) -> None:
    balancer = Balancer(fake, OLD)
    async with Client(balancer.address) as client:
        calls: list[Awaitable[object]] = [
            client.enqueue("f"),
            client.enqueue("f", io.BytesIO(bytes(1 << 20))),
            client.chain(Step("f"), "g"),
            client.submit("f"),
            client.submit("f", returns=BinaryIO, timeout=PATIENCE),
            client.stream("f").result(),
            client.run("f"),
            client.wait("a"),
            client.get("a"),
            anext(client.output("a")),
            anext(client.watch("a")),
            client.schedules.put("s", "f", every=1),
            client.set_limits("f", Limits()),
            client.admin.workers(),
        ]
        for error in await asyncio.gather(*calls, return_exceptions=True):
            assert_refusal(error, balancer.address)
        assert balancer.requests == []
        balancer.features = NEW
        await client.enqueue("f")
        await client.submit("f")
    assert balancer.requests == ["Enqueue", "SubmitStream"]


def test_blocking_client_is_refused_recovers_and_then_asks_no_more(fake: Fake) -> None:
    balancer = Balancer(fake, OLD)
    with Client.sync(balancer.address) as client:
        for call in client.enqueue, client.enqueue, client.submit:
            with pytest.raises(NoVerdict) as raised:
                call("f")
            assert_refusal(raised.value, balancer.address)
        assert (balancer.questions, balancer.requests) == (2, [])
        balancer.features = NEW
        client.submit("f")
        for _ in range(5):
            client.enqueue("f")
    assert (balancer.questions, balancer.requests.count("Enqueue")) == (3, 5)


@pytest.mark.parametrize(
    "hides", [None, grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.PERMISSION_DENIED]
)
async def test_calls_share_one_question(fake: Fake, hides: grpc.StatusCode | None) -> None:
    balancer = Balancer(fake, OLD if hides else NEW, hides)
    async with Client(balancer.address) as client:
        await asyncio.gather(*(client.enqueue("f", bytes(1 << 19)) for _ in range(20)))
        await client.enqueue("f")
    assert balancer.questions == 1


async def test_balancer_is_checked_again_after_a_reconnect(fake: Fake, proxy: Proxy) -> None:
    new, old = Balancer(fake, NEW), Balancer(fake, OLD)
    proxy.target = new.address
    async with Client(proxy.address, connect_timeout=PATIENCE) as client:
        await client.enqueue("f")
        await client.submit("f")
        proxy.target = old.address
        proxy.cut()
        await until(lambda: not client._connect().unary.channels.ready())
        calls = client.get("a"), client.submit("f", idempotent=True)
        for error in await asyncio.gather(*calls, return_exceptions=True):
            assert_refusal(error, proxy.address)
    assert old.requests == []


async def test_failed_question_leaves_no_doubt_about_a_task(fake: Fake) -> None:
    balancer = Balancer(fake, NEW, hides=grpc.StatusCode.UNAVAILABLE)
    async with Client(balancer.address, connect_timeout=0.2) as client:
        calls = client.enqueue("f"), client.submit("f", returns=BinaryIO), client.run("f")
        errors = await asyncio.gather(*calls, client.stream("f").result(), return_exceptions=True)
    assert not any(isinstance(error, TaskFateUnknown) for error in errors)
    assert ([error.reason for error in errors], balancer.requests) == (4 * ["NO_CONNECTION"], [])


async def test_question_ends_with_the_timeouts_of_its_calls(fake: Fake) -> None:
    ended = threading.Event()

    def hang(request: bytes, context: Any) -> None:
        context.add_callback(ended.set)
        ended.wait(PATIENCE)

    async with Client(fake(GetServerInfo=hang), connect_timeout=PATIENCE) as client:
        began = time.monotonic()
        calls = (
            client.submit("f", returns=BinaryIO, timeout=1),
            client.stream("f", timeout=1).result(),
        )
        errors = await asyncio.gather(*calls, return_exceptions=True)
        assert [error.reason for error in errors] == 2 * ["NO_CONNECTION"]
        await until(ended.is_set)
        assert time.monotonic() - began < PATIENCE / 2


async def test_unknown_method_is_explained(fake: Fake) -> None:
    async with Client(fake()) as client:
        for call, method in (client.retry, "RetryTask"), (client.submit, "SubmitStream"):
            with pytest.raises(NoVerdict, match=f"FEATURE_MISSING.*{method}: update the balancer"):
                await call("a")


@pytest.mark.parametrize("hides", [None, grpc.StatusCode.PERMISSION_DENIED])
async def test_worker_waits_for_the_upgrade(
    fake: Fake,
    hides: grpc.StatusCode | None,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_runner, "_UPGRADE_PAUSE", 0.01)
    balancer, started = Balancer(fake, OLD, hides), []
    worker = Worker(balancer.address)
    worker.task("f")(lambda: started.append(True))
    async with worker:
        await until(lambda: balancer.questions > 3)
        assert (worker.connected, started, bool(balancer.registrations)) == (False, [], bool(hides))
        balancer.features = NEW
        await worker.ready()
        assert not (await balancer.next_result()).HasField("failure")
    logged = [(each.levelno, each.message) for each in caplog.records]
    assert (started, logged) == ([True], [(logging.ERROR, sentence(balancer.address))])


async def test_waiting_worker_stops_at_once(
    fake: Fake, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_runner, "_UPGRADE_PAUSE", 3600)
    worker = Worker(Balancer(fake, OLD).address)
    worker.task("f")(echo)
    serving = asyncio.create_task(worker.serve())
    await until(lambda: caplog.records)
    worker.stop()
    await asyncio.wait_for(serving, PATIENCE)


@pytest.mark.parametrize("hides", [None, grpc.StatusCode.PERMISSION_DENIED])
async def test_running_task_outlasts_a_reconnect_to_an_old_balancer(
    fake: Fake, proxy: Proxy, hides: grpc.StatusCode | None
) -> None:
    new, old = Balancer(fake, NEW), Balancer(fake, OLD, hides)
    proxy.target, old.token = new.address, 2
    worker, started, may_end = Worker(proxy.address), [], asyncio.Event()

    @worker.task("f")
    async def hold() -> bytes:
        started.append(True)
        await may_end.wait()
        return b"done"

    async with worker:
        await until(lambda: started)
        proxy.target = old.address
        proxy.cut()
        await until(lambda: old.questions > 0)
        may_end.set()
        await until(lambda: old.questions > 2)
        proxy.target = new.address
        result = await new.next_result()
    assert (result.token, result.result, started) == (1, b"done", [True])
    assert [claim.token for claim in new.registrations[-1].running] == [1]
    assert old.results.empty()
