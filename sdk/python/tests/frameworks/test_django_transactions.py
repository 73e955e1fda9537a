"""A task saves no progress inside a transaction that it has opened."""

import pytest

from reparto import TaskFailed

from .conftest import WORKER

TASKS = """
import asyncio
import threading

from asgiref.sync import async_to_sync, sync_to_async
from django.db import transaction
from reparto import Context, current_context
from reparto.django import task

@task
def around(call, using="default"):
    ctx = current_context()
    with transaction.atomic(using):
        if call == "step":
            ctx.step("book", lambda: 1)
        elif call == "checkpoint":
            ctx.checkpoint("cursor", 1)
        else:
            ctx.begin_again({"args": ["step"]})

@task
def manual():
    transaction.set_autocommit(False)
    try:
        current_context().step("book", lambda: 1)
    finally:
        transaction.set_autocommit(True)

@task
async def around_async():
    ctx = current_context()

    async def book():
        await ctx.step("book", lambda: 1)

    await sync_to_async(transaction.atomic(lambda: async_to_sync(book)()))()

@task
def inside():
    ctx = current_context()
    with transaction.atomic():
        ctx.sleep_durably("pause", 0.01)
    return ctx.step("book", transaction.atomic(lambda: 1))

@task
async def beside():
    ctx, is_open, may_commit = current_context(), threading.Event(), threading.Event()

    @transaction.atomic
    def book():
        is_open.set()
        may_commit.wait()
        return 1

    async def other():
        await asyncio.to_thread(is_open.wait)
        step = ctx.step("other", lambda: 2)
        may_commit.set()
        return await step

    return sum(await asyncio.gather(ctx.step("book", sync_to_async(book)), other()))

def configure(worker):
    @worker.job("job", max_attempts=1)
    async def job(ctx: Context, way: str) -> int:
        async def book():
            return await ctx.step("book", lambda: 1)

        if way == "inside":
            return await ctx.step("book", sync_to_async(transaction.atomic(lambda: 1)))
        if way == "without":
            return await sync_to_async(lambda: async_to_sync(book)())()
        call = async_to_sync(book) if way == "around" else lambda: ctx.sync.step("book", lambda: 1)
        return await sync_to_async(transaction.atomic(lambda: call()))()

    is_open, may_commit = threading.Event(), threading.Event()

    @worker.job("holder")
    async def holder() -> None:
        await sync_to_async(transaction.atomic(lambda: (is_open.set(), may_commit.wait())))()

    @worker.job("neighbour")
    async def neighbour(ctx: Context) -> None:
        await asyncio.to_thread(is_open.wait)
        await ctx.step("book", lambda: 1)
        may_commit.set()
"""

JOBS_IN_A_TEST = """
from django.db import transaction
from django.tasks import default_task_backend as backend
with transaction.atomic():
    ids = [backend.client.enqueue("job", way) for way in ("inside", "without", "around", "direct")]
    backend.drain()
    print(*(backend.client.get(id).state.name for id in ids))
"""

IN_A_TEST = """
from django.db import transaction
from shop.tasks.jobs import around, around_async, inside
with transaction.atomic():
    results = [inside.enqueue(), around.enqueue("step"), around_async.enqueue()]
    inside.get_backend().drain(delayed=True)
    for result in results:
        result.refresh()
    print(*(result.status == "FAILED" for result in results))
"""


@pytest.fixture(autouse=True)
def jobs(shop):
    shop.append("shop/tasks/jobs.py", TASKS)
    shop.append("settings.py", "DATABASES['other'] = dict(DATABASES['default'])")


def test_only_a_save_inside_an_open_transaction_is_refused(shop, sync):
    def run(name, *args):
        return sync.wait(sync.enqueue(f"shop.tasks.jobs.{name}", {"args": args}))

    shop.start(*WORKER)
    assert (run("inside"), run("beside")) == (b"1", b"3")
    arounds = [("around", call) for call in ("step", "checkpoint", "begin_again")]
    for call in *arounds, ("around", "step", "other"), ("manual",), ("around_async",):
        with pytest.raises(TaskFailed, match="open the transaction inside a step") as failed:
            run(*call)
        assert failed.value.reason == "INVALID_STEP"


def test_transaction_of_a_test_does_not_count(shop):
    shop.append("settings.py", "TASKS['default']['BACKEND'] = 'reparto.django.testing.Backend'")
    assert "False True True" in shop.shell(IN_A_TEST).splitlines()


def test_async_job_saves_nothing_inside_a_transaction(shop, sync):
    shop.append("settings.py", "OPTIONS['configure_worker'] = 'shop.tasks.jobs.configure'")
    shop.start(*WORKER)
    assert (sync.run("job", "inside"), sync.run("job", "without")) == (b"1", b"1")
    for way in "around", "direct":
        with pytest.raises(TaskFailed, match="open the transaction inside a step"):
            sync.run("job", way)
    # The step of one job neither fails nor waits for the transaction of another.
    sync.wait_many([sync.enqueue("holder"), sync.enqueue("neighbour")])


def test_transaction_of_a_test_does_not_count_for_an_async_job(shop):
    shop.append("settings.py", "OPTIONS['configure_worker'] = 'shop.tasks.jobs.configure'")
    shop.append("settings.py", "TASKS['default']['BACKEND'] = 'reparto.django.testing.Backend'")
    assert "SUCCEEDED SUCCEEDED FAILED FAILED" in shop.shell(JOBS_IN_A_TEST).splitlines()
