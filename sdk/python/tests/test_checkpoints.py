"""A replay writes no checkpoint and no progress again."""

import asyncio

import pytest
from runs import runs_fixture
from test_journal import Recorder

from reparto import Context, Worker, testing

__all__ = ["runs_fixture"]


def written(world):
    return [int(step.value) for save in world.saves for step in save.steps if step.replace]


def test_status_never_goes_backwards_and_is_stored_before_new_work():
    async def main(ctx: Context) -> None:
        for turn in range(4):
            await ctx.checkpoint("status", turn)
            assert await ctx.step(f"look/{turn}", lambda: int(world.values["status"])) == turn
            await ctx.sleep_durably(f"nap/{turn}", "1h")
        await ctx.checkpoint("status", 4)
        assert ctx.saved("status") == 4

    (world := Recorder()).play(main)
    assert written(world) == [0, 1, 2, 3, 4]


@pytest.mark.parametrize("is_cursor", [False, True])
def test_work_outside_steps_keeps_its_checkpoints(is_cursor):
    async def main(ctx: Context) -> None:
        await ctx.sleep_durably("nap", "1h")
        for row in range(ctx.saved("row", 0) if is_cursor else 0, 5):
            await ctx.checkpoint("row", row)
            await asyncio.sleep(0.4)

    (world := Recorder()).play(main)
    assert written(world) == ([0, 1, 2, 3, 4] if is_cursor else [2, 3, 4])


def test_refusal_of_a_held_checkpoint_is_no_failure_of_the_next_step():
    refusals, ran = iter(["QUEUE_FULL"]), []

    async def main(ctx: Context) -> None:
        await ctx.sleep_durably("nap", "1h")
        await ctx.checkpoint("status", 1)
        try:
            await ctx.step("charge", lambda: ran.append(ctx.attempt))
        except Exception:
            ran.append("fallback")

    Recorder(refuse=lambda save: next(refusals, "") if save.steps else "").play(main)
    assert ran == [3]


async def test_progress_never_goes_backwards(runs):
    def main(ctx: Context) -> None:
        for turn in range(3):
            ctx.progress(10 * turn)
            ctx.receive(f"go/{turn}", f"go/{turn}")
        ctx.progress(100)

    await runs.start(main)
    for turn in range(3):
        await runs.until(lambda info, name=f"go/{turn}": name in info.awaited_signals)
        await runs.client.send("main", f"go/{turn}")
    await runs.result()
    seen = [item.progress.percent async for item in runs.client.output("main") if item.progress]
    assert seen == sorted(seen) and seen[-1] == 100


async def counts_twice(ctx: Context) -> None:
    total = ctx.saved("total", 0)
    for turn in range(3):
        total += await ctx.step(f"deposit/{turn}", lambda: 10)
        await ctx.checkpoint("total", total)


async def test_handler_that_would_count_twice_fails_the_check():
    (worker := Worker()).task("main")(counts_twice)
    with pytest.raises(AssertionError, match="the checkpoint 'total' may count twice"):
        await testing.FakeClient(worker, check_replay=True).run("main")


def test_worker_warns_of_it(caplog, monkeypatch):
    async def main(ctx: Context) -> None:
        await counts_twice(ctx)
        await ctx.sleep_durably("nap", "1h")

    monkeypatch.setattr("reparto._steps.host._warned", set())
    Recorder().play(main)
    assert ["'total' may count twice" in each for each in caplog.messages] == [True]


async def test_loop_with_its_cursor_in_the_names_passes(runs, caplog):
    async def main(ctx: Context) -> None:
        for page in range(ctx.saved("page", 0), 6):
            await ctx.step(f"load/{page}", int)
            if page % 3 == 1:
                await ctx.sleep_durably(f"pause/{page}", "1ms")
            await ctx.checkpoint("page", page + 1)

    await runs.run(main)
    assert not caplog.messages
