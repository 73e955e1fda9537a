"""Signals, clean-ups and retries from a name."""

import asyncio
import contextlib

import pytest
from runs import error_of, runs_fixture

import reparto
from reparto import Context, Fail, Function, InvalidSignal, State, WaitTimeout, Worker, testing

__all__ = ["runs_fixture"]


async def test_signals_are_taken_once_in_their_order_also_early_ones(runs):
    async def main(ctx: Context) -> list[str]:
        return [await ctx.receive(f"m/{n}", "message", returns=str) for n in range(3)]

    await runs.start(main, [("message", "a"), ("other", "x"), ("message", "b")])
    info = await runs.until(lambda info: info.awaited_signals and len(info.steps) == 2)
    assert (info.awaited_signals, info.unread_signals) == (("message",), 1)
    assert [(s.id, s.taken_by, s.value) for s in info.signals] == [
        ("s0", "m/0", b"a"),
        ("s1", "", b"x"),
        ("s2", "m/1", b"b"),
    ]
    assert [step.kind for step in info.steps] == ["receive"] * 2
    assert "signal" in (await runs.client.explain("main")).waits_for
    await runs.client.send("main", "message", "b", id="s2")
    conflict = await error_of(runs.client.send("main", "message", "other", id="s2"))
    assert conflict.reason == "SIGNAL_ID_CONFLICT"
    await runs.client.send("main", "message", "c")
    assert await runs.result() == ["a", "b", "c"]


async def test_refused_signal_names_its_cause(runs):
    await runs.run(lambda: None)
    await runs.client.enqueue("approve", id="ask", manual=True)
    for id, name, reason in [
        ("main", "message", "TASK_FINISHED"),
        ("unknown", "message", "TASK_NOT_FOUND"),
        ("ask", "message", "TASK_TAKES_NO_SIGNALS"),
        ("main", "", "SIGNAL_NAME"),
    ]:
        assert (await error_of(runs.client.send(id, name))).reason == reason
    with pytest.raises(TypeError, match="invalid signal"):
        await runs.client.send("main", {"text": "the name is missing"})


async def test_timeout_stays_and_leaves_a_late_signal_to_the_next_receive(runs):
    def main(ctx: Context) -> list[str]:
        try:
            first = ctx.receive("first", "message", timeout="10ms", returns=str)
        except WaitTimeout:
            first = "timeout"
        return [first, ctx.receive("second", "message", timeout="30d", returns=str)]

    await runs.start(main)
    if not runs.real:
        await runs.client.drain()
        runs.client.advance("10ms")
    await runs.asleep("second~timeout")
    await runs.client.send("main", "message", "late")
    assert await runs.result() == ["timeout", "late"]


async def test_name_of_a_receive_that_has_timed_out_is_used(runs):
    async def main(ctx: Context) -> None:
        while True:
            with contextlib.suppress(WaitTimeout):
                await ctx.receive("next", "message", timeout=0)

    assert (await error_of(runs.run(main))).reason == "STEP_NAME_REUSED"


async def test_value_of_the_wrong_type_is_the_same_error_in_each_pass(runs):
    errors = set()

    async def main(ctx: Context) -> None:
        try:
            await ctx.receive("a", "count", returns=int)
        except InvalidSignal as error:
            errors.add(str(error))
        assert await ctx.receive("b", "count", returns=int) == 2
        await ctx.sleep_durably("nap", "10ms")
        await ctx.receive("c", "count", returns=list[int])

    error = await error_of(runs.run(main, signals=[("count", "one"), ("count", 2), ("count", 3)]))
    assert (error.reason, error.step) == ("STEP_VALUE_INVALID", "c")
    assert "'count' with the ID 's2' is no list[int]" in error.message
    (first,) = errors
    assert "'count' with the ID 's0' is no int" in first


async def test_close_inbox_returns_the_unread_and_refuses_later_ones(runs):
    async def main(ctx: Context) -> list[str]:
        await ctx.receive("first", "b")
        unread = await ctx.close_inbox("end")
        await ctx.call("ask", "approve", manual=True, timeout="1h")
        return [f"{each.name}/{each.id}={each.value(int)}" for each in unread]

    await runs.start(main, [("a", 1), ("b", 2), ("b", 3)])
    await runs.asleep("ask~timeout")
    assert (await error_of(runs.client.send("main", "a"))).reason == "INBOX_CLOSED"
    await runs.client.answer((await runs.children())["ask"].id)
    assert await runs.result() == ["a/s0=1", "b/s2=3"]


async def test_cancelled_receive_names_the_signal_that_it_has_taken(runs, caplog):
    async def main(ctx: Context) -> bytes:
        receive = asyncio.ensure_future(ctx.receive("a", "message"))
        await asyncio.sleep(0)
        receive.cancel()  # its save is on its way
        await asyncio.wait([receive])
        return await ctx.receive("a", "message")

    if not runs.real:
        runs.client.check_replay = False
    assert await runs.run(main, signals=[("message", "one"), ("message", "two")]) == "one"
    assert "has taken the signal 'message' with the ID 's0' all the same" in caplog.text


release = Function[int, str]("release")


@pytest.mark.parametrize("end", ["SUCCEEDED", "FAILED", "CANCELLED"])
async def test_clean_up_runs_unless_its_parent_succeeds(runs, end):
    @runs.worker.task(release)
    def undo(ctx: Context, order: int) -> str:
        return f"{order} {ctx.inputs[0].state.name}"

    async def main(ctx: Context) -> None:
        await ctx.on_abort("undo", release, 7)
        if await ctx.receive("go", "go", timeout="1h", returns=str) == "FAILED":
            raise Fail("no stock")

    await runs.start(main)
    await runs.asleep("go~timeout")
    await (
        runs.client.cancel("main") if end == "CANCELLED" else runs.client.send("main", "go", end)
    )
    await runs.until(lambda info: info.done)
    clean_up = (await runs.children())["undo"]
    assert clean_up.clean_up
    if end == "SUCCEEDED":
        assert (await error_of(runs.client.wait(clean_up.id))).reason == "PARENT_SUCCEEDED"
    else:
        assert await runs.client.wait(clean_up.id, returns=str) == f"7 {end}"


@pytest.mark.parametrize("plain", [False, True])
async def test_retry_from_a_name_keeps_earlier_decisions_and_repeats_the_rest(runs, plain):
    ran, broken = [], [True]
    runs.worker.task("release")(lambda: None)

    def effect(name, fails=False):
        def run() -> None:
            ran.append(name)
            if fails and broken:
                raise ConnectionError(name)

        return run

    async def calls(ctx, finish):
        await finish(ctx.on_abort("undo", "release"))
        with contextlib.suppress(ConnectionError):
            await finish(ctx.step("coupon", effect("coupon", fails=True)))
        await finish(ctx.step("price", effect("price")))
        with contextlib.suppress(ConnectionError):
            await finish(ctx.step("gift", effect("gift", fails=True)))
        await finish(ctx.step("reserve", effect("reserve")))
        address = await finish(ctx.receive("address", "address", returns=str))
        await finish(ctx.step("charge", effect("charge", fails=True)))
        return address

    async def main(ctx: Context) -> str:
        return await calls(ctx, lambda pending: pending)

    def blocking(ctx: Context) -> str:
        async def finished(value):
            return value

        try:
            calls(ctx, finished).send(None)
        except StopIteration as end:
            return end.value

    await runs.start(blocking if plain else main, [("address", "home")])
    assert (await error_of(runs.result())).step == "charge"
    assert (await error_of(runs.client.retry("main"))).reason == "CLEAN_UP_BEGUN"
    await runs.client.wait((await runs.children())["undo"].id)
    assert (await error_of(runs.client.retry("main", from_name="x"))).reason == "STEP_NOT_FOUND"
    ran.clear()
    broken.clear()
    await runs.client.retry("main", from_name="reserve")
    assert await runs.result() == "home"
    assert ran == ["reserve", "charge"]


@pytest.mark.parametrize("name", ["wait", "w" * 128], ids=["short", "long"])
async def test_retry_from_a_name_begins_its_timeout_anew(runs, name):
    timeouts = ["1ms"]

    async def main(ctx: Context) -> str:
        try:
            return await ctx.receive(name, "message", timeout=timeouts[-1], returns=str)
        except WaitTimeout:
            raise Fail("too late") from None

    await runs.start(main)
    if not runs.real:
        await runs.client.drain()
        runs.client.advance("1s")
    assert (await error_of(runs.result())).message == "too late"
    timeouts.append("1h")
    await runs.client.retry("main", from_name=name)
    await runs.until(lambda info: info.awaited_signals)
    await runs.client.send("main", "message", "in time")
    assert await runs.result() == "in time"


def test_fake_relays_signals_and_lets_an_idle_task_expire():
    worker = Worker()
    worker.task("main")(lambda ctx: ctx.receive("a", "message"))
    signal = reparto.outbox_signal("a", "message", "once")
    with testing.FakeSyncClient(worker) as fake:
        fake.relay([reparto.outbox_row("main", id="a"), signal, signal.params])
        assert fake.wait("a") == b"once" and len(fake.get("a", steps=True).signals) == 1
        idle = fake.enqueue("main")
        fake.drain()
        fake.advance("6d")
        assert fake.get(idle).state is State.SCHEDULED
        fake.advance("1d")
        assert fake.get(idle).state is State.EXPIRED
