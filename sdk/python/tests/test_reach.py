"""The client's calls where they need a real balancer or a scripted one."""

import asyncio
import functools
import subprocess
import threading
from datetime import datetime, timedelta, timezone

import pytest
from conftest import PATIENCE, refuse, until

from reparto import Client, Function, NoVerdict, Step, Worker, testing
from reparto._client import queries as _queries
from reparto.v1 import task_pb2 as pb


def threads_named(name):
    return [thread for thread in threading.enumerate() if thread.name == name]


async def test_output_and_watch_continue_after_a_cut(balancer, proxy, worker):
    proxy.target, turns = balancer.address, asyncio.Semaphore(1)

    @worker.task("speak")
    async def speak(ctx):
        for number in range(3):
            await turns.acquire()
            await ctx.emit(number)

    async with worker, Client(proxy.address, connect_timeout=PATIENCE) as client:
        id, numbers = await client.enqueue("speak"), []
        changes = client.watch(id)
        assert not (await anext(changes)).task.done
        async for item in client.output(id):
            numbers.append(item.value(int))
            proxy.cut()
            turns.release()
        assert numbers == [0, 1, 2]
        assert [change.task.done async for change in changes][-1]


async def test_gaps_reach_the_next_item_or_a_marker(fake):
    positions = []

    def read(request, context):
        positions.append(pb.ReadOutputRequest.FromString(request).after)
        if len(positions) == 1:
            yield pb.ReadOutputResponse(position="2:0", restarted=True, skipped=1)
            refuse(context, "ABORTED", "SEND_BLOCKED")
        items = [{"attempt": 2, "number": number, "data": b"x"} for number in (3, 4)]
        yield pb.ReadOutputResponse(position="2:4", items=items, skipped=2)
        yield pb.ReadOutputResponse(position="2:9", skipped=5, task={"task_id": "a"})

    async with Client(fake(ReadOutput=read)) as client:
        items = [(i.kind, i.restarted, i.skipped) async for i in client.output("a")]
    assert items == [("data", True, 3), ("data", False, 0), ("marker", False, 5)]
    assert positions == ["", "2:0"]


async def test_stream_ends_with_its_reader_or_its_client(balancer):
    with Client.sync(balancer.address, connect_timeout=PATIENCE) as blocking:
        id = blocking.enqueue("absent")
        for _ in blocking.watch(id):
            assert threads_named("reparto-stream")
            break
        await until(lambda: not threads_named("reparto-stream"))
        reading = asyncio.create_task(asyncio.to_thread(list, blocking.output(id)))
        await until(lambda: threads_named("reparto-stream"))
    with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
        await reading


async def test_output_without_follow_gives_up(tmp_path):
    async with Client(f"unix:{tmp_path}/absent", connect_timeout=0.01) as client:
        with pytest.raises(NoVerdict, match="NO_CONNECTION"):
            await anext(client.output("a", follow=False))


async def test_run_is_one_call_and_falls_back_to_enqueue(fake):
    done = {"done": True, "task": {"result": b"x"}}
    in_two = {
        "Enqueue": lambda *_: pb.EnqueueResponse(results=[{}]),
        "WaitTask": lambda *_: pb.WaitTaskResponse(**done),
    }
    draining = {"RunTask": lambda _, context: refuse(context, "UNAVAILABLE", "DRAINING"), **in_two}
    for methods in {"RunTask": lambda *_: pb.RunTaskResponse(**done)}, draining:
        async with Client(fake(**methods)) as client:
            assert await client.run("f") == b"x"


async def test_run_outlasts_the_connect_timeout_once_its_task_may_be_stored(
    balancer, proxy, client, worker, caplog
):
    proxy.target = balancer.address
    async with Client(proxy.address, connect_timeout=1) as hasty:
        running = asyncio.create_task(hasty.run("echo", "x"))
        await anext(client.watch(after=1))
        proxy.target = None
        proxy.cut()
        await until(lambda: "trying again" in caplog.text or running.done())
        proxy.target = balancer.address
        async with worker:
            assert await running == b"x"


async def test_calls_continue_over_pages_and_batches(client, fake, monkeypatch):
    ids = await client.enqueue_many(Step("absent", n) for n in range(1001))
    monkeypatch.setattr(_queries, "_PAGE", 400)
    assert [task.id async for task in client.list()] == sorted(ids, reverse=True)

    def retry(request, context):
        first = not pb.RetryTasksRequest.FromString(request).page_token
        return pb.RetryTasksResponse(matched=3, changed=2, ordered=1, next_page_token="x" * first)

    async with Client(fake(RetryTasks=retry)) as scripted:
        result = await scripted.retry_tasks(function="f")
    assert (result.matched, result.changed, result.ordered) == (6, 4, 2)


async def test_schedule_times(client):
    schedules, hour = client.schedules, timedelta(hours=1)
    start = datetime(2100, 1, 1, 10, 17, 4, 500, tzinfo=timezone.utc)
    first = start.replace(second=5, microsecond=0)
    timing = {"every": hour, "start": start, "from_start": True}
    assert await schedules.preview(count=2, **timing) == (first, first + hour)
    info = await schedules.put("a", "f", end=start + hour, catch_up="none", jitter="1m", **timing)
    assert (info.next_times, info.catch_up, info.jitter) == ((first,), "none", hour / 60)
    with pytest.raises(ValueError, match="from_start needs"):
        await schedules.put("a", "f", every=hour, from_start=True)
    await schedules.put("b", "f", cron=["0 9 * * *"], time_zone="Asia/Tokyo", paused=True)
    past = datetime(2020, 1, 1, tzinfo=timezone.utc)
    assert await schedules.backfill("b", past, past + 48 * hour, overlap="allow") == 3


def test_client_moves_on_from_a_closed_loop(balancer):
    client = Client(balancer.address, connect_timeout=PATIENCE)

    async def use():
        with pytest.raises(NoVerdict, match="NO_WORKER"):
            await client.submit("absent", fail_fast=True)
        return await client.enqueue("absent"), client._connection

    used = [asyncio.run(use()) for _ in range(3)]
    assert [connection.unary.channels.closed for _, connection in used] == [True, True, False]
    assert asyncio.run(client.get(used[0][0])).function == "absent"
    asyncio.run(client.close())


async def test_variables_apply_without_an_address(tmp_path, monkeypatch):
    cert, key = str(tmp_path / "cert"), str(tmp_path / "key")
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    files = "-addext", "subjectAltName=DNS:balancers.test", "-out", cert, "-keyout", key
    await asyncio.to_thread(subprocess.run, [*command.split(), *files], check=True)
    with testing.balancer("--tls-cert", cert, "--tls-key", key) as secure:
        variables = {
            "BALANCER": secure.address,
            "TLS_CA": cert,
            "TLS_SERVER_NAME": "balancers.test",
        }
        for name, value in variables.items():
            monkeypatch.setenv(f"REPARTO_{name}", value)
        worker = Worker()
        worker.task("child")(lambda ctx: ctx.sync_client.enqueue("absent", id="a"))
        async with worker, Client(connect_timeout=PATIENCE) as client:
            assert await client.run("child") == b"a"


def test_arguments_come_before_variables(monkeypatch, tmp_path):
    def sent(*address, **options):
        endpoint = Client(*address, **options)._endpoint
        return endpoint.address, bool(endpoint.tls), dict(endpoint.headers()).get("authorization")

    assert sent() == ("localhost:9090", False, None)
    monkeypatch.setenv("REPARTO_BALANCER", "far.test:1")
    monkeypatch.setenv("REPARTO_TOKEN", "variable")
    with pytest.raises(ValueError, match="unencrypted"):
        sent()
    monkeypatch.setenv("REPARTO_INSECURE", "Yes")
    assert sent(token="own") == ("far.test:1", False, "Bearer own")
    monkeypatch.setenv("REPARTO_TLS", "1")
    assert sent() == ("far.test:1", True, "Bearer variable")
    assert sent("localhost:9090") == ("localhost:9090", False, None)
    (tmp_path / "token").write_text("file")
    monkeypatch.setenv("REPARTO_TOKEN_FILE", str(tmp_path / "token"))
    assert sent()[2] == "Bearer file"
    monkeypatch.setenv("REPARTO_TLS", "perhaps")
    with pytest.raises(ValueError, match="invalid REPARTO_TLS"):
        sent()


async def test_handler_stands_for_its_only_function():
    worker, fake = Worker(), testing.FakeClient()
    handler = worker.task("a")(lambda: None)
    await fake.enqueue(functools.wraps(handler)(lambda: None))
    assert fake.tasks[0].function == "a"
    worker.task("b")(handler)
    for function, text in (handler, "serves"), (len, "@worker.task"), (Function("f"), "no types"):
        with pytest.raises(TypeError, match=text):
            await fake.enqueue(function)
