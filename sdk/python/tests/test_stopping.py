"""What a worker starts and reports around a stop or a lost session, and its hooks."""

import asyncio
import contextlib
import subprocess
import threading

import pytest
from conftest import PATIENCE, until

from reparto import Backoff, Context, TaskFailed, Worker, WorkerError, testing
from reparto._transport import standing as _standing
from reparto._worker.pool import Pool
from reparto.v1 import worker_pb2 as pb


async def waits(ctx: Context, payload: bytes) -> str:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    return "half"


def polls(ctx: Context) -> str:
    with contextlib.suppress(asyncio.CancelledError):
        ctx.sleep(PATIENCE)
    return "half"


def looks(ctx: Context) -> str:
    stopped(ctx)
    return "half" if ctx.cancelled else "all"


def swallows_a_wait(ctx: Context) -> str:
    with contextlib.suppress(BaseException):
        ctx.step("long", lambda: stopped(ctx))
    return "half"


def looks_away(ctx: Context) -> None:
    stopped(ctx)


def stopped(ctx):
    """Block until the stop, as code does that never asks for it."""
    asyncio.run(until(lambda: ctx._reason))


@pytest.mark.parametrize("handler", [waits, polls, looks, swallows_a_wait])
async def test_result_after_a_stop_is_no_outcome(balancer, client, handler):
    worker = Worker(balancer.address, drain_timeout=0, cleanup_timeout=PATIENCE)
    worker.task("f")(handler)
    task = await client.enqueue("f", "x")
    async with worker:
        running = worker._runner._pool._running
        await until(lambda: running and not any(ctx._standing for ctx in running.values()))
    assert not (await client.get(task)).done


@pytest.mark.parametrize(
    ("way", "stop"),
    [("alone", "drain"), ("middleware", "drain"), ("after a step", "drain")]
    + [("alone", "timeout"), ("fake", "timeout")],
)
async def test_result_of_a_handler_that_missed_its_stop_counts(balancer, client, way, stop):
    worker, runs = Worker(balancer.address, drain_timeout=0, cleanup_timeout=PATIENCE), []

    @worker.task("f")
    def invoice(ctx: Context) -> str:
        if way == "after a step":
            ctx.step("first", int)
        runs.append(ctx.attempt)
        if stop == "drain":
            worker.stop()
        stopped(ctx)
        return "sent"

    async def passes(ctx, payload, call_next):
        return await call_next(ctx, payload)

    if way == "middleware":
        worker.middleware(passes)
    options = {
        "attempt_timeout": 1 if stop == "timeout" else None,
        "backoff": Backoff(initial="1h"),
    }
    if way == "fake":
        assert await testing.FakeClient(worker).run("f", **options) == b"sent"
    else:
        async with worker:
            assert await client.run("f", **options) == b"sent"
    assert runs == [1]


async def test_result_after_the_last_timeout_is_too_late_in_the_fake_too(client, worker):
    worker.task("f")(looks_away)
    async with worker:
        for each in client, testing.FakeClient(worker):
            with pytest.raises(TaskFailed, match="ATTEMPT_TIMEOUT"):
                await each.run("f", attempt_timeout=0.2, max_attempts=1)


async def test_program_that_is_ended_alone_fails_its_task(client, worker):
    worker.task("f")(lambda: subprocess.run("kill $$", shell=True, check=True))
    async with worker:
        with pytest.raises(TaskFailed, match="SIGTERM"):
            await client.submit("f")


@pytest.mark.parametrize("gap", [(10, 10), (0, 10)], ids=["frozen", "suspended"])
@pytest.mark.parametrize("plain", [False, True])
@pytest.mark.parametrize("survives", [False, True])
async def test_assignment_after_a_gap_starts_only_if_the_session_survives(
    monkeypatch, gap, plain, survives
):
    begun, answers, worker, clock = [], [], Worker(slots=1, prefetch=1), [0, 0]

    async def handler(payload):
        begun.append(payload)

    worker.task("f")((lambda payload: begun.append(payload)) if plain else handler)
    monkeypatch.setattr(_standing, "now", lambda: tuple(clock))
    pool, standing = Pool(worker._settings, worker._handlers), _standing.Standing((0, 0))
    pool.answers.attach(
        lambda f: answers.extend(pb.WorkRequest.FromString(f).task_results), pb.Ack()
    )
    clock[:] = gap
    standing.heard(gap)
    fields = {"function": "f", "payload": b"x", "time_remaining_ms": 3_600_000}
    pool.add([pb.AssignTask(token=n, **fields) for n in (1, 2)], standing=standing)
    await until(lambda: pool._running[1]._task)
    assert not begun
    if survives:
        clock[:] = gap[0] + 5, gap[1] + 5
        standing.heard(tuple(clock))
    else:
        pool.give_back_unstarted()
    await until(lambda: len(answers) == 2)
    await pool.close(0)
    assert len(begun) == 2 * survives
    expected = ("", False) if survives else ("CANCELLED", True)
    assert {(each.failure.reason, each.failure.retry) for each in answers} == {expected}


async def test_handler_cannot_close_the_clients_of_others(client, worker):
    @worker.task("async")
    async def closes(ctx: Context) -> bytes:
        async with ctx.client as lent:
            return await lent.submit("echo", "x")

    @worker.task("plain")
    def closes_too(ctx: Context) -> bytes:
        with ctx.sync_client as lent:
            return lent.submit("echo", "x")

    async with worker:
        assert [await client.submit(f) for f in ("async", "plain") * 2] == [b"x"] * 4


async def test_plain_middleware_runs_in_the_thread_of_the_handler(client, worker, caplog):
    worker.task("f")(lambda: threading.get_ident())
    worker.middleware(lambda ctx, payload, call: [threading.get_ident(), call(ctx, payload)])
    async with worker:
        outer, inner = await client.submit("f", returns=list[int])
    assert outer == inner != threading.get_ident()
    assert "not those of echo" in caplog.text


async def test_hooks_surround_each_run_of_a_worker(worker):
    calls = []

    async def opened():
        calls.append("process_start")

    worker.on_process_start(opened)
    worker.on_start(lambda: calls.append("start"))
    worker.on_stop(lambda: calls.append("stop"))
    worker.on_process_stop(lambda: calls.append("process_stop") or 1 / 0)
    async with worker:
        calls.append("work")
    assert calls == ["start", "process_start", "work", "process_stop", "stop"]
    worker.on_process_start(lambda: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        await worker.serve()
    assert calls[5:] == ["start", "process_start", "stop"]


@pytest.mark.parametrize("fails", [False, True])
async def test_ready_waits_for_the_start_hooks(worker, fails):
    loading, loaded = asyncio.Event(), asyncio.Event()

    @worker.on_start
    async def load():
        loading.set()
        await loaded.wait()
        assert not fails

    serving = asyncio.create_task(worker.serve())
    await loading.wait()
    asyncio.get_running_loop().call_soon(loaded.set)
    with pytest.raises(WorkerError, match="hook") if fails else contextlib.nullcontext():
        await worker.ready()
    assert worker.connected != fails
    worker.stop()
    await asyncio.gather(serving, return_exceptions=True)


@pytest.mark.parametrize("decorator", [lambda hook: hook, contextlib.contextmanager])
def test_hook_that_would_never_run_is_refused(decorator):
    def lifespan():
        yield

    with pytest.raises(TypeError, match="generator"):
        Worker().on_start(decorator(lifespan))


async def test_stop_logs_once_what_it_waits_for(balancer, client, caplog):
    worker, release = Worker(balancer.address), asyncio.Event()

    @worker.task("encode")
    async def encode() -> None:
        worker.stop()
        worker.stop()
        await release.wait()

    task = await client.enqueue("encode")
    async with worker:
        await until(lambda: "is stopping" in caplog.text)
        release.set()
    (line,) = [record for record in caplog.records if "is stopping" in record.message]
    assert line.levelname == "WARNING"
    assert "waits for unfinished tasks: 1 (encode); drain_timeout: 25 s" in line.message
    assert (await client.get(task)).done
