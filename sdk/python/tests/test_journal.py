"""The journal's records, its cost, and what happens when they are refused or don't fit the code."""

import asyncio
import contextlib
import gc
import sys
from collections import Counter

import pytest
from conftest import until
from oracle.clock import VirtualLoop
from oracle.world import Down, World

from reparto import Context, Retry, Worker, testing
from reparto._steps import records
from reparto._steps.contents import digest_of
from reparto._steps.saves import answered
from reparto.v1 import task_pb2
from reparto.v1 import worker_pb2 as pb


class Recorder(World):
    """`refuse` may return the reason for which a save is refused, after it is applied."""

    def __init__(self, journal=(), refuse=lambda save: ""):
        super().__init__(0, 0)
        self.journal, self.saves, self.results, self._refuse = list(journal), [], [], refuse

    def save(self, ctx, save):
        self.saves.append(save)
        if not (reason := self._refuse(save)):
            return super().save(ctx, save)
        if reason != "JOURNAL_FULL":
            self._apply(save)
        return answered(pb.Saved(error=task_pb2.Error(reason=reason, retry_after_ms=1)))

    async def _conclude(self, result):
        self.results.append(result)
        return await super()._conclude(result)

    def play(self, handler):
        loop = VirtualLoop()
        try:
            assert loop.run_until_complete(self.run(handler)) == ""
        finally:
            loop.close()


def down():
    raise Down("charge", code=503)


def saga(taken):
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("charge", down if ctx.attempt == 1 else int)
            taken.append("shipped")
        except Down:
            await ctx.step("release", int)
            taken.append("released")
        await ctx.sleep_durably("nap", "1h")

    return main


def test_stored_records_stay_readable():
    error = b'{"classes":["gone:Error","KeyError"],"text":"7","args":[7],"fields":{"code":5}}'
    world = Recorder(
        [
            b'P\x01[0,[["scharge",{"e":%s,"r":false,"t":"sb","a":true}],"sx"]]' % error,
            b'P\x01[2,["sb",["sslow",{"v":"c","p":3}]],[[1,null]]]',
            b'P\x01[4,["sqlGEEf1PVZyV","sa"]]',
        ]
    )
    world.values = dict.fromkeys(["charge", "a", "b", "slow", "a rather long name"], b"1")
    seen = []

    async def main(ctx: Context) -> None:
        async def branch(name):
            try:
                await asyncio.wait_for(ctx.step(name, down), 3)
            except asyncio.TimeoutError:
                name += " timed out"
            seen.append(name)

        with pytest.raises(KeyError) as raised:
            await ctx.step("charge", int)
        seen.append((raised.value.args, raised.value.code))
        await asyncio.gather(*map(branch, ["a", "a rather long name", "slow", "b"]))

    world.play(main)
    assert seen == [((7,), 5), "b", "slow timed out", "a rather long name", "a"]


@pytest.mark.parametrize("limited", [False, True])
def test_sequential_handler_without_failures_sends_no_journal(limited):
    async def main(ctx: Context) -> None:
        for i in range(3):
            step = ctx.step(f"step/{i}", lambda: asyncio.sleep(0.1))
            await (asyncio.wait_for(step, 5) if limited else step)
            await ctx.checkpoint("cursor", i)
        await ctx.sleep_durably("nap", "1h")

    (world := Recorder()).play(main)
    assert len(world.saves) == 3 + 3 + 1 and len(world.results) == 2
    assert not any(each.journal for each in world.saves + world.results)
    assert not any(result.replaces_journal for result in world.results)


async def load():
    return {"id": 1}


@pytest.mark.parametrize("function", [int, load])
def test_plain_step_makes_few_calls_and_takes_two_turns_of_the_loop(function):
    """Release 0.4.0, which had no journal, made 155 and 163 calls in Python 3.11."""
    calls = Counter()

    def count(frame, event, _):
        calls[frame.f_code.co_name] += event == "call"

    async def main(ctx: Context) -> None:
        gc.collect()
        sys.setprofile(count)
        try:
            for i in range(100):
                await ctx.step(f"{i}", function)
        finally:
            sys.setprofile(None)

    testing.call(main)
    assert 100 <= calls["_run_once"] <= 2 * 100 and calls.total() <= 190 * 100


def test_steps_after_a_gather_need_no_further_records():
    async def main(ctx: Context) -> None:
        await asyncio.gather(ctx.step("a", int), ctx.step("b", int))
        for i in range(5):
            await ctx.step(f"{i}", int)

    (world := Recorder()).play(main)
    assert sum(bool(save.journal) for save in world.saves) == 1


def test_ten_thousand_overlapping_calls_fit_with_a_record_each():
    size = 0
    for i in range(10_000):
        key = records.key_of(records.Kind.STEP, f"resize/0195c4e2-7b1a-7c3d-9f10-{i:012}")
        entries = [records.Entry(key, event=records.Event.MADE, patience=60), records.Entry(key)]
        size += len(records.encode(2 * i, entries)) + records.RECORD_OVERHEAD
    assert size <= records.MAX_BYTES


@pytest.mark.parametrize("record", [b"G\x01abc", b"P\x02[0,[]]", b"P\x01[0,[7]]", b"P\x01[0,"])
def test_unreadable_journal_is_ignored_once_and_replaced(record, caplog):
    (world := Recorder([record])).play(saga(taken := []))
    assert taken == ["released"] * 2 and record not in world.journal
    assert ["unreadable" in each for each in caplog.messages] == [True]


def test_full_journal_is_logged_once_and_the_run_continues(caplog):
    world = Recorder(refuse=lambda save: "JOURNAL_FULL" if save.journal else "")
    world.play(saga(taken := []))
    assert len(taken) == 2 and sum(bool(save.journal) for save in world.saves) == 1
    assert ["detached child" in each for each in caplog.messages] == [True]


def test_record_is_sent_again_after_an_error():
    refusals = iter(["QUEUE_FULL"])

    async def main(ctx: Context) -> None:
        with pytest.raises(Down):
            await ctx.step("charge", down if ctx.attempt == 1 else int)
        with pytest.raises(Retry):
            await ctx.step("release", pytest.fail)
        await ctx.step("release", int)
        await ctx.sleep_durably("nap", "1h")

    (world := Recorder(refuse=lambda save: next(refusals, ""))).play(main)
    assert [entry.key for entry in records.decode(world.journal)][:2] == ["scharge", "srelease"]


def test_many_retries_do_not_fill_the_journal():
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("poll", down if ctx.attempt < 50 else int, decision=False)
        except Down:
            await ctx.step(f"log/{ctx.attempt}", int)
            raise

    (world := Recorder()).play(main)
    assert sum(map(len, world.journal)) < 200


@pytest.mark.parametrize("deploy", ["removes", "adds"])
def test_deploy_delays_one_pass_and_keeps_the_winner(deploy):
    began, winners = [], []

    async def main(ctx: Context) -> None:
        began.append(asyncio.get_running_loop().time())
        if (ctx.attempt == 1) == (deploy == "removes"):
            await asyncio.gather(ctx.step("x", int), ctx.step("y", int))
        steps = [ctx.step(f"{n}", lambda n=n: asyncio.sleep(n, n)) for n in (2, 1)]
        tasks = list(map(asyncio.ensure_future, steps))
        winners.append(await next(iter(asyncio.as_completed(tasks))))
        await asyncio.gather(*tasks)
        began[-1] = asyncio.get_running_loop().time() - began[-1]
        for i in range(3):
            await ctx.sleep_durably(f"nap/{i}", "1m")

    Recorder().play(main)
    assert winners == [1] * 4 and [round(each) for each in began[1:]] == [1, 0, 0]


@pytest.mark.parametrize(
    ("hidden", "expected"), [("ab", ["all/1", "all/0"]), ("a", "CHILDREN_REORDERED")]
)
def test_children_that_the_assignment_lacks_are_matched_by_their_answers(hidden, expected):
    class Late(Recorder):
        def _apply(self, save):
            saved = super()._apply(save)
            for child in save.children:
                saved.digests.append(digest_of("f", first.get(child.name, child.task.payload)))
            return saved

    async def main(ctx: Context) -> None:
        try:
            found.append([child.name for child in await ctx.start_all("all", "f", ["b", "a"])])
        except Exception as error:
            found.append(error.reason)

    first, found = {f"all/{i}": item.encode() for i, item in enumerate(hidden)}, []
    Late().play(main)
    assert found == [expected]


@pytest.mark.parametrize("flags", [["--reconnect-window=1m"]])
async def test_step_waits_for_contact_and_keeps_its_attempt(balancer, client, proxy):
    proxy.target, began = balancer.address, []
    worker = Worker(proxy.address)

    @worker.task("main")
    async def main(ctx: Context) -> int:
        await ctx.step("price", int)
        proxy.target = None
        proxy.cut()
        await until(lambda: not worker.connected)
        step = asyncio.ensure_future(ctx.step("charge", lambda: began.append(worker.connected)))
        await asyncio.sleep(0)
        proxy.target = balancer.address
        await step
        return ctx.attempt

    async with worker:
        assert await client.run("main", returns=int) == 1 and began == [True]


def test_timeout_stays_although_the_loop_that_it_has_left_behind_begins_again():
    taken = []

    async def main(ctx: Context) -> None:
        async def slow() -> None:
            if ctx.attempt == 1:
                await asyncio.sleep(0.7)
                down()

        async def loop() -> None:
            for _ in range(2):
                with contextlib.suppress(Down):
                    return await ctx.step("slow", slow)

        done, _ = await asyncio.wait([asyncio.ensure_future(loop())], timeout=1)
        taken.append("in time" if done else "late")
        await ctx.step(taken[-1], slow)

    Recorder().play(main)
    assert taken == ["late", "late"]


def test_timeout_stays_within_a_step_that_outlasts_its_handler():
    taken = []

    async def main(ctx: Context) -> None:
        async def outer() -> None:
            try:
                await asyncio.wait_for(ctx.step("slow", lambda: asyncio.sleep(3 / ctx.attempt)), 2)
                taken.append("in time")
            except asyncio.TimeoutError:
                taken.append("late")
            await ctx.step(taken[-1], down if ctx.attempt == 1 else int)

        failing = ctx.step("first", down if ctx.attempt == 1 else int)
        await asyncio.gather(ctx.step("outer", outer), failing)

    Recorder().play(main)
    assert taken == ["late", "late"]
