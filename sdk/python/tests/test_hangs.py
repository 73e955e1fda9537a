"""A balancer that hangs or restarts does not hold its clients, and does not end its workers."""

import asyncio
import os
import signal
import time
import types
from typing import BinaryIO

import pytest
from conftest import PATIENCE, refuse, until

from reparto import Client, Code, NoVerdict, _time, testing
from reparto._transport import channels as _channels
from reparto._transport.release import RELEASE
from reparto._worker import runner as _runner
from reparto.v1 import task_pb2 as pb


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    monkeypatch.setattr(_channels, "PATIENCE", 0.5)


def freeze(balancer):
    balancer.process.send_signal(signal.SIGSTOP)
    os.waitpid(balancer.process.pid, os.WUNTRACED)


def has_sent_and_expects_no_answer(connection):
    """An answer that is on its way would make a frozen balancer look alive again."""
    session, check = connection.submitter._current, connection.unary.channels._check
    if not session or not session.calls:
        return False
    return not session.liveness.expecting and (not check or check.done())


@pytest.mark.parametrize("route", ["proxy", "several addresses"])
async def test_new_calls_reach_another_balancer(balancer, proxy, worker, route):
    with testing.balancer() as first:
        proxy.target = first.address
        address = proxy.address if route == "proxy" else f"ipv4:{first.address},{balancer.address}"
        async with worker, Client(address, connect_timeout=PATIENCE) as client:
            async with Client(balancer.address) as direct:
                known = await direct.enqueue("echo", "known")
            await client.enqueue("echo", id=known)
            waiting = asyncio.create_task(client.wait(known))
            moved = asyncio.create_task(client.submit("echo", "moved", idempotent=True))
            connection = client._connect()
            await until(lambda: connection._waits._watches._open)
            await until(lambda: has_sent_and_expects_no_answer(connection))
            freeze(first)
            proxy.target = balancer.address
            await until(lambda: not getattr(connection.submitter._current, "room", 0))
            await until(lambda: connection.unary.channels._healthy_until < time.monotonic())
            *results, file, info = await asyncio.gather(
                waiting,
                moved,
                client.submit("echo", "new"),
                client.run("echo", "stored", key="k"),
                client.submit("echo", "file", returns=BinaryIO),
                client.get(known),
            )
    assert results == [b"known", b"moved", b"new", b"stored"]
    assert (file.read(), info.id) == (b"file", known)


async def test_idempotent_task_moves_without_a_new_call(balancer, proxy, worker):
    with testing.balancer() as first:
        proxy.target = first.address
        async with worker, Client(proxy.address, connect_timeout=PATIENCE) as client:
            moved = asyncio.create_task(client.submit("echo", "x", idempotent=True))
            submitter = client._connect().submitter
            await until(lambda: submitter._current and submitter._current.calls)
            freeze(first)
            proxy.target = balancer.address
            (hung := submitter._current).ping()
            assert await moved == b"x" and not hung.stream.ended.done()


async def test_short_stall_loses_and_repeats_nothing(balancer, client, worker):
    begun, release = [], asyncio.Event()

    @worker.task("hold")
    async def hold(payload):
        begun.append(payload)
        await release.wait()

    async with worker:
        calls = [asyncio.create_task(client.submit("hold", "before"))]
        await until(lambda: begun)
        session = client._connect().submitter._current
        freeze(balancer)
        calls += map(asyncio.create_task, [client.submit("hold", "a"), client.run("hold", "b")])
        await until(lambda: session.retired)
        balancer.process.send_signal(signal.SIGCONT)
        release.set()
        await asyncio.gather(*calls)
    assert sorted(begun) == [b"a", b"b", b"before"]


@pytest.mark.parametrize("chosen, expected", [({}, "a"), ({"connect_timeout": 0.2}, None)])
@pytest.mark.parametrize("call", ["enqueue", "submit", "get"])
async def test_default_timeout_outlasts_a_restart(fake, monkeypatch, call, chosen, expected):
    monkeypatch.setattr(_time, "_CONNECT_TIMEOUT", 0.5)
    back_at = time.monotonic() + (1 if expected else PATIENCE)

    def unless_draining(answer):
        def method(request, context):
            if time.monotonic() < back_at:
                refuse(context, "UNAVAILABLE", "DRAINING")
            return answer(request)

        return method

    def stream(frames):
        yield pb.SubmitStreamResponse(limits={"features": [RELEASE]})
        task = pb.SubmitStreamRequest.FromString(next(frames)).tasks[0]
        yield pb.SubmitStreamResponse(outcomes=[{"number": task.number}])

    address = fake(
        Enqueue=unless_draining(lambda _: pb.EnqueueResponse(results=[{}])),
        GetTask=unless_draining(lambda _: pb.GetTaskResponse()),
        SubmitStream=unless_draining(stream),
    )
    async with Client(address, **chosen) as client:
        (result,) = await asyncio.gather(getattr(client, call)("a"), return_exceptions=True)
    assert isinstance(result, Exception) == (not expected)


@pytest.mark.parametrize(
    "code, reason, at_first, later",
    [
        (Code.INVALID_ARGUMENT, "SLOTS", True, True),
        (Code.PERMISSION_DENIED, "FORBIDDEN", True, True),
        (Code.ABORTED, "SESSION_REPLACED", True, True),
        (Code.UNAUTHENTICATED, "UNKNOWN_TOKEN", True, False),
        (Code.UNIMPLEMENTED, "", True, False),
        (Code.ABORTED, "REGISTRATION_STALE", False, False),
        (Code.UNAUTHENTICATED, "", False, False),
        (Code.PERMISSION_DENIED, "", False, False),
        (Code.INVALID_ARGUMENT, "", False, False),
    ],
)
def test_what_is_final_for_a_worker(code, reason, at_first, later):
    refusals, error = _runner.Refusals(), NoVerdict(code, reason, "")
    assert refusals.is_final(error, accepted=False) == at_first
    refusals.is_final(NoVerdict(Code.UNAVAILABLE, "", ""), accepted=True)
    assert refusals.is_final(error, accepted=False) == later


def test_credentials_are_final_after_a_minute_of_refusals(monkeypatch):
    refusals, clock = _runner.Refusals(), [1.0]
    monkeypatch.setattr(_runner, "time", types.SimpleNamespace(monotonic=lambda: clock[0]))

    def is_final(reason):
        clock[0] += 40
        return refusals.is_final(NoVerdict(Code.UNAUTHENTICATED, reason, ""), accepted=False)

    refusals.is_final(NoVerdict(Code.UNAVAILABLE, "", ""), accepted=True)
    reasons = ["WRONG", "WRONG", *["TOKEN_EXPIRED"] * 3, "WRONG", "WRONG", "WRONG"]
    assert [*map(is_final, reasons)] == [False] * 7 + [True]
