import asyncio
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import BinaryIO

import grpc
import pytest
from conftest import PATIENCE, output, until

from reparto import Client, Context, NoVerdict, TaskFateUnknown, Worker, WorkerError, testing
from reparto._transport.release import RELEASE
from reparto.v1 import task_pb2


def holding_worker(address):
    """Return a worker whose handler waits for an event, the IDs that it began, and the event."""
    worker, begun, release = Worker(address), [], asyncio.Event()

    @worker.task("hold")
    async def hold(ctx: Context) -> str:
        begun.append(ctx.task_id)
        await release.wait()
        return ctx.task_id

    return worker, begun, release


async def test_stop_without_a_balancer_counts_the_undelivered_results(proxy):
    worker, begun, release = Worker(proxy.address, drain_timeout=0.1), [], asyncio.Event()

    @worker.task("hold")
    async def hold(ctx: Context) -> None:
        begun.append(ctx.task_id)
        await (release if ctx.task_id == "finishes" else asyncio.Event()).wait()

    lost = "the results of 1 finished tasks were not delivered, so these may run again: no conn"
    with testing.balancer() as balancer, pytest.raises(WorkerError, match=lost):
        proxy.target = balancer.address
        async with worker, Client(balancer.address, connect_timeout=PATIENCE) as client:
            for id in "finishes", "hangs":
                await client.enqueue("hold", id=id)
            await until(lambda: len(begun) == 2)
            proxy.target = None
            balancer.process.kill()
            await until(lambda: not worker.connected)
            release.set()


async def test_killed_balancer_loses_no_stored_task(proxy, tmp_path):
    flags = f"--store=file:{tmp_path}", "--claim-window=1m"
    worker, begun, release = holding_worker(proxy.address)
    async with worker, Client(proxy.address, connect_timeout=PATIENCE) as client:
        with testing.balancer(*flags) as first:
            proxy.target = first.address
            stored = asyncio.create_task(client.run("hold", id="stored"))
            repeated = asyncio.create_task(client.submit("hold", id="repeated", idempotent=True))
            lost = asyncio.create_task(client.submit("hold", id="lost"))
            await until(lambda: len(begun) == 3)
            await client.enqueue("other")  # so the assignment before it is on the disk too
            proxy.target = None
            first.process.kill()
        with pytest.raises(TaskFateUnknown):
            await lost
        release.set()
        with testing.balancer(*flags) as second:
            proxy.target = second.address
            assert (await stored, await repeated) == (b"stored", b"repeated")
            worker.stop()
            await until(lambda: not worker.connected)
    assert begun.count("stored") == begun.count("lost") == 1


@pytest.mark.parametrize("flags", [["--reconnect-window=1m"]])
async def test_cut_stream_runs_no_task_twice(proxy, balancer, client):
    proxy.target = balancer.address
    worker, begun, release = holding_worker(proxy.address)
    async with worker:
        call = asyncio.create_task(client.submit("hold", id="a"))
        await until(lambda: begun)
        proxy.cut()
        release.set()
        assert await call == b"a"
    assert begun == ["a"]


async def test_timeout_holds_if_the_balancer_is_frozen(balancer, client):
    kinds = bytes, BinaryIO
    for kind in kinds:  # each has its own connection
        with pytest.raises(NoVerdict, match="NO_WORKER"):
            await client.submit("absent", returns=kind, fail_fast=True)
    balancer.process.send_signal(signal.SIGSTOP)
    os.waitpid(balancer.process.pid, os.WUNTRACED)
    calls = (client.submit("absent", returns=kind, timeout="1ms") for kind in kinds)
    for error in await asyncio.gather(*calls, return_exceptions=True):
        # After a second without an answer, the client holds a task back.
        assert error.reason == "TASK_EXPIRED" or not isinstance(error, TaskFateUnknown)
        assert error.reason in ("TASK_EXPIRED", "NO_CONNECTION")


async def test_timeout_holds_for_a_file_without_a_balancer(tmp_path):
    async with Client(f"unix:{tmp_path}/absent", connect_timeout="1h") as client:
        with pytest.raises(NoVerdict, match="NO_CONNECTION|TASK_EXPIRED"):
            await client.submit("f", returns=BinaryIO, timeout="10ms")


async def test_goaway_moves_new_tasks_and_keeps_the_old():
    moved = threading.Event()
    streams = []

    def serve(frames, context):
        """Hold the task of the first stream until there is a second stream."""
        streams.append(context)
        if len(streams) > 1:
            moved.set()
        yield task_pb2.SubmitStreamResponse(limits={"features": [RELEASE]}).SerializeToString()
        for frame in map(task_pb2.SubmitStreamRequest.FromString, frames):
            moved.wait(PATIENCE)
            outcomes = [{"number": task.number, "result": b"ok"} for task in frame.tasks]
            yield task_pb2.SubmitStreamResponse(outcomes=outcomes).SerializeToString()

    methods = {"SubmitStream": grpc.stream_stream_rpc_method_handler(serve)}
    service = grpc.method_handlers_generic_handler("reparto.v1.TaskService", methods)
    options = [("grpc.max_connection_age_ms", 500)]
    server = grpc.server(ThreadPoolExecutor(8), [service], options=options)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        async with Client(f"127.0.0.1:{port}", connect_timeout=PATIENCE) as client:
            calls = []
            await until(
                lambda: calls.append(asyncio.create_task(client.submit("f"))) or moved.is_set()
            )
            assert set(await asyncio.gather(*calls)) == {b"ok"}
    finally:
        server.stop(0).wait()


STUCK = """
import sys, time, reparto
worker = reparto.Worker(sys.argv[1], drain_timeout=0)

@worker.task("stuck")
{}def stuck():
    print("begun")
    time.sleep(3600)

try:
    worker.run()
except reparto.WorkerError as error:
    print(error)
"""


async def test_stuck_thread_does_not_keep_the_process(balancer, client, python):
    await client.enqueue("stuck")
    process = python("-c", STUCK.format(""), balancer.address)
    assert process.stdout.readline() == "begun\n"
    process.terminate()
    assert "1 handlers still run" in output(process)


async def test_second_signal_ends_a_blocked_loop(balancer, client, python):
    await client.enqueue("stuck")
    process = python("-c", STUCK.format("async "), balancer.address)
    assert process.stdout.readline() == "begun\n"
    await until(lambda: process.terminate() or process.poll() is not None)
    assert process.returncode == 128 + signal.SIGTERM


TWICE = """
import asyncio, signal, sys, reparto
worker = reparto.Worker(sys.argv[1])

@worker.task("interrupt")
async def interrupt() -> str:
    signal.raise_signal(signal.SIGINT)
    signal.raise_signal(signal.SIGTERM)
    await asyncio.sleep(0)
    return "finished"

worker.run()
"""


async def test_one_interrupt_that_arrives_twice_drains(balancer, client, python):
    task_id = await client.enqueue("interrupt")
    output(python("-c", TWICE, balancer.address))
    assert await client.wait(task_id) == b"finished"


GEVENT = """
from gevent import monkey
monkey.patch_all(thread={thread})
import asyncio, gevent, sys, reparto

worker = reparto.Worker(sys.argv[1])
worker.task("echo")(lambda payload: gevent.sleep(0) or payload)
try:
    with reparto.Client.sync(sys.argv[1]) as one, reparto.Client.sync(sys.argv[1]) as other:
        task_id = one.enqueue("echo", "a")
        working = gevent.spawn(worker.run)
        calls = [gevent.spawn(one.wait, task_id), gevent.spawn(other.submit, "echo", "b")]
        print([call.get() for call in calls], asyncio._get_running_loop())
    worker.stop()
    working.get()
except RuntimeError as error:
    print(error)
"""


@pytest.mark.parametrize(
    "thread, expected", [(True, "[b'a', b'b'] None"), (False, "without thread=False")]
)
def test_gevent_works_or_is_refused(balancer, python, thread, expected):
    pytest.importorskip("gevent")
    assert expected in output(python("-c", GEVENT.format(thread=thread), balancer.address))


LATE_GEVENT = """
import sys, reparto

client = reparto.Client.sync(sys.argv[1])
if {used}:
    client.enqueue("f")
from gevent import monkey, spawn
monkey.patch_all()
print(len({{call.get() for call in [spawn(client.enqueue, "f") for _ in range(10)]}}))
client.close()
"""


@pytest.mark.parametrize("used", [False, True])
def test_gevent_may_patch_after_the_client_was_made(balancer, python, used):
    pytest.importorskip("gevent")
    assert output(python("-c", LATE_GEVENT.format(used=used), balancer.address)) == "10\n"


FORK = """
import contextlib, os, sys, reparto
from unittest import mock
client = reparto.Client.sync(sys.argv[1])

def in_child(action):
    if not os.fork():
        try:
            print(action())
        except RuntimeError as error:
            print(error)
        client.close()
        os._exit(0)
    os.wait()

in_child(lambda: client.enqueue("f", id="before"))

with contextlib.suppress(TypeError):  # it starts the client's thread, but opens no channel
    client.enqueue("f", key=7)
in_child(lambda: client.enqueue("f"))

# The parent gets no real channel: with one, grpcio 1.51 sometimes hangs inside fork itself.
with mock.patch("grpc.insecure_channel", side_effect=OSError), contextlib.suppress(OSError):
    client.get("before")
in_child(lambda: client.enqueue("f"))
in_child(reparto.Worker().run)
print(client.enqueue("f", id="parent"))
client.close()
"""


def test_fork_after_connecting_gets_a_clear_error(balancer, python):
    before, *after, parent = output(python("-c", FORK, balancer.address)).splitlines()
    assert (before, parent) == ("before", "parent")
    assert ["was forked" in line for line in after] == [True] * 3


@pytest.mark.parametrize("call", ["enqueue", "submit"])
async def test_404_of_a_proxy_is_final_only_for_a_call_that_has_never_worked(fake, proxy, call):
    routes = iter([False, True, False, False, True])

    def route(context):
        if not next(routes):  # as grpcio reports an HTTP status
            context.abort(grpc.StatusCode.UNIMPLEMENTED, "Received http2 header with status: 404")

    def enqueue(request, context):
        route(context)
        return task_pb2.EnqueueResponse(results=[{}])

    def stream(frames, context):
        route(context)
        yield task_pb2.SubmitStreamResponse(limits={"max_in_flight": 10, "features": [RELEASE]})
        for frame in map(task_pb2.SubmitStreamRequest.FromString, frames):
            yield task_pb2.SubmitStreamResponse(
                outcomes=[{"number": t.number} for t in frame.tasks]
            )

    proxy.target = fake(Enqueue=enqueue, SubmitStream=stream)
    async with Client(proxy.address) as client:
        send = getattr(client, call)
        with pytest.raises(NoVerdict, match="UNIMPLEMENTED.*404: give the balancer's gRPC port"):
            await send("f")
        await send("f")
        proxy.cut()
        await send("f", **({"idempotent": True} if call == "submit" else {}))
    assert not list(routes)
