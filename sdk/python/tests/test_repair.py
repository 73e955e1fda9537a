"""Kept failures, the repair of children, and the backoffs of steps."""

import asyncio
import contextlib

import pytest
from runs import error_of, runs_fixture

from reparto import BulkResult, ChildFailed, Context, Retry, RetryPlan, Snooze, Worker, testing

__all__ = ["runs_fixture"]


class Banks:
    """Each call fails until they are mended."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.mended = False

    def call(self, name: str) -> None:
        self.calls.append(name)
        if not self.mended:
            raise ConnectionError(f"{name} is down")


@pytest.mark.parametrize("keeps", [True, False])
@pytest.mark.parametrize("ending", [Snooze(0), Retry(), KeyError("first is down")])
async def test_keep_failures_repeats_no_step_beside_its_fallback(ending, keeps, caplog):
    banks, worker = Banks(), Worker(keep_failures=keeps)

    @worker.task("main", retry_on=Exception)
    def main(ctx: Context) -> None:
        with contextlib.suppress(ConnectionError):
            ctx.step("first", lambda: banks.call("first"))
        ctx.step("second", lambda: banks.calls.append("second"))
        if ctx.attempt == 1:
            raise ending

    async with testing.FakeClient(worker) as fake:
        await fake.run("main")
    assert banks.calls == ["first", "second"] + ([] if keeps else ["first"])
    assert ("kept failure of 'first'" in caplog.text) == keeps


async def test_kept_failure_that_ends_the_task_names_its_remedy(caplog):
    banks, worker = Banks(), Worker()

    @worker.task("collect")
    def collect(ctx: Context) -> None:
        try:
            ctx.step("pay", lambda: banks.call("pay"), attempts=2, backoff=0)
        finally:
            ctx.step("report", int)

    async with testing.FakeClient(worker) as fake:
        await error_of(fake.run("collect", id="c"))
        banks.mended = True
        await fake.retry("c")
        await error_of(fake.wait("c"))
        assert "kept failure of 'pay'" in caplog.text and "--repeat" in caplog.text
        await fake.retry("c", repeat=["pay"])
        await fake.wait("c")
    assert banks.calls == ["pay"] * 3


async def test_failed_fallback_keeps_the_failure_of_a_child(runs):
    banks = Banks()
    runs.worker.task("pay")(lambda: banks.call("first"))

    async def main(ctx: Context) -> int:
        try:
            await ctx.call("first", "pay")
        except ChildFailed:
            with contextlib.suppress(ConnectionError):
                await ctx.step("second", lambda: banks.call("second"))
                return 2
            raise
        return 1

    await error_of(runs.run(main))
    banks.mended = True
    assert (await runs.client.retry("main")).kept_children == ("first",)
    assert (await runs.result(), banks.calls) == (2, ["first", "second", "second"])


async def test_retry_of_a_child_from_a_name_retries_its_parent(runs):
    banks = Banks()
    runs.worker.task("release")(lambda: None)

    @runs.worker.task("order")
    async def order(ctx: Context) -> None:
        await ctx.step("charge", lambda: banks.calls.append("charge"))
        await ctx.on_abort("undo", "release")
        await ctx.step("reserve", lambda: banks.call("reserve"))

    async def main(ctx: Context) -> int:
        await ctx.call("item", "order")
        return 1

    await error_of(runs.run(main))
    child = (await runs.children())["item"].id
    async for clean_up in runs.client.list(parent_id=child):
        await runs.client.wait(clean_up.id)
    banks.mended = True
    info = await runs.client.retry(child, from_name="reserve")
    assert (info.new_keys, info.retried_ancestors) == (("reserve",), ("main",))
    assert (await runs.result(), banks.calls) == (1, ["charge", "reserve", "reserve"])


async def test_backoff_of_a_step_shows_its_error_and_can_be_ended(runs):
    banks = Banks()

    async def main(ctx: Context) -> int:
        await ctx.step("charge", lambda: banks.call("bank"), attempts=2, backoff="1h")
        return 1

    await runs.start(main)
    error = (await runs.until(lambda info: info.step_backoff)).attempts[-1]
    assert (error.step, error.message) == ("charge", "bank is down")
    assert error.error_type == "ConnectionError"
    banks.mended = True
    await runs.client.run_now("main")
    assert not (await runs.until(lambda info: info.done)).error


async def repaired(runs, **options) -> RetryPlan:
    """Retry the run after its clean-ups and a dry run, and return the plan of both."""
    async for child in runs.client.list(parent_id="main"):
        if child.clean_up:
            await runs.client.wait(child.id)
    dry = await runs.client.retry("main", dry_run=True, **options)
    assert dry.done and (await runs.client.get("main")).done
    assert (await runs.client.retry("main", **options)).plan == dry.plan
    await runs.result()
    return dry.plan


@pytest.mark.parametrize("keeps", [True, False])
@pytest.mark.parametrize("fallback", ["fails", "pauses", "step", "child", "clean-up", "checkpoint"])
async def test_plan_says_whether_the_step_before_a_fallback_runs_again(runs, fallback, keeps):
    banks = Banks()
    runs.worker.task("other")(lambda: None)

    async def main(ctx: Context) -> int:
        await ctx.on_abort("undo", "other")
        await ctx.step("reserve", lambda: None)
        try:
            await ctx.step("first", lambda: banks.call("first"))
        except ConnectionError:
            if fallback == "clean-up":
                await ctx.on_abort("refund", "other")
            if fallback == "checkpoint":
                await ctx.checkpoint("status", 1)
            if fallback == "child":
                await ctx.call("second", "other")
            elif fallback == "pauses":
                await ctx.step("second", lambda: banks.call("second"), attempts=2, backoff="1.5s")
            else:
                pay = banks.call if fallback == "fails" else banks.calls.append
                await ctx.step("second", lambda: pay("second"))
        await ctx.step("ship", lambda: banks.call("ship"))
        return 1

    await error_of(runs.run(main))
    banks.mended, banks.calls = True, []
    plan = await repaired(runs, from_name="second", repeat=[] if keeps else ["first"])
    assert plan.repeated == (() if fallback in ("fails", "pauses") else ("second",))
    assert "reserve" in plan.maybe_undone
    if keeps:
        assert (plan.kept_failures, plan.forgotten_failures) == (("first",), ())
        assert banks.calls == (["ship"] if fallback == "child" else ["second", "ship"])
    else:
        assert (plan.forgotten_failures, banks.calls) == (("first",), ["first", "ship"])


@pytest.mark.parametrize("keeps", [True, False])
@pytest.mark.parametrize("start", ["report", None])
async def test_plan_says_whether_a_reported_child_runs_again(runs, keeps, start):
    banks = Banks()
    runs.worker.task("pay")(lambda: banks.call("pay"))

    async def main(ctx: Context) -> int:
        with contextlib.suppress(ChildFailed):
            await ctx.call("pay", "pay")
        await ctx.step("report", lambda: None)
        await ctx.step("ship", lambda: banks.call("ship"))
        return 1

    await error_of(runs.run(main))
    banks.mended, banks.calls = True, []
    plan = await repaired(runs, from_name=start, repeat=[] if keeps else ["pay"])
    assert (plan.kept_children if keeps else plan.forgotten_failures) == ("pay",)
    assert banks.calls == (["ship"] if keeps else ["pay", "ship"])


async def test_retry_from_the_end_names_each_clean_up_and_repeats_nothing(runs):
    banks = Banks()
    runs.worker.task("release")(lambda: None)

    async def main(ctx: Context) -> int:
        await ctx.step("charge", lambda: banks.calls.append("charge"))
        await ctx.on_abort("late", "release")
        if not banks.mended:
            raise ConnectionError
        return 1

    await error_of(runs.run(main))
    await runs.client.wait((await runs.children())["late"].id)
    banks.mended = True
    info = await runs.client.retry("main", from_name=":end")
    assert info.plan == RetryPlan(clean_ups=("late",))
    assert (await runs.result(), banks.calls) == (1, ["charge"])


@pytest.mark.parametrize("form", ["parallel", "nested", "sequential"])
async def test_plan_is_incomplete_if_steps_have_overlapped(runs, form):
    async def main(ctx: Context) -> None:
        def pay(name):
            return ctx.step(name, lambda: Banks().call(name))

        await ctx.step("first", int)
        if form == "parallel":
            await asyncio.gather(pay("a"), pay("b"))
        await (ctx.step("outer", lambda: pay("a")) if form == "nested" else pay("a"))

    await error_of(runs.run(main))
    info = await runs.client.retry("main", from_name="first", dry_run=True)
    assert info.plan.incomplete == (form != "sequential")
    assert not (await runs.client.retry("main", dry_run=True)).plan.incomplete


async def test_bulk_calls_remove_an_owed_clean_up_only_by_its_function(runs):
    async def main(ctx: Context) -> None:
        await ctx.on_abort("undo", "release", delay="1h")
        raise ConnectionError

    await error_of(runs.run(main, key="acme"))
    client = runs.client
    assert await client.cancel_tasks(key="acme") == BulkResult(clean_ups=1)
    assert await client.delete_tasks(key="acme") == BulkResult(needed=1)
    assert (await client.cancel_tasks(function="release")).changed == 1
    assert (await client.delete_tasks(key="acme")).changed == 2
