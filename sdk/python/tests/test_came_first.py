"""What came first wins, however late a worker looks."""

import asyncio
import contextlib
import threading
from datetime import timedelta

import pytest
from oracle.signals import INTERVAL
from runs import Runs, error_of, runs_fixture
from test_journal import Recorder

from reparto import ChildFailed, Context, Retry, Snooze, State, WaitTimeout
from reparto._steps.branches import Branches

__all__ = ["runs_fixture"]

BURST = [("remove", 1), ("add", 2), ("other", 0), ("add", 3), ("remove", 4)]


async def first_of(*calls):
    tasks = [asyncio.ensure_future(call) for call in calls]
    done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
    return next(task for task in tasks if task in done).result()


async def test_list_takes_a_burst_in_its_order_and_any_name_wakes_it(runs: Runs):
    def main(ctx: Context) -> list[str]:
        signals = [ctx.receive(f"n/{n}", ["add", "remove"]) for n in range(5)]
        return [f"{each.name}={each.value(int)}" for each in signals + ctx.close_inbox("rest")]

    await runs.start(main, BURST)
    info = await runs.until(lambda info: info.awaited_signals)
    assert info.awaited_signals == ("add", "remove")
    await runs.client.send("main", "remove", 5)
    assert await runs.result() == ["remove=1", "add=2", "add=3", "remove=4", "remove=5", "other=0"]


async def test_race_of_receives_loses_none_of_a_burst(runs: Runs):
    async def main(ctx: Context) -> list[int]:
        values = []
        for n in range(4):
            calls = [ctx.receive(f"{name}/{n}", name, returns=int) for name in ("add", "remove")]
            values.append(await first_of(*calls))
        return values

    assert await runs.run(main, signals=BURST) == [1, 2, 3, 4]


@pytest.mark.parametrize("names", [[], ["a", 1], list(map(str, range(101)))], ids=len)
async def test_invalid_list_is_refused(runs: Runs, names):
    assert (await error_of(runs.run(lambda ctx: ctx.receive("a", names)))).reason == "INVALID_STEP"


async def test_unobserved_waits_return_in_the_order_of_their_ends(runs: Runs):
    async def main(ctx: Context) -> list[str]:
        async def note(name, call):
            with contextlib.suppress(ChildFailed):
                await call
            order.append(name)

        a, b = [await ctx.start(name, "ask", manual=True) for name in "ab"]
        await ctx.receive("go", "go")
        order = [(await ctx.wait_any("first", [a, b])).name]
        await asyncio.gather(*map(note, "amb", [a.result(), ctx.receive("m", "m"), b.result()]))
        return order

    await runs.start(main)
    await runs.until(lambda info: info.awaited_signals)
    children = await runs.children()
    await runs.client.answer(children["b"].id, fail="REJECTED")
    await runs.client.send("main", "m")
    await runs.client.answer(children["a"].id)
    await runs.client.send("main", "go")
    assert await runs.result() == ["b", "b", "m", "a"]


@pytest.mark.parametrize("runs", ["fake"], indirect=True)
@pytest.mark.parametrize(("after", "verdict"), [("59m", "in time"), ("61m", "timeout")])
async def test_outage_does_not_change_what_a_timeout_decides(runs: Runs, after, verdict):
    async def judge(call):
        try:
            await call
        except WaitTimeout:
            return "timeout"
        return "in time"

    async def main(ctx: Context) -> list[str]:
        calls = ctx.receive("a", "m", timeout="1h"), ctx.call("b", "ask", manual=True, timeout="1h")
        return await asyncio.gather(*map(judge, calls))

    await runs.start(main)
    await runs.asleep("b~timeout")
    runs.client.advance(after)
    await runs.client.send("main", "m")
    await runs.client.answer((await runs.children())["b"].id)
    runs.client.advance("1h")
    assert await runs.result() == [verdict] * 2
    assert (await runs.client.get("main")).unread_signals == (verdict == "timeout")


def test_wait_beside_a_step_hears_within_a_second():
    async def main(ctx: Context) -> None:
        await first_of(ctx.step("write", lambda: asyncio.sleep(60)), ctx.receive("stop", "s"))
        assert 0 < asyncio.get_running_loop().time() - 20 * INTERVAL < 1

    world = Recorder()
    world.signals.deleted.update(range(20))
    world.play(main)


def test_one_poll_orders_any_number_of_waits():
    async def main(ctx: Context) -> None:
        children = await ctx.start_all("c", "child", range(200))
        await ctx.sleep_durably("nap", "1m")
        await asyncio.gather(*(child.result() for child in children))

    (world := Recorder()).play(main)
    assert [len(save.poll) for save in world.saves if save.poll] == [200]


def test_thread_that_is_older_than_the_attempt_may_be_a_branch(monkeypatch):
    branches, known = Branches(bool), [threading.main_thread()]
    threads = [*known, threading.Thread(name="metrics")]
    monkeypatch.setattr(threading, "enumerate", lambda: threads)
    assert branches.has_other(known)
    threads.pop()
    assert not branches.has_other(known)


@pytest.mark.parametrize("passed", [-1, timedelta(days=-1)], ids=["number", "timedelta"])
async def test_time_that_has_passed_means_now(runs: Runs, passed):
    async def main(ctx: Context) -> None:
        if ctx.attempt <= 2:
            raise Retry(after=passed) if ctx.attempt == 1 else Snooze(passed)
        await ctx.sleep_durably("nap", passed)
        with contextlib.suppress(WaitTimeout):
            await ctx.call("ask", "ask", manual=True, delay=passed, timeout=passed)
        await ctx.receive("last", "m", timeout=passed)

    error = await error_of(runs.run(main, delay=passed))
    assert (error.reason, error.step) == ("WAIT_TIMEOUT", "last")
    id = await runs.client.enqueue("other", delay="1h")
    await runs.client.reschedule(id, delay="30d")
    assert (await runs.client.reschedule(id, delay=passed)).state is State.QUEUED


async def test_retry_drops_a_malformed_signal_and_names_what_may_be_undone(runs: Runs):
    async def main(ctx: Context) -> int:
        await ctx.on_abort("undo", "undo")
        await ctx.step("reserve", int)
        return await ctx.receive("n", "n", returns=int)

    runs.worker.task("undo")(lambda: None)
    assert (await error_of(runs.run(main, signals=[("n", "one"), ("n", 2)]))).step == "n"
    await runs.client.wait((await runs.children())["undo"].id)
    refused = await error_of(runs.client.retry("main", from_name="reserve", drop_signal=True))
    assert refused.reason == "STEP_NOT_FOUND"
    info = await runs.client.retry("main", from_name="n", drop_signal=True)
    assert (info.maybe_undone, await runs.result()) == (("reserve",), 2)
