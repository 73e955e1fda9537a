import asyncio
import gc
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from typing import BinaryIO

import pytest
from conftest import PATIENCE, until

from reparto import (
    TLS,
    Backoff,
    Callback,
    Client,
    Code,
    NoVerdict,
    Retry,
    State,
    TaskFailed,
    testing,
)


async def test_concurrent_calls_get_their_own_results(client, worker):
    async with worker:
        for call, count in (client.submit, 2000), (client.run, 20):
            results = await asyncio.gather(*(call("echo", n, returns=int) for n in range(count)))
            assert results == list(range(count))


async def test_refusal_has_code_and_reason(client):
    with pytest.raises(NoVerdict) as raised:
        await client.submit("absent", fail_fast=True)
    assert (raised.value.code, raised.value.reason) == (Code.UNAVAILABLE, "NO_WORKER")
    with pytest.raises(NoVerdict, match="TASK_EXPIRED"):
        await client.submit("absent", timeout=0)
    with pytest.raises(NoVerdict, match="PAYLOAD_TOO_LARGE.*--max-payload"):
        await client.submit("absent", bytes(5 << 20))
    with pytest.raises(NoVerdict, match="--max-payload"):  # above the limit for messages too
        await client.enqueue("absent", bytes(17 << 20))
    with pytest.raises(NoVerdict, match="TASK_NOT_FOUND") as raised:
        await client.wait("unknown")
    assert raised.value.task_id == "unknown"


async def test_callback_gets_the_result(client, worker):
    async with worker:
        await client.run("echo", "x", id="a", on_finish=Callback("echo", {"room": "7"}))
        callback = await client.get((await client.get("a")).callback_id)
        assert await client.wait(callback.id) == b"x"
    assert (callback.metadata["room"], callback.metadata["finished-task-id"]) == ("7", "a")
    with pytest.raises(TypeError, match="on_finish"):
        await client.enqueue("echo", on_finish="echo")


async def test_enqueued_task_can_be_cancelled_and_retried(client, worker):
    tomorrow = datetime.now(timezone(timedelta(hours=2))).replace(microsecond=0) + timedelta(1)
    assert await client.enqueue("echo", "x", id="a", run_at=tomorrow, priority=2) == "a"
    info = await client.get("a")
    assert (info.state, info.run_at, info.priority) == (State.SCHEDULED, tomorrow, 2)
    with pytest.raises(TimeoutError):
        await client.wait("a", timeout="10ms")
    assert not info.done and (await client.cancel("a")).done
    with pytest.raises(NoVerdict, match="TASK_CANCELLED"):
        await client.wait("a")
    await client.retry("a")
    async with worker:
        assert await client.wait("a") == b"x"


async def test_only_a_finished_task_is_deleted(client):
    await client.enqueue("f", id="a", delay="1h")
    with pytest.raises(NoVerdict, match="TASK_NOT_FINISHED"):
        await client.delete("a")
    await client.cancel("a")
    await client.delete("a")
    with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
        await client.get("a")


async def test_failed_retention_reaches_the_balancer(client):
    await client.enqueue("f", failed_retention="7d")
    with pytest.raises(NoVerdict, match="FAILED_RETENTION"):
        await client.enqueue("f", failed_retention="999d")


async def test_key_reaches_the_balancer(client):
    assert (await client.get(await client.enqueue("f", key="k" * 128))).key == "k" * 128
    for options in {}, {"id": "a"}, {"returns": BinaryIO}:
        with pytest.raises(NoVerdict) as refusal:
            await client.submit("f", key="k" * 129, fail_fast=True, **options)
        assert refusal.value.reason == "KEY"
    with pytest.raises(TypeError, match="invalid key 0"):
        await client.submit("f", key=0)


async def test_wait_reports_a_superseded_task(tmp_path):
    (limits := tmp_path / "limits").write_text("functions: {f: {on-limit: keep-latest}}")
    with testing.balancer(f"--functions={limits}") as balancer:
        async with Client(balancer.address) as client:
            first, _ = [await client.enqueue("f", key="k") for _ in range(2)]
            with pytest.raises(NoVerdict) as error:
                await client.wait(first)
    assert error.value.reason == "SUPERSEDED"


async def test_task_fails_after_its_attempts(client, worker):
    @worker.task("busy")
    def busy():
        raise Retry("later", reason="BUSY")

    async with worker:
        with pytest.raises(TaskFailed, match="BUSY: later"):
            await client.run("busy", id="a", max_attempts=2, backoff=Backoff(initial="1ms"))
    assert [attempt.reason for attempt in (await client.get("a")).attempts] == ["BUSY", "BUSY"]


@pytest.mark.parametrize("flags", [["--max-payload=1000"]])
async def test_refused_task_does_not_affect_its_batch(client):
    calls = (client.enqueue("f", bytes(1001 if n == 7 else 1000)) for n in range(1200))
    results = await asyncio.gather(*calls, return_exceptions=True)
    assert [n for n, result in enumerate(results) if not isinstance(result, str)] == [7]


@pytest.mark.parametrize("method", ["submit", "enqueue", "get"])
async def test_call_without_a_balancer_fails(method, tmp_path):
    async with Client(f"unix:{tmp_path}/absent", connect_timeout=0.1) as client:
        with pytest.raises(NoVerdict, match="^NO_CONNECTION.*absent"):
            await getattr(client, method)("f")


async def test_close_ends_calls_and_threads(client, worker):
    before = set(threading.enumerate())
    worker.task("plain")(lambda: None)
    async with worker:
        task_id = await client.enqueue("absent")
        calls = asyncio.gather(
            client.submit("absent"), client.wait(task_id), return_exceptions=True
        )
        await client.submit("plain")
    await client.close()
    assert [error.reason for error in await calls] == ["CLIENT_CLOSED"] * 2
    with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
        await client.submit("echo")
    await until(lambda: set(threading.enumerate()) <= before)


@pytest.mark.parametrize("kind", ["blocking", "this loop", "ended loop", "closed late"])
async def test_client_that_is_not_closed_on_its_loop_leaves_no_threads(balancer, worker, kind):
    async with worker:
        await worker.ready()
        before = set(threading.enumerate())
        make = Client.sync if kind == "blocking" else Client
        client = make(balancer.address, connect_timeout=PATIENCE)
        with ThreadPoolExecutor() as threads:
            if kind == "blocking":
                await asyncio.wrap_future(threads.submit(client.submit, "echo"))
            elif kind == "this loop":
                await client.submit("echo")
            else:
                await asyncio.wrap_future(threads.submit(asyncio.run, client.submit("echo")))
        if kind == "closed late":
            await client.close()
        else:
            del client
    await until(lambda: gc.collect() >= 0 and set(threading.enumerate()) <= before)


async def test_empty_result_is_none(client, worker):
    async with worker:
        assert await client.submit("echo", returns=None) is None
        assert await client.submit("echo", returns=bytes | None) is None
        assert await client.submit("echo", b"x", returns=bytes | None) == b"x"


@pytest.mark.parametrize("flags", [["--http=127.0.0.1:0"]])
async def test_wrong_port_is_named(balancer):
    async with Client(balancer.addresses["http"], connect_timeout=PATIENCE) as client:
        with pytest.raises(NoVerdict, match="not its HTTP port"):
            await client.submit("f")


async def test_wait_without_a_balancer_warns(tmp_path, caplog):
    async with Client(f"unix:{tmp_path}/absent", connect_timeout=0.01) as client:
        waiting = asyncio.create_task(client.wait("a"))
        await until(lambda: "WARNING" in caplog.text and "trying again" in caplog.text)
        waiting.cancel()


async def test_each_event_loop_needs_its_own_client(balancer, client, worker):
    async def elsewhere():
        with pytest.raises(RuntimeError, match="another event loop"):
            await client.submit("echo")
        with pytest.raises(RuntimeError, match="running already"):
            await worker.serve()
        async with Client(balancer.address, connect_timeout=PATIENCE) as own:
            return await own.submit("echo", "there")

    async with worker:
        assert await client.submit("echo", "here") == b"here"
        assert await asyncio.to_thread(asyncio.run, elsewhere()) == b"there"


def test_threads_share_a_sync_client(balancer, worker):
    client = Client.sync(balancer.address, connect_timeout=PATIENCE)
    with ThreadPoolExecutor(8) as threads, client:
        working = threads.submit(worker.run)
        pending = threads.submit(client.submit, "absent")
        try:
            results = threads.map(lambda n: client.submit("echo", n, returns=int), range(50))
            assert list(results) == list(range(50))
            assert client.run("echo", "x", returns=str) == "x"
            task_id = client.enqueue("echo", "y", delay="1h")
            assert client.cancel(task_id).state is client.get(task_id).state is State.CANCELLED
            assert client.wait(client.retry(task_id).id) == b"y"
            client.delete(task_id)
            with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
                client.get(task_id)
        finally:
            worker.stop()
        working.result()
    assert pending.exception().reason == "CLIENT_CLOSED"


@pytest.mark.parametrize(
    "mistake, message",
    [
        (lambda: Client("http://host:1/path"), "give host and port"),
        (lambda: Client("host:1", token="secret"), "unencrypted"),
        (lambda: Client(token="two\nlines"), "invalid token"),
        (lambda: Client(token_file="absent"), "No such file"),
        (lambda: Client(tls=TLS(ca_file=__file__)), "give a PEM file"),
        (lambda: TLS(cert_file="a.pem"), "key_file"),
        (lambda: Client().submit("f", delay=1), "unexpected keyword argument 'delay'"),
        (lambda: Client().submit(print), "give its name"),
        (lambda: Client().submit("f", object()), "can't encode object"),
        (lambda: Client().submit("f", metadata={"a": 1}), "must be strings"),
        (lambda: Client().run("f", returns=complex), "can't decode"),
        (lambda: Client().submit("f", returns=str | int), "can't tell text from JSON"),
        (lambda: Client().enqueue("f", run_at=datetime.now()), "time zone"),
    ],
)
async def test_mistake_gets_a_clear_error(mistake, message):
    with pytest.raises((TypeError, ValueError, OSError), match=message):
        await mistake()
