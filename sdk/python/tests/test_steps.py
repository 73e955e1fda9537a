"""Steps, children and manual tasks. Most tests run with a real balancer and with the fake."""

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pytest
from conftest import until

from reparto import (
    ChildFailed,
    Client,
    Context,
    Fail,
    Next,
    NoVerdict,
    Retry,
    State,
    Step,
    Suspended,
    TaskFailed,
    TaskInfo,
    Worker,
    testing,
)


@dataclass
class Order:
    cents: int


class App:
    """A worker with one slot, and its client."""

    def __init__(self, address: str | None, stack: contextlib.AsyncExitStack) -> None:
        self.worker = Worker(
            address or "unused:1", slots=1, client_middleware=[lambda t: t.metadata.update(by="mw")]
        )
        self.client = Client(address) if address else testing.FakeClient(self.worker)
        self.real, self._stack = bool(address), stack
        self.worker.task("pay")(pay)

    async def serve(self, handler: Callable[..., Any]) -> None:
        self.worker.task("main")(handler)
        if self.real:
            await self._stack.enter_async_context(self.worker)

    async def start(self, handler: Callable[..., Any], payload: object = b"-", **more: Any) -> None:
        await self.serve(handler)
        await self.client.enqueue("main", payload, id="main", **more)

    async def result(self) -> Any:
        return await self.client.wait("main", returns=Any)

    async def run(self, handler: Callable[..., Any], payload: object = b"-", **more: Any) -> Any:
        await self.start(handler, payload, **more)
        return await self.result()

    async def suspended(self, steps: int = 0) -> TaskInfo:
        while True:
            await (asyncio.sleep(0.01) if self.real else self.client.drain())
            info = await self.client.get("main", steps=True, payload=True)
            assert not info.done, info.error
            if info.state is State.SCHEDULED and len(info.steps) >= steps:
                return info

    async def children(self) -> dict[str, TaskInfo]:
        return {each.child_name: each async for each in self.client.list(parent_id="main")}

    async def answer(self, name: str, result: object = None, **failure: str) -> None:
        await self.suspended()
        await self.client.answer((await self.children())[name].id, result, **failure)


async def pay(amount: Decimal | int) -> str:
    return f"paid {amount}"


@pytest.fixture(params=["real", "fake"])
async def app(request: pytest.FixtureRequest) -> AsyncIterator[App]:
    address = request.getfixturevalue("balancer").address if request.param == "real" else None
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context((app := App(address, stack)).client)
        yield app


async def reason_of(call: Awaitable[object]) -> str:
    with pytest.raises((TaskFailed, NoVerdict, Fail)) as raised:
        await call
    return raised.value.reason


async def test_run_with_an_approval_and_a_sleep_has_each_effect_once(app: App) -> None:
    effects, boss = [], "boss"

    def price(order: Order) -> Decimal:
        effects.append("price")
        return Decimal(order.cents) / 100

    async def mail(to: str, id: str) -> None:
        effects.append(id)

    async def refund(ctx: Context, order: Order) -> str:
        amount = await ctx.step("price", lambda: price(order))
        ask = await ctx.start("ask", "approve", amount, manual=True, time_to_live="72h")
        await ctx.step("mail", lambda: mail(boss, ask.id))
        await ask.result()
        await ctx.sleep_durably("cool-off", "1h")
        return await ctx.call("pay", "pay", amount, returns=str)

    await app.start(refund, Order(4050), key="acme", priority=2, max_attempts=1)
    info = await app.suspended()
    assert (info.waiting, info.children, info.has_saves) == (1, {State.SCHEDULED: 1}, True)
    assert (info.attempt, info.attempts[0].reason) == (1, "SUSPENDED")
    [ask] = [each async for each in app.client.list(manual=True, waiting=True, previews=True)]
    assert (ask.parent_id, ask.key, ask.priority, ask.manual) == ("main", "acme", 2, True)
    assert ask.payload_preview == b'"40.5"'
    assert (await app.client.get(ask.id)).metadata["by"] == "mw"
    assert [each.id async for each in app.client.list(no_parent=True)] == ["main"]

    await app.client.answer(ask.id, "yes")
    steps = {step.name: step for step in (await app.suspended(steps=3)).steps}
    sleep = steps["cool-off"]
    assert (steps["mail"].kind, steps["mail"].value, sleep.kind) == ("step", b"null", "sleep")
    assert round((sleep.ended_at - sleep.started_at).total_seconds()) == 3600
    if not app.real:
        await app.client.drain(delayed=True)
        assert (await app.client.get("main")).done and await app.result() == "paid 40.5"
    assert effects == ["price", ask.id]


async def test_plain_handler_blocks_in_the_same_calls(app: App) -> None:
    def main(ctx: Context) -> list[object]:
        first = ctx.step("first", lambda: ctx.attempt)
        ctx.checkpoint("seen", ctx.saved("seen", 0) + 1)
        ctx.sleep_durably("nap", "1ms")
        ctx.call("ask", "approve", manual=True)
        paid = ctx.wait_all(ctx.start_all("all", pay, [1, 2]))
        winner = ctx.wait_any("any", ctx.sync.start_all("steps", [Step(pay, 3)]))
        assert ctx.saved("seen") == ctx.attempt > 1 and not ctx.inputs
        return [first, *paid, winner.name, winner.result(), ctx.call("last", pay, 4)]

    await app.start(main)
    while not await app.children():
        await (asyncio.sleep(0.01) if app.real else app.client.drain(delayed=True))
    await app.answer("ask")
    assert await app.result() == [1, "paid 1", "paid 2", "steps/0", "paid 3", "paid 4"]


async def in_group(*branches: Any) -> list[object]:
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(each) for each in branches]
    return [task.result() for task in tasks]


@pytest.mark.parametrize("join", [asyncio.gather, *[in_group] * (sys.version_info >= (3, 11))])
async def test_wait_lets_other_branches_finish_their_steps(app: App, join: Any) -> None:
    ran, seen = [], []

    @app.worker.middleware
    async def watch(ctx: Context, payload: object, call_next: Next) -> object:
        try:
            return await call_next(ctx, payload)
        except BaseException as error:
            seen.append(type(error))
            raise

    async def main(ctx: Context) -> list[object]:
        async def slow() -> None:
            await until(lambda: len(ctx._run.activity._waits) == 2)
            ran.append("slow")

        async def branch() -> None:
            await join(ctx.step("slow", slow))
            await join(ctx.step("next", lambda: ran.append("next")))

        a, b = (ctx.call(name, "approve", manual=True, returns=int) for name in "ab")
        return await join(a, b, branch())

    await app.start(main)
    assert (await app.suspended()).waiting == 2 and ran == ["slow", "next"]
    await app.answer("b", 2)
    await app.answer("a", 1)
    assert await app.result() == [1, 2, None]
    assert ran == ["slow", "next"] and {*seen} == {Suspended}


async def test_step_may_depend_on_a_wait_of_another_branch(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main(ctx: Context) -> int:
        ask = await ctx.start("ask", "approve", manual=True, returns=int)
        waiting = asyncio.create_task(ask.result())

        async def answer() -> int:
            await until(lambda: ctx._run.activity._waits)
            await ctx.client.answer(ask.id, 7)
            return await waiting

        return await ctx.step("answer", answer)

    monkeypatch.setattr("reparto._steps.waits._FIRST_PAUSE", 0.001)
    assert await app.run(main) == 7


@pytest.mark.parametrize("then", ["returns", "raises", "steps"])
async def test_swallowed_suspension_still_suspends(
    app: App, then: str, caplog: pytest.LogCaptureFixture
) -> None:
    noted = []
    app.worker.on_error(lambda ctx, error: noted.append(error))

    async def main(ctx: Context) -> str:
        async def inner() -> str:
            with contextlib.suppress(Suspended):
                return await ctx.call("ask", "approve", manual=True, returns=str)
            return "half"

        with contextlib.suppress(Suspended):
            return await ctx.step("outer", inner)
        if then == "raises":
            raise KeyError
        if then == "steps":
            await ctx.step("later", lambda: noted.append("later"))
        return "false"

    await app.start(main)
    await app.answer("ask", "true answer")
    assert await app.result() == "true answer" and not noted and not caplog.records


async def test_attempts_count_per_step_and_a_failure_waits_for_running_steps(app: App) -> None:
    ran = []

    async def main(ctx: Context) -> int:
        def flaky() -> None:
            if ctx.attempt < 4:
                raise Retry(after="1ms")

        async def slow() -> None:
            await until(lambda: ctx.attempt == 4 or ctx._run.activity.over.done())
            ran.append(ctx.attempt)

        with contextlib.suppress(ZeroDivisionError):
            await ctx.step("flaky", lambda: 1 / 0)
        await asyncio.gather(ctx.step(f"slow/{ctx.attempt}", slow), ctx.step("flaky", flaky))
        assert not ctx.last_attempt
        return ctx.attempt

    assert await app.run(main, max_attempts=2) == 4 and ran == [1, 2, 3, 4]


async def test_failure_of_a_child_is_a_value_or_fails_the_parent_until_a_retry(app: App) -> None:
    caught = []

    async def main(ctx: Context) -> bytes:
        try:
            return await ctx.call("ask", "approve", manual=True)
        except ChildFailed as error:
            caught.append((error.name, error.state, error.reason, error.message))
            raise

    await app.start(main)
    await app.answer("ask", fail="REJECTED", message="too much")
    with pytest.raises(TaskFailed, match="DEPENDENCY_FAILED: REJECTED: too much.*child 'ask'"):
        await app.result()
    for dry_run in True, False:
        left = await app.client.retry_tasks(parent_id="main", dry_run=dry_run)
        assert (left.matched, left.changed, left.refused) == (0, 0, 1)
    await app.client.retry("main")
    await app.answer("ask", "now")
    assert await app.result() == "now" and caught == [("ask", State.FAILED, "REJECTED", "too much")]


async def test_winner_stays_and_only_detached_children_outlive_the_parent(app: App) -> None:
    async def main(ctx: Context) -> str:
        asks = await ctx.start_all("ask", "approve", range(3), manual=True)
        await ctx.start("free", "elsewhere", detach=True)
        winner = await ctx.wait_any("first", asks)
        await asks[0].result()
        return winner.name

    await app.start(main)
    await app.answer("ask/1")
    await app.suspended(steps=1)
    await app.answer("ask/0")
    assert await app.result() == "ask/1"
    assert await reason_of(app.client.wait((await app.children())["ask/2"].id)) == "PARENT_FINISHED"
    free = (await app.children())["free"]
    assert free.detached and free.state is State.QUEUED


async def test_one_slot_runs_a_tree_down_to_the_last_level(app: App) -> None:
    async def main(ctx: Context, level: int) -> str:
        return await ctx.call(f"down/{level}", main, level + 1)

    with pytest.raises(TaskFailed, match="DEPENDENCY_FAILED: TOO_MANY_LEVELS: .*'down/16'"):
        await app.run(main, 0)


async def test_more_children_than_fit_a_frame(app: App) -> None:
    async def main(ctx: Context) -> int:
        starts = (ctx.start_all(f"{n}", "approve", range(n), manual=True) for n in (1001, 5))
        return len({child.id for group in await asyncio.gather(*starts) for child in group})

    assert await app.run(main) == 1006


async def test_fake_runs_many_children_before_their_parent() -> None:
    async def main(ctx: Context) -> int:
        await asyncio.gather(*(ctx.call(f"{n}", pay, n) for n in range(30)))
        return ctx.attempt

    assert await App(None, contextlib.AsyncExitStack()).run(main) == 2


async def test_misuse_names_its_cause(app: App) -> None:
    async def main(ctx: Context) -> None:
        if ctx.attempt == 1:
            await ctx.step("order", lambda: {"cents": "many"})
            raise Retry(after="1ms")
        child = await ctx.start("child", "pay", 1, returns=int)
        for call, reason, name in [
            (child.result, "STEP_VALUE_INVALID", "child"),
            (lambda: ctx.step("empty", dict, returns=Order), "STEP_VALUE_INVALID", "empty"),
            (lambda: ctx.start("odd", "pay", object()), "STEP_VALUE_INVALID", "odd"),
            (lambda: ctx.start("child", "pay"), "STEP_NAME_REUSED", "child"),
            (lambda: ctx.sleep_durably("order", 1), "STEP_NAME_REUSED", "order"),
            (lambda: ctx.checkpoint("order", 1), "STEP_NAME_REUSED", "order"),
            (lambda: ctx.step("", int), "INVALID_STEP", ""),
            (lambda: ctx.step("a\n", int), "INVALID_STEP", "a"),
            (lambda: ctx.step("ñ" * 65, int), "INVALID_STEP", "ñ"),
            (lambda: ctx.wait_any("none", []), "INVALID_STEP", "none"),
            (lambda: ctx.start_all("all", "pay", range(10_000)), "TOO_MANY_STEPS", "all"),
            (lambda: ctx.step("big", lambda: "x" * (3 << 20)), "NOTES_TOO_LARGE", "big"),
            (lambda: ctx.step("huge", lambda: "x" * (5 << 20)), "NOTES_TOO_LARGE", "huge"),
            (lambda: ctx.call("bad", "no function"), "FUNCTION", "bad"),
        ]:
            with pytest.raises(Fail, match=f"'{name}") as raised:
                await call()
            assert raised.value.reason == reason, raised.value
        for _ in range(2):
            await ctx.step("twice", int)

    with pytest.raises(TaskFailed, match="STEP_NAME_REUSED: the name 'twice'"):
        await app.run(main)
    assert await reason_of(app.client.submit("main")) == "NOT_DURABLE"


async def test_output_continues_after_a_wait(app: App) -> None:
    async def main(ctx: Context) -> None:
        await ctx.step("a", lambda: ctx.emit("a"))
        await ctx.emit(await ctx.call("pay", pay, 1))

    await app.run(main)
    items = [(each.text, each.restarted) async for each in app.client.output("main", kinds="data")]
    assert items == [("a", False), ("paid 1", False)]


async def test_sleep_beyond_the_time_to_live_expires(app: App) -> None:
    async def main(ctx: Context) -> None:
        await ctx.sleep_durably("long", "1d")

    assert await reason_of(app.run(main, time_to_live="200ms")) == "TASK_EXPIRED"


async def test_first_answer_wins_and_others_are_refused(app: App) -> None:
    client = app.client
    await client.enqueue("pay", id="ask", manual=True)
    await client.enqueue("approve", id="second", manual=True, after="ask")
    await app.start(lambda ctx: ctx.results(Order)[0].cents, after="ask")
    assert await reason_of(client.answer("second")) == "TASK_WAITING"
    assert await reason_of(client.answer("main")) == "TASK_NOT_MANUAL"
    assert await reason_of(client.answer("other")) == "TASK_NOT_FOUND"
    assert await reason_of(client.enqueue("pay", id="ask")) == "TASK_ID_CONFLICT"
    for arguments in {"fail": ""}, {"message": "no"}, {"result": 1, "fail": "NO"}:
        with pytest.raises(ValueError, match="invalid answer"):
            await client.answer("ask", **arguments)

    waiting = asyncio.create_task(app.result())
    await asyncio.sleep(0)
    for _ in range(2):
        assert (await client.answer("ask", Order(5))).state is State.SUCCEEDED
    assert await reason_of(client.answer("ask", fail="REJECTED")) == "TASK_FINISHED"
    assert await waiting == 5
