"""Kept failures, the repair of children, and the backoffs of steps."""

import contextlib

import pytest
from runs import error_of, runs_fixture

from reparto import ChildFailed, Context, Retry, Snooze, Worker, testing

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
    assert ("keep_failures=True" in caplog.text) != keeps


async def test_kept_failure_that_ends_the_task_names_its_remedy(caplog):
    banks, worker = Banks(), Worker(keep_failures=True)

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
