"""The timeouts of waits, and what a parent gets of its children."""

import asyncio
import contextlib
import hashlib
from dataclasses import dataclass

import pytest
from runs import error_of, runs_fixture
from test_journal import Recorder

from reparto import ChildFailed, Context, State, WaitTimeout, Worker, testing
from reparto._steps.blocking import promise
from reparto.v1 import task_pb2
from reparto.v1 import worker_pb2 as pb

__all__ = ["runs_fixture"]


async def pass_time(runs, duration):
    if not runs.real:
        await runs.client.drain()
        runs.client.advance(duration)


async def test_timeout_stays_after_the_answer_and_a_retry(runs):
    reminders, outages = [], [ConnectionError()]

    def main(ctx: Context) -> list[str]:
        ask = ctx.start("ask", "approve", manual=True, returns=str)
        try:
            return [ask.result(timeout="10ms")]
        except WaitTimeout:
            ctx.step("remind", lambda: reminders.append(ask.id))
        answer = ask.result(timeout="1h")
        if outages:
            raise outages.pop()
        return ["reminded", answer]

    await runs.start(main, retry_on=ConnectionError)
    await pass_time(runs, "10ms")
    info = await runs.asleep("ask~timeout/2")
    assert [step.name for step in info.steps] == ["ask~timeout", "remind", "ask~timeout/2"]
    await runs.client.answer(*reminders, "yes")
    assert await runs.result() == ["reminded", "yes"]


async def test_each_wait_times_out_and_its_children_continue(runs):
    long = "n" * 128

    async def main(ctx: Context) -> None:
        children = await ctx.start_all("all", "approve", ["a", "b"], manual=True)
        with pytest.raises(WaitTimeout):
            await ctx.wait_all(children, timeout="1ms")
        with pytest.raises(WaitTimeout):
            await ctx.wait_any(long, children, timeout="1ms")
        await ctx.call("ask", "approve", manual=True, detach=True, timeout="1ms")

    error = await error_of(runs.run(main))
    assert (error.reason, error.step) == ("WAIT_TIMEOUT", "ask")
    hashed = hashlib.sha256(long.encode()).hexdigest()[:32]
    names = [step.name for step in (await runs.client.get("main", steps=True)).steps]
    assert names == ["all/0~timeout", f"{hashed}~timeout", "ask~timeout"]
    assert (await runs.children())["ask"].state is State.SCHEDULED


async def test_result_wins_if_both_are_over(runs):
    async def main(ctx: Context) -> bytes:
        ask = await ctx.start("ask", "approve", manual=True)
        await ctx.step("answer", lambda: answer(ctx, ask.id))
        return await ask.result(timeout=0)

    async def answer(ctx, id):
        await ctx.client.answer(id, "yes")

    assert await runs.run(main) == "yes"


class Holding(Recorder):
    """Answers each wait as ready after its own number of seconds, and never suspends."""

    def __init__(self, child, sleep):
        super().__init__()
        self._child, self._sleep = child, sleep

    def save(self, ctx, save):
        if not save.HasField("wait"):
            return super().save(ctx, save)
        saved, answer = pb.Saved(ready=True), promise()
        for name in save.wait.children:
            saved.inputs.add(name=name, state=task_pb2.TASK_STATE_SUCCEEDED)
        delay = self._sleep if save.wait.sleep_name else self._child
        asyncio.get_running_loop().call_later(delay, answer.set_result, saved)
        return answer


@pytest.mark.parametrize(
    ("child", "sleep", "wanted"),
    [(5, 600, ("result", 5)), (0.2, 0, ("result", 0)), (600, 5, ("timeout", 6))],
)
def test_answers_that_the_balancer_holds_end_the_race_in_time(child, sleep, wanted):
    ends = []

    async def main(ctx: Context) -> None:
        end = "timeout"
        with contextlib.suppress(WaitTimeout):
            await ctx.call("child", "f", timeout=sleep)
            end = "result"
        ends.append((end, round(asyncio.get_running_loop().time())))

    Holding(child, sleep).play(main)
    assert ends == [wanted]


async def test_wait_within_a_saved_step_leaves_a_later_one_its_time(runs):
    async def main(ctx: Context) -> bytes:
        async def glance() -> None:
            with contextlib.suppress(WaitTimeout):
                await ask.result(timeout=0)

        ask = await ctx.start("ask", "approve", manual=True)
        await ctx.step("glance", glance)
        await ctx.sleep_durably("nap", "10ms")
        return await ask.result(timeout="1h")

    await runs.start(main)
    await pass_time(runs, "10ms")
    await runs.asleep("ask~timeout")
    await runs.client.answer((await runs.children())["ask"].id, "yes")
    assert await runs.result() == "yes"


async def test_invalid_timeout_is_refused_before_the_child_starts(runs):
    error = await error_of(runs.run(lambda ctx: ctx.call("ask", "approve", timeout="soon")))
    assert error.reason == "INVALID_STEP" and "invalid timeout 'soon'" in error.message
    assert not await runs.children()


def test_only_a_default_time_to_live_outlasts_a_long_sleep():
    worker = Worker()
    worker.task("main")(lambda ctx: ctx.sleep_durably("trial", "30d"))
    with testing.FakeSyncClient(worker) as fake:
        ids = fake.enqueue("main"), fake.enqueue("main", time_to_live="29d")
        fake.drain()
        fake.drain(delayed=True)
        assert [fake.get(id).state for id in ids] == [State.SUCCEEDED, State.EXPIRED]


async def test_results_beyond_one_message_arrive_and_omitted_ones_do_not(runs):
    runs.worker.task("big")(lambda: b"x" * (1 << 20))

    def main(ctx: Context) -> list[int | None]:
        results = ctx.wait_all(ctx.start_all("read", "big", [b""] * 6))
        omitted = ctx.call("unread", "big", omit_result=True)
        return [*map(len, results), omitted]

    if not runs.real:
        runs.client.check_replay = False
    assert await runs.run(main) == [1 << 20] * 6 + [None]


def test_result_that_does_not_fit_is_a_failure_of_its_child(monkeypatch):
    monkeypatch.setattr("reparto._fake.limits.MAX_SAVED", 0)  # which leaves that of one value
    worker = Worker()
    worker.task("big")(lambda: b"x" * (2 << 20))

    @worker.task("main")
    def main(ctx: Context) -> str:
        ctx.call("first", "big")
        with pytest.raises(ChildFailed) as raised:
            ctx.call("second", "big")
        return raised.value.reason

    with testing.FakeSyncClient(worker) as fake:
        assert fake.run(main) == "RESULT_TOO_LARGE"


@dataclass
class Verdict:
    approved: bool


def test_only_a_question_that_needs_json_is_marked():
    marked = [Verdict, Verdict | None, bool, list[str]]
    unmarked = [bytes, str, str | None, object, type(None)]
    worker = Worker()

    @worker.task("main")
    def main(ctx: Context) -> None:
        for number, kind in enumerate(marked + unmarked):
            ctx.start(f"ask/{number}", "approve", manual=True, returns=kind)
        ctx.start("automatic", "other", returns=Verdict)

    with testing.FakeSyncClient(worker) as fake:
        fake.run(main)
        formats = [task.metadata.get("answer-format") for task in fake.tasks[1:]]
        assert formats == ["json"] * len(marked) + [None] * (len(unmarked) + 1)
