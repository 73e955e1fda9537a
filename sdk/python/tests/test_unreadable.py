"""Tests a deploy after which a step's saved result no longer fits the type in the code.

The attempt must fail, even if the handler catches every exception.
"""

import asyncio
import contextlib
import sys
from dataclasses import dataclass

import pydantic
import pytest
from runs import error_of, runs_fixture

from reparto import Backoff, Context, Fail, Retry, Worker, testing

__all__ = ["runs_fixture"]

RETRIED = {"retry_on": OSError, "max_attempts": 5, "backoff": Backoff("1ms", maximum="1ms")}


@dataclass
class Receipt:
    card: str


@dataclass
class WithFee(Receipt):
    fee: int


@pytest.fixture(name="deploys")
def deploys_fixture(runs):
    """Turn off the fake client's check that a handler acts the same when run again. Return `runs`.

    These tests change the handler's code between attempts on purpose.
    """
    runs.client.check_replay = False
    return runs


class Payment:
    """A payment step across a deploy and its rollback.

    The first attempt saves a receipt. The second has new code, which can't read the receipt. The
    third has the old code again.
    """

    def __init__(self):
        self.effects = []

    def step(self, ctx, name):
        def pay():
            self.effects.append(name)
            return Receipt("secret")

        return ctx.step(name, pay, returns=self.kind(ctx), attempts=2)

    def kind(self, ctx):
        return WithFee if ctx.attempt == 2 else Receipt

    def fallbacks(self, ctx):
        return [
            lambda: self.step(ctx, "fallback"),
            lambda: ctx.start("child", "other"),
            lambda: ctx.checkpoint("moved", 1),
            lambda: ctx.receive("taken", "message"),
            ctx.begin_again,
        ]

    async def check(self, runs, main, caplog):
        assert await runs.run(main, signals=[("message", 1)], **RETRIED) == 3
        info = await runs.client.get("main", steps=True)
        assert not {step.name for step in info.steps} & {"fallback", "moved", "taken"}
        assert not await runs.children()
        assert caplog.messages == [
            "task main of main failed in attempt 2; retry requested: the saved value of 'paid' "
            "does not fit its type: $: missing fee; make the type read the saved value, or "
            "roll back if a deploy has caused this; otherwise cancel the run; "
            "STEP_VALUE_INVALID: correct the value or its type; "
            'see "reparto get main"'
        ]


@pytest.mark.parametrize("ending", ["ignore", "fall back", "fail"])
@pytest.mark.parametrize("form", ["direct", "gather", "nested", "checkpoint"])
async def test_an_async_handler_cannot_go_on(deploys, caplog, form, ending):
    payment = Payment()

    async def pay(ctx):
        try:
            if form == "gather":
                await asyncio.gather(payment.step(ctx, "paid"), ctx.step("other", int))
            elif form != "checkpoint":
                await payment.step(ctx, "paid")
            elif not ctx.saved("paid", returns=payment.kind(ctx)):
                await ctx.checkpoint("paid", Receipt("secret"))
                payment.effects.append("paid")
        except BaseException:
            if ending == "ignore":
                return 0
            for fallback in payment.fallbacks(ctx):
                with contextlib.suppress(BaseException):
                    await fallback()
            if ending == "fail":
                raise Fail("no bank is left") from None
        if ctx.attempt == 1:
            raise Retry
        return ctx.attempt

    async def main(ctx: Context) -> int:
        is_in_step = form in ("nested", "checkpoint")
        return await (ctx.step("outer", lambda: pay(ctx)) if is_in_step else pay(ctx))

    await payment.check(deploys, main, caplog)
    assert payment.effects == ["paid"]


async def test_a_plain_handler_cannot_go_on(deploys, caplog):
    payment = Payment()

    def main(ctx: Context) -> int:
        try:
            payment.step(ctx, "paid")
        except BaseException:
            for fallback in payment.fallbacks(ctx):
                with contextlib.suppress(BaseException):
                    fallback()
        if ctx.attempt == 1:
            raise Retry
        return ctx.attempt

    await payment.check(deploys, main, caplog)
    assert payment.effects == ["paid"]


async def in_group(*branches):
    async with asyncio.TaskGroup() as group:
        for branch in branches:
            group.create_task(branch)


async def cancelling_the_rest(*branches):
    tasks = [asyncio.create_task(branch) for branch in branches]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


JOINS = [asyncio.gather, cancelling_the_rest]
if sys.version_info >= (3, 11):
    JOINS.append(in_group)


@pytest.mark.parametrize("join", JOINS)
async def test_a_step_that_is_running_finishes_once(deploys, caplog, join):
    payment, began = Payment(), asyncio.Event()

    async def ship():
        payment.effects.append("shipped")
        began.set()
        for _ in range(100):  # yield to the event loop often enough for any cancellation to arrive
            await asyncio.sleep(0)

    async def pay(ctx):
        await began.wait()
        await payment.step(ctx, "paid")

    async def main(ctx: Context) -> int:
        if ctx.attempt == 1:
            await payment.step(ctx, "paid")
            raise Retry
        await join(ctx.step("ship", ship), pay(ctx))
        return ctx.attempt

    await payment.check(deploys, main, caplog)
    assert payment.effects == ["paid", "shipped"]


async def test_a_task_without_retry_on_fails_and_names_the_step(deploys):
    async def main(ctx: Context) -> None:
        with contextlib.suppress(Exception):
            await Payment().step(ctx, "paid")
        raise Retry(after="1ms")

    error = await error_of(deploys.run(main))
    assert (error.reason, error.step) == ("STEP_VALUE_INVALID", "paid")


def test_a_unit_test_gets_the_failure():
    with pytest.raises(Fail, match="'cursor' does not fit"):
        testing.call(lambda ctx: ctx.saved("cursor", returns=int), checkpoints={"cursor": "a"})


@dataclass
class Checked:
    card: str

    def __post_init__(self):
        raise ValueError(self.card)


class Model(pydantic.BaseModel):
    cards: dict[str, int]


@pytest.mark.parametrize(
    ("kind", "payload", "reason"),
    [
        (list[WithFee], [{"card": "secret"}], "$[0]: missing fee"),
        (dict[str, int], {"secret": "secret"}, "$.*: expected int, got str"),
        (Checked | int, {"card": "secret"}, "$: its type rejects it with a ValueError; or"),
        (Model, {"cards": {"secret": "secret"}}, "$.cards.*: "),
        (Receipt, b"secret", "JSONDecodeError"),
    ],
)
async def test_the_log_names_an_invalid_payload_without_quoting_it(caplog, kind, payload, reason):
    worker = Worker()

    @worker.job("job")
    def job(payload: kind) -> None:
        pass

    await error_of(testing.FakeClient(worker).run(job, payload, id="first"))
    assert "task first of job failed: invalid payload" in caplog.text
    assert reason in caplog.text
    assert "secret" not in caplog.text
