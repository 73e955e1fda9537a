"""Handlers of one frame may share an asyncio task. None of them may affect another."""

import asyncio
import contextvars
import threading
import weakref

import pytest
from conftest import PATIENCE, until

from reparto import Worker
from reparto._worker import pool as _pool
from reparto._worker.handler import Handler
from reparto._worker.pool import Pool
from reparto.v1 import worker_pb2 as pb

inherited = contextvars.ContextVar("inherited")
unset = contextvars.ContextVar("unset")


async def run_frame(*handlers, cancel=(), **options):
    """Assign a task to each handler in one frame, and return the results or failure reasons."""
    pool = Pool(Worker(**options)._settings, {str(n): Handler(h) for n, h in enumerate(handlers)})
    frames = []
    pool.answers.attach(frames.append, pb.Ack())
    common = {"payload": b"x", "time_remaining_ms": 3_600_000}
    pool.add([pb.AssignTask(token=int(name), function=name, **common) for name in pool.handlers])
    for token in cancel:
        pool.cancel(token, "CLIENT_GONE")
    await until(lambda: not pool.unfinished)
    await pool.close(0)
    answers = sorted(
        pb.WorkRequest.FromString(b"".join(frames)).task_results, key=lambda a: a.token
    )
    return [answer.failure.reason or answer.result.decode() for answer in answers]


async def task_name():
    return asyncio.current_task().get_name()


async def test_handlers_share_a_task_and_only_one_is_cancelled():
    first, second, third = await run_frame(task_name, task_name, task_name, cancel=[1])
    assert first == third != second == "CANCELLED"


@pytest.mark.parametrize(
    "change",
    [
        lambda: unset.set(1),
        lambda: inherited.set([]),  # equal to the old value
        lambda: asyncio.current_task(),
        lambda: asyncio.current_task().cancel(),
        lambda: asyncio.current_task().add_done_callback(id),
        lambda: weakref.WeakKeyDictionary({asyncio.current_task(): 1}),
    ],
)
async def test_changed_task_is_not_reused(change):
    inherited.set(kept := [])

    async def first():
        kept.append(change())
        return await task_name()

    async def second():
        await asyncio.sleep(0)
        assert inherited.get() is kept and unset.get(None) is None
        return await task_name()

    names = await run_frame(first, second)
    assert names[0] != names[1] and all(name.startswith("Task-") for name in names)


async def test_suspended_handler_does_not_delay_the_next():
    event = asyncio.Event()

    async def release():
        event.set()

    assert await run_frame(event.wait, event.wait, release) == ["true", "true", ""]


async def test_loop_runs_between_prefetched_tasks():
    turns = []

    async def count():
        asyncio.get_running_loop().call_soon(turns.append, 1)
        return len(turns)

    assert await run_frame(count, count, count, slots=1, prefetch=2) == ["0", "1", "2"]


async def test_payload_above_the_limit_is_refused_if_the_balancer_ignores_it():
    pool = Pool(Worker(max_payload=1)._settings, {"f": Handler(task_name)})
    frames = []
    pool.answers.attach(frames.append, pb.Ack())
    pool.add([pb.AssignTask(function="f", payload=b"xx", time_remaining_ms=3_600_000)])
    await until(lambda: frames)
    failure = pb.WorkRequest.FromString(frames[0]).task_results[0].failure
    assert failure.reason == "PAYLOAD_TOO_LARGE_FOR_WORKER"
    assert "the worker accepts 1" in failure.message


async def test_handler_that_outlives_its_attempt_is_logged_once(monkeypatch, caplog):
    monkeypatch.setattr(_pool, "_OUTLIVING", 0)
    caplog.set_level("INFO", "reparto")
    begun, release = threading.Event(), threading.Event()
    pool = Pool(Worker(slots=8)._settings, {"f": Handler(lambda: begun.set() or release.wait())})
    pool.add([pb.AssignTask(task_id="t", function="f", time_remaining_ms=3_600_000)])
    await until(begun.is_set)
    pool.log_outliving()
    pool.cancel(0, "ATTEMPT_TIMEOUT")
    for _ in range(2):
        pool.log_outliving()
    release.set()
    await pool.close(PATIENCE)
    for _ in range(2):
        pool.log_outliving()
    warning, info = caplog.messages
    assert "task t (f) still runs" in warning and "1 of 8 slots" in warning
    assert "task t (f) returned" in info


async def test_blocked_plain_handler_delays_no_call_or_answer_and_has_no_asyncio_task():
    release, frames, before = threading.Event(), [], asyncio.all_tasks()
    handler = Handler(lambda ctx: ctx.attempt == 1 and release.wait(2 * PATIENCE), threads=2)
    pool = Pool(Worker()._settings, {"f": handler})
    pool.answers.attach(frames.append, pb.Ack())
    pool.add([pb.AssignTask(token=n, attempt=n, function="f") for n in range(20)])
    await until(lambda: len(frames) == 19)
    assert asyncio.all_tasks() == before
    release.set()
    await until(lambda: len(frames) == 20)
    await pool.close(0)
