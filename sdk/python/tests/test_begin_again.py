"""A run that begins again under its ID."""

import asyncio
import contextlib
import pickle

import pytest
from runs import Runs, error_of, runs_fixture

from reparto import Context, State, Suspended, Worker, testing

__all__ = ["runs_fixture"]


async def test_next_life_has_unread_signals_recent_ids_and_new_keys(runs: Runs):
    keys, errors = set(), []

    def main(ctx: Context, text: str) -> list[str]:
        def count_keys() -> str:
            keys.add(ctx.step_key())
            return str(len(keys))

        ctx.on_abort("undo", "undo")
        ctx.start("ask", "ask", manual=True)
        signal = ctx.receive("next", ["add", "end"])
        ctx.step("reply", lambda: ctx.emit(count_keys()))
        if signal.name == "add":
            with contextlib.suppress(Suspended):
                ctx.begin_again(text + signal.value(str))
        return [text]

    runs.worker.on_error(lambda ctx, error: errors.append(error))
    await runs.start(main, [("add", "b"), ("add", "c")], payload="a")
    info = await runs.until(lambda info: info.awaited_signals)
    assert (info.begun_again, info.payload, info.signals) == (2, b"abc", ())
    while len(ended := [each async for each in runs.client.list(state=State.CANCELLED)]) < 4:
        await runs.until(bool)
    reasons = sorted(each.error.reason for each in ended)
    assert reasons == ["PARENT_FINISHED"] * 2 + ["PARENT_SUCCEEDED"] * 2
    await runs.client.send("main", "add", "b", id="s0")
    await runs.client.enqueue("main", "a", id="main")
    await runs.client.send("main", "end")
    assert await runs.result() == ["abc"]
    items = [(item.text, bool(item.restarted_step)) async for item in runs.client.output("main")]
    assert (items, errors) == ([("1", False), ("2", False), ("3", False)], [])


async def test_running_step_finishes_and_an_undelivered_signal_is_unread_again(runs: Runs):
    done = []

    async def main(ctx: Context, life: bytes) -> list[str]:
        async def slow() -> None:
            began.set()
            await unwound.wait()
            done.append("step")

        if life:
            return [*done, await ctx.receive("a", "m", returns=str)]
        began, unwound = asyncio.Event(), asyncio.Event()
        receive = asyncio.ensure_future(ctx.receive("a", "m"))
        await asyncio.sleep(0)
        receive.cancel()  # its save is on its way
        step = asyncio.ensure_future(ctx.step("slow", slow))
        await began.wait()
        try:
            await ctx.begin_again("second")
        finally:
            step.cancel()  # as a TaskGroup does
            unwound.set()

    if not runs.real:
        runs.client.check_replay = False
    assert await runs.run(main, signals=[("m", "one"), ("m", "two")]) == ["step", "one"]


@pytest.mark.parametrize("reason", ["STEP_VALUE_INVALID", "PAYLOAD_TOO_LARGE", "INVALID_STEP"])
async def test_refused_beginning_forgets_nothing(runs: Runs, reason: str):
    async def main(ctx: Context, texts: list[str]) -> None:
        await ctx.step("kept", int)
        if reason == "INVALID_STEP":
            await ctx.step("outer", lambda: ctx.begin_again([]))
        await ctx.begin_again(["x" * (3 << 20)] if reason == "PAYLOAD_TOO_LARGE" else {"a": 1})

    assert (await error_of(runs.run(main, payload=[]))).reason == reason
    info = await runs.client.get("main", steps=True)
    assert (info.begun_again, [step.name for step in info.steps]) == (0, ["kept"])


def test_each_life_has_the_codec_of_its_function_and_its_own_time_to_live():
    worker = Worker()

    @worker.task("main", codec=pickle)
    async def main(ctx: Context, lives: range) -> int:
        await ctx.sleep_durably("nap", "200d")
        if lives:
            await ctx.begin_again(lives[1:])
        return lives.start

    with testing.FakeSyncClient(worker) as fake:
        assert fake.run(main, range(3)) == 3
