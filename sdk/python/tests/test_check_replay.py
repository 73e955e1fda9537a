"""The fake's check of a user's handler, and its limits for steps."""

import asyncio
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import pytest

from reparto import ChildFailed, Context, Fail, Retry, State, Worker, testing
from reparto._fake import transport


@pytest.fixture
def ticks():
    """A value that changes outside steps."""
    return itertools.count().__next__


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    monkeypatch.setattr("reparto._fake.replay._PATIENCE_ASTRAY", 0.01)


def worker_with(handler):
    worker = Worker("unused:1")
    worker.task("main")(handler)
    worker.task("echo")(lambda payload: payload)
    return worker


async def check(handler):
    async with testing.FakeClient(worker_with(handler), check_replay=True) as fake:
        return await fake.run("main", returns=Any)


async def test_correct_handler_passes_and_its_steps_run_no_more_often():
    ran = []

    async def main(ctx: Context) -> list[object]:
        async def effect(name, fails=False):
            ran.append(name)
            await asyncio.sleep(0)
            if fails and ran.count(name) == 1:
                raise Retry()
            return len(name)

        async def outer():
            return await ctx.step("inner", lambda: effect("inner"))

        both = await asyncio.gather(ctx.step("a", lambda: effect("a")), ctx.step("outer", outer))
        try:
            await ctx.step("charge", lambda: effect("charge", fails=True))
        except Retry:
            await ctx.step("release", lambda: effect("release", fails=True))
        await ctx.sleep_durably("nap", "1d")
        return await ctx.wait_all(await ctx.start_all("all", "echo", both, returns=int))

    assert await check(main) == [1, 5]
    assert ran == ["a", "inner", "charge", "release", "release"]


async def test_correct_plain_handler_with_checkpoints_and_threads_passes(ticks):
    source = [[3], [2], [1]]

    def main(ctx: Context) -> int:
        ctx.checkpoint("began", ctx.saved("began") or 1 + ticks())
        cursor = ctx.saved("cursor", 0)
        while source:
            ctx.checkpoint("cursor", cursor := cursor + len(source.pop()))
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda name: ctx.step(name, ticks), "abc"))
        ctx.call("child", "echo", cursor)
        return cursor

    assert await check(main) == 3


@dataclass
class Loose:
    content: Any


async def decides(ctx, ticks):
    await ctx.step("first", int)
    await ctx.step("refund" if ticks() else "ship", int)


async def skips(ctx, ticks):
    if ctx.attempt == 1:
        await ctx.step("once", int)


async def relies_on_a_side_effect(ctx, ticks):
    found = []
    await ctx.step("load", lambda: found.append(1))
    await ctx.step("found" if found else "missing", int)


async def stamps_a_payload(ctx, ticks):
    await ctx.start("stamped", "echo", ticks())


async def stamps_a_checkpoint(ctx, ticks):
    await ctx.checkpoint("stamp", ticks())


async def loses_a_class(ctx, ticks):
    await ctx.step("loose", lambda: Loose((1,)))


async def limits_a_wait(ctx, ticks):
    await asyncio.wait_for(ctx.call("slow", "echo"), 1000)


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (decides, "makes the call 'refund' in place of 'ship'"),
        (skips, "no longer makes the call 'once'"),
        (relies_on_a_side_effect, "'missing' in place of 'found'"),
        (stamps_a_payload, "the child 'stamped' keeps the payload"),
        (stamps_a_checkpoint, "the checkpoint 'stamp' gets another value"),
        (loses_a_class, "the value of 'loose'"),
        (limits_a_wait, "timeout of asyncio runs during the wait for 'slow'"),
    ],
)
async def test_mistake_fails_the_test_with_the_name_of_its_call(mistake, message, ticks):
    async def main(ctx: Context) -> None:
        await mistake(ctx, ticks)

    with pytest.raises(AssertionError, match=f"check_replay: task .* of main: .*{message}"):
        await check(main)


def test_one_line_turns_it_on_for_a_fake_that_exists(ticks):
    with testing.FakeSyncClient(worker_with(lambda ctx: ctx.step(f"{ticks()}", int))) as fake:
        fake.run("main")
        fake.check_replay = True
        fake.enqueue("main")
        with pytest.raises(AssertionError, match="'2' in place of '1'"):
            fake.drain()


async def asks(ctx: Context, sleep: str) -> str:
    ask = await ctx.start("ask", "approve", manual=True, time_to_live="72h")
    if sleep:
        await ctx.sleep_durably("nap", sleep)
    try:
        return (await ask.result()).decode()
    except ChildFailed as error:
        return error.reason


@pytest.fixture
def hasty(monkeypatch):
    """Let a blocked wait look often, and overlook the threads that other tests have left."""
    every, left = threading.enumerate, set(threading.enumerate()) - {threading.current_thread()}
    monkeypatch.setattr(threading, "enumerate", lambda: [t for t in every() if t not in left])
    monkeypatch.setattr("reparto._fake.transport._ANSWER_SECONDS", 0.001)


@pytest.mark.parametrize("sleep", ["", "4d"])
async def test_manual_child_expires(sleep, hasty):
    async with testing.FakeClient(worker_with(asks), check_replay=True) as fake:
        assert await fake.run("main", sleep) == b"TASK_EXPIRED"


def test_manual_child_expires_in_a_blocking_wait(hasty):
    with testing.FakeSyncClient(worker_with(asks)) as fake:
        assert fake.run("main") == b"TASK_EXPIRED"


@pytest.mark.parametrize("helper", ["task", "timer", "thread"])
async def test_manual_child_stays_while_the_test_may_answer(helper, hasty, monkeypatch):
    def look():
        if not (alone := is_alone()):
            looked.set()
            looked_in_thread.set()
        return alone

    async def in_task():
        await looked.wait()
        await fake.answer(ask, "yes")

    def in_thread():
        looked_in_thread.wait()
        asyncio.run_coroutine_threadsafe(fake.answer(ask, "yes"), loop)

    def in_timer():
        if looked.is_set():
            in_thread()
        else:
            loop.call_later(0.01, in_timer)

    is_alone, loop = transport._is_alone, asyncio.get_running_loop()
    looked, looked_in_thread = asyncio.Event(), threading.Event()
    monkeypatch.setattr(transport, "_is_alone", look)
    async with testing.FakeClient(worker_with(asks)) as fake:
        main = await fake.enqueue("main")
        await fake.drain()
        ask = fake.tasks[-1].id
        {
            "task": lambda: loop.create_task(in_task()),
            "timer": in_timer,
            "thread": threading.Thread(target=in_thread, daemon=True).start,
        }[helper]()
        assert await fake.wait(main) == b"yes"


def test_advance_lets_a_manual_child_expire():
    with testing.FakeSyncClient(worker_with(asks)) as fake:
        main = fake.enqueue("main")
        fake.drain()
        fake.advance("71h")
        assert fake.tasks[-1].state is State.SCHEDULED
        fake.advance("1h")
        assert fake.tasks[-1].state is State.EXPIRED and fake.wait(main) == b"TASK_EXPIRED"


async def test_results_of_children_count_among_the_saved_bytes(monkeypatch):
    monkeypatch.setattr("reparto._fake.limits.MAX_SAVED", 3 << 20)

    async def main(ctx: Context) -> str:
        await ctx.call("big", "echo", "x" * (2 << 20))
        with pytest.raises(Fail) as raised:
            await ctx.step("more", lambda: "x" * (1 << 20))
        return raised.value.reason

    assert await testing.FakeClient(worker_with(main)).run("main") == b"NOTES_TOO_LARGE"
