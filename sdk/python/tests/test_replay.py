"""A handler keeps its decisions after waits and retries, with a real balancer and with the fake."""

import asyncio
import contextlib
import os
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from conftest import until
from test_steps import app, in_group, pay, reason_of

from reparto import Context, Fail, Retry, Snooze, State, Suspended, TaskFailed

__all__ = ["app"]

needs_groups = pytest.mark.skipif(sys.version_info < (3, 11), reason="3.10 has no TaskGroup")


class Declined(Exception):
    def __init__(self, *, code):
        super().__init__(f"declined with {code}")
        self.code = code


class Effects(Counter):
    """Counts the calls of step functions."""

    def of(self, name, fails=0, error=ConnectionError):
        def effect():
            self[name] += 1
            if self[name] <= fails:
                raise error()

        return effect


@pytest.fixture
def effects():
    return Effects()


async def wake(ctx, name="wake"):
    """Suspend the handler once: the child needs its slot."""
    await ctx.call(name, pay, 1)


async def run_with_retries(app, handler, **options):
    app.worker.task("retried", retry_on=(ConnectionError, RuntimeError))(handler)
    await app.serve(lambda: None)
    await app.client.enqueue("retried", id="main", **options)
    return await app.result()


async def test_caught_failure_stays_with_its_fields(app, effects):
    async def main(ctx: Context) -> str:
        try:
            await ctx.step("charge", effects.of("charge", 1, partial(Declined, code=51)))
        except Declined as error:
            await ctx.step("release", effects.of("release"))
            await wake(ctx)
            return f"{error}, {error.code}, {ctx.attempt > 1}"
        return "shipped"

    assert await app.run(main) == "declined with 51, 51, True"
    assert effects == {"charge": 1, "release": 1}


async def test_caught_failures_stay_in_threads(app, effects):
    def main(ctx: Context) -> list[str]:
        def branch(name):
            try:
                return ctx.step(name, effects.of(name, name == "b")) or "ok"
            except ConnectionError:
                return ctx.step(f"undo/{name}", lambda: "undone")

        with ThreadPoolExecutor(2) as pool:
            results = list(pool.map(branch, "abc"))
        ctx.call("wake", pay, 1)
        return results

    assert await app.run(main) == ["ok", "undone", "ok"] and effects == Counter("abc")


async def test_winner_of_a_race_stays(app):
    async def main(ctx: Context) -> str:
        ask = await ctx.start("ask", "approve", manual=True)
        packed = asyncio.create_task(ask.result())
        late = asyncio.create_task(ctx.sleep_durably("limit", "1ms"))
        done, _ = await asyncio.wait([packed, late], return_when=asyncio.FIRST_COMPLETED)
        for each in done:
            each.result()
        if packed in done:
            return "shipped"
        await ctx.step("refund", partial(answer, ctx, ask.id))
        await wake(ctx)
        return "refunded"

    async def answer(ctx, id):
        await ctx.client.answer(id)

    assert await app.run(main) == "refunded"


async def test_loop_that_has_lost_a_race_loses_it_after_a_retry(app, effects):
    async def main(ctx: Context) -> str:
        async def poll():
            effects["poll"] += 1
            if effects["poll"] == 2:
                await until(lambda: effects["refund"])
            if effects["poll"] <= 2:
                raise ConnectionError("not paid")

        async def poll_twice():
            for _ in range(2):
                with contextlib.suppress(ConnectionError):
                    return await ctx.step("poll", poll)

        async def limit():
            await until(lambda: effects["poll"] >= 2)

        async def refund():
            effects["refund"] += 1
            if effects["refund"] == 1:
                await paid
                raise RuntimeError("the bank is down")

        paid = asyncio.create_task(poll_twice())
        late = asyncio.create_task(ctx.step("limit", limit))
        done, _ = await asyncio.wait([paid, late], return_when=asyncio.FIRST_COMPLETED)
        if paid in done:
            return "shipped"
        await ctx.step("refund", refund)
        return "refunded"

    assert await run_with_retries(app, main) == "refunded"


@pytest.mark.parametrize("shielded", [False, True])
async def test_timeout_of_a_step_stays(app, effects, shielded):
    async def main(ctx: Context) -> str:
        async def slow():
            effects["slow"] += 1
            await until(lambda: effects["fallback"])

        step = ctx.step("slow", slow)
        try:
            await asyncio.wait_for(asyncio.shield(step) if shielded else step, 0.05)
        except asyncio.TimeoutError:
            await ctx.step("fallback", effects.of("fallback"))
            await wake(ctx)
            return "late"
        return "in time"

    assert await app.run(main) == "late" and effects == {"slow": 1, "fallback": 1}


@pytest.mark.parametrize("nested", [False, True])
async def test_failure_beats_the_suspension_of_a_sibling(app, effects, nested, monkeypatch):
    @app.worker.middleware
    async def passing(ctx, payload, call_next):
        return await call_next(ctx, payload)

    async def main(ctx: Context) -> None:
        await (ctx.step("outer", partial(approve, ctx)) if nested else approve(ctx))

    async def approve(ctx):
        ask = await ctx.start("ask", "approve", manual=True)
        try:
            await asyncio.gather(ctx.step("mail", effects.of("mail", 1, Retry)), ask.result())
        finally:
            await until(lambda: ctx._run.activity.suspension or ctx.attempt > 1)

    monkeypatch.setattr("reparto._steps.activity._LINGER_SECONDS", 0.01)
    await app.start(main)
    while effects["mail"] < 2:
        await app.suspended()
    await app.answer("ask")
    await app.result()


async def test_branch_reaches_its_step_beside_an_approval_or_is_named(app, effects, caplog):
    async def main(ctx: Context) -> None:
        async def branch(name, condition):
            await until(condition)
            await ctx.step(name, effects.of(name))

        ask, activity = await ctx.start("ask", "approve", manual=True), ctx._run.activity
        late = branch("late", lambda: activity.suspension or ctx.attempt > 1)
        soon = branch("mail", lambda: activity._waits or ctx.attempt > 1)
        await asyncio.gather(soon, late, ask.result(), return_exceptions=True)

    await app.start(main)
    await app.suspended()
    assert effects == {"mail": 1} and "the call 'late' of task main" in caplog.text
    await app.answer("ask")
    await app.result()
    assert effects == {"mail": 1, "late": 1}


async def test_background_task_reaches_its_step_beside_an_approval(app, effects, monkeypatch):
    async def main(ctx: Context) -> None:
        async def mail():
            await until(lambda: ctx._run.activity._waits)
            await ctx.step("mail", effects.of("mail"))

        background = asyncio.create_task(mail())
        await ctx.call("ask", "approve", manual=True)
        await background

    monkeypatch.setattr("reparto._steps.activity._LINGER_SECONDS", 10_000)
    await app.start(main)
    await app.suspended()
    assert effects == {"mail": 1}


@needs_groups
async def test_error_outside_steps_in_a_group_lets_a_running_step_finish(app):
    async def main(ctx: Context) -> None:
        async def charge():
            began.set()
            await until(asyncio.current_task().cancelling)

        async def validate():
            await began.wait()
            raise ValueError

        began = asyncio.Event()
        await in_group(ctx.step("charge", charge), validate())

    assert await reason_of(app.run(main)) == "PANIC"
    assert [step.name for step in (await app.client.get("main", steps=True)).steps] == ["charge"]


async def test_sequential_handler_does_not_linger(app, monkeypatch):
    async def main(ctx: Context) -> None:
        await ctx.call("ask", "approve", manual=True)

    monkeypatch.setattr("reparto._steps.activity._LINGER_SECONDS", 10_000)
    await app.start(main)
    assert (await app.suspended()).attempts[0].reason == "SUSPENDED"


@needs_groups
async def test_failure_in_a_group_lets_a_running_step_finish_first(app, effects):
    async def main(ctx: Context) -> list[str]:
        task = None

        async def reserve():
            nonlocal task
            task = asyncio.current_task()
            await until(lambda: task.cancelling())
            effects["reserve"] += 1

        async def charge():
            await until(lambda: task)
            effects.of("charge", 1)()

        try:
            await in_group(ctx.step("reserve", reserve), ctx.step("charge", charge))
        except Exception:
            before = await ctx.step("release", lambda: sorted(effects))
            await wake(ctx)
            return before
        return []

    assert await app.run(main) == ["charge", "reserve"] and effects == {"charge": 1, "reserve": 1}
    assert "reserve" in [step.name for step in (await app.client.get("main", steps=True)).steps]


@needs_groups
async def test_step_that_needs_its_failed_sibling_is_cancelled_after_all(app, monkeypatch):
    async def main(ctx: Context) -> None:
        await in_group(ctx.step("hung", asyncio.Event().wait), ctx.step("fails", lambda: 1 / 0))

    monkeypatch.setattr("reparto._steps.shield._GRACE_SECONDS", 0.01)
    assert await reason_of(app.run(main)) == "PANIC"


async def test_timeouts_stop_steps_also_while_siblings_fail(app, monkeypatch):
    async def main(ctx: Context) -> int:
        def hung():
            return asyncio.wait_for(asyncio.Event().wait(), 0.01)

        inner = (ctx.step(f"inner/{i}", hung) for i in range(20))
        outer = (asyncio.wait_for(ctx.step(f"{i}", asyncio.Event().wait), 0.01) for i in range(20))
        results = await asyncio.gather(*inner, *outer, return_exceptions=True)
        return sum(isinstance(each, asyncio.TimeoutError) for each in results)

    monkeypatch.setattr("reparto._steps.shield._GRACE_SECONDS", 10_000)
    assert await app.run(main) == 40


async def test_step_saves_nothing_if_a_failure_cuts_off_its_wait(app, effects):
    async def main(ctx: Context) -> str:
        async def outer():
            with contextlib.suppress(Suspended, asyncio.CancelledError):
                return await ctx.call("ask", "approve", manual=True, returns=str)
            return "half"

        async def flaky():
            await until(lambda: ctx._run.activity._waits)
            effects.of("flaky", 1, Retry)()

        return (await asyncio.gather(ctx.step("outer", outer), ctx.step("flaky", flaky)))[0]

    await app.start(main)
    while effects["flaky"] < 2:
        await app.suspended()
    await app.answer("ask", "whole")
    assert await app.result() == "whole"


async def in_order(steps):
    errors = []
    for step in steps:
        try:
            await step()
        except ConnectionError as error:
            errors.append(error)
    return errors


async def raises_the_first(steps):
    for error in await in_order(steps):
        raise error


async def raises_the_last(steps):
    if errors := await in_order(steps):
        raise errors[-1]


async def keeps_only_the_first(steps):
    if first := next(iter(await in_order(steps)), None):
        raise first


async def counts_them(steps):
    if errors := await in_order(steps):
        raise RuntimeError(f"{len(errors)} have failed") from errors[0]


async def asks_for_a_retry(steps):
    if await in_order(steps):
        raise Retry("some have failed")


async def gathers_with_a_limit(steps):
    async def branch(step):
        async with semaphore:
            await step()

    semaphore = asyncio.Semaphore(3)
    results = await asyncio.gather(*map(branch, steps), return_exceptions=True)
    if errors := [each for each in results if each]:
        raise errors[0]


async def maps_in_threads(steps):
    def job(step):
        all_begun.wait()  # map cancels the jobs that have not
        step()

    def run():
        with ThreadPoolExecutor(len(steps)) as pool:
            list(pool.map(job, steps))

    all_begun = threading.Barrier(len(steps))
    await asyncio.to_thread(run)


@pytest.mark.parametrize(
    "collect",
    [
        *(raises_the_first, raises_the_last, keeps_only_the_first, counts_them),
        *(asks_for_a_retry, gathers_with_a_limit, maps_in_threads),
    ],
)
async def test_one_retry_repeats_all_collected_failures(app, effects, collect):
    async def main(ctx: Context) -> None:
        await collect(
            [partial(ctx.step, f"{i}", effects.of(i, 1), decision=False) for i in range(12)]
        )

    await run_with_retries(app, main, max_attempts=2)
    assert set(effects.values()) == {2}
    assert [each.reason for each in (await app.client.get("main")).attempts].count(
        "HANDLER_ERROR"
    ) == 1


async def test_collected_failures_leave_a_compensated_one_alone(app, effects):
    async def main(ctx: Context) -> None:
        steps = [partial(ctx.step, name, effects.of(name, 1), decision=False) for name in "ab"]
        first, charged = next(iter(await in_order(steps)), None), False
        with contextlib.suppress(ConnectionError):
            await ctx.step("charge", effects.of("charge", 1))
            charged = True
        if not charged:
            await ctx.step("release", effects.of("release"))
        if first:
            raise first

    await run_with_retries(app, main, max_attempts=2)
    assert effects == {"a": 2, "b": 2, "charge": 1, "release": 1}


@pytest.mark.parametrize("ending", ["release fails", "bug", "bug within except"])
async def test_retry_by_hand_keeps_a_failure_that_was_acted_on(app, effects, ending):
    async def main(ctx: Context) -> str:
        try:
            await ctx.step("charge", effects.of("charge", 1))
            return "shipped"
        except ConnectionError:
            await ctx.step("release", effects.of("release", 2 * (ending == "release fails")))
            effects.of("within", 2 * (ending == "bug within except"), KeyError)()
        effects.of("after", 2 * (ending == "bug"), RuntimeError)()
        return "released"

    await app.start(main)
    for _ in range(2):
        assert await reason_of(app.result()) == "PANIC"
        await app.client.retry("main")
    assert await app.result() == "released" and effects["charge"] == 1


@pytest.mark.parametrize("outage", ["own raise", "callee in except", "built-in in except"])
async def test_lasting_error_keeps_a_compensated_failure(app, effects, outage, tmp_path, caplog):
    async def main(ctx: Context) -> str:
        declined = False
        try:
            await ctx.step("charge", effects.of("charge", 1, partial(Declined, code=51)))
        except Declined:
            declined = True
            if outage != "own raise":
                await ctx.step("release", effects.of("release"))
            if outage == "callee in except":
                effects.of("query", 4)()
            if outage == "built-in in except" and ctx.attempt <= 4:
                os.stat(tmp_path / "missing")
        if declined and outage == "own raise":
            await ctx.step("release", effects.of("release"))
            if ctx.attempt <= 4:
                raise RuntimeError("the database is down")
        return "released" if declined else "shipped"

    await app.start(main)
    for _ in range(4):
        assert await reason_of(app.result()) == "PANIC"
        await app.client.retry("main")
    assert await app.result() == "released" and effects["charge"] == effects["release"] == 1
    assert "kept failure of 'charge'" in caplog.text


@pytest.mark.parametrize("error", [None, Retry(), Snooze("1ms"), RuntimeError("not ready")])
async def test_handler_that_logs_a_failure_and_gives_up_is_retried(app, effects, error):
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("poll", effects.of("poll", 1), decision=False)
        except ConnectionError as own:
            await ctx.step("log", effects.of("log"))
            raise error or own  # noqa: B904 (handlers do leave out "from")

    await run_with_retries(app, main, max_attempts=2)
    assert effects == {"poll": 2, "log": 1}


async def test_polling_handler_asks_once_for_each_sleep(app, effects):
    async def main(ctx: Context) -> int:
        for turn in range(10):
            with contextlib.suppress(ConnectionError):
                await ctx.step("poll", effects.of("poll", 3))
                return turn
            await wake(ctx, f"pause/{turn}")
        return -1

    assert await app.run(main) == 3 and effects == {"poll": 4}


@pytest.mark.parametrize("counter", ["attempt", "checkpoint"])
async def test_polling_handler_with_its_own_counter_asks_again(app, effects, counter):
    async def main(ctx: Context) -> int:
        turn = ctx.saved("turn", 0)
        while ctx.attempt < 12:
            with contextlib.suppress(ConnectionError):
                await ctx.step("poll", effects.of("poll", 3), decision=False)
                return turn
            if counter == "checkpoint":
                turn += 1
                await ctx.checkpoint("turn", turn)
            await ctx.sleep_durably(f"pause/{turn or ctx.attempt}", "20ms")
        return -1

    assert await app.run(main) == 3 * (counter == "checkpoint") and effects == {"poll": 4}


async def test_failure_stays_after_a_checkpoint_that_repeats(app, effects):
    async def main(ctx: Context) -> str:
        ctx.saved("state", "")
        try:
            await ctx.step("charge", effects.of("charge", 1))
        except ConnectionError:
            await ctx.checkpoint("state", "declined")
            await ctx.sleep_durably("pause", "20ms")
        return ctx.saved("state", "")

    assert await app.run(main) == "declined" and effects == {"charge": 1}


async def test_loop_over_one_name_begins_anew_after_the_attempt_has_timed_out(app, effects):
    async def main(ctx: Context) -> None:
        for turn in range(10):
            with contextlib.suppress(ConnectionError):
                return await ctx.step("poll", effects.of("poll", 3))
            if turn == 2:  # as if the pauses so far had taken all the time
                ctx._cancel("ATTEMPT_TIMEOUT")
            elif ctx.attempt > 1:
                raise Fail("it has replayed a pause")

    await app.run(main, attempt_timeout="1h", max_attempts=2)
    assert effects == {"poll": 4}


class Unsavable(Exception):
    def __init__(self):
        super().__init__("HTTP 402")
        self.response = type("Response", (), {"status": 402})


@pytest.mark.parametrize("fails", [100, 1])
async def test_step_runs_again_if_a_copy_of_its_error_is_not_enough(app, effects, fails):
    async def main(ctx: Context) -> str:
        try:
            await ctx.step("charge", effects.of("charge", fails, Unsavable), decision=False)
        except Unsavable as error:
            if error.response.status == 402:
                await ctx.step("release", effects.of("release"))
                await wake(ctx)
                return "released"
        await ctx.step("ship", effects.of("ship"))
        return "shipped"

    await app.start(main, max_attempts=1)
    if fails == 1:
        with pytest.raises(TaskFailed, match="STEP_OUTCOME_CHANGED: the step 'charge'"):
            await app.result()
        assert effects == {"charge": 2, "release": 1}
        await app.client.retry("main")
    assert await app.result() == ("shipped" if fails == 1 else "released")
    assert effects["charge"] == 2


async def test_counter_of_failures_does_not_discredit_a_copy(app, effects):
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("charge", effects.of("charge", 1, Unsavable))
        except Unsavable:
            await ctx.checkpoint("failures", ctx.saved("failures", 0) + 1)
            await ctx.step("release", effects.of("release"))
            await wake(ctx)

    await app.run(main)
    assert effects == {"charge": 1, "release": 1}


@pytest.mark.parametrize("later", [[3, 2, 1, 1], [3, 4, 1], [1, 1, 2, 3, 4]])
async def test_each_item_of_a_reordered_list_gets_its_own_result(app, later):
    async def main(ctx: Context) -> list[str]:
        items = [1, 2, 1, 3] if ctx.attempt == 1 else later
        return await ctx.wait_all(await ctx.start_all("all", pay, items))

    assert await app.run(main) == [f"paid {item}" for item in later]
    assert len(await app.children()) == 4 + (4 in later)


@pytest.mark.parametrize("start", ["call", "start"])
async def test_swapped_contents_of_single_children_fail_the_task(app, start):
    async def main(ctx: Context) -> None:
        for i, item in enumerate([1, 2] if ctx.attempt == 1 else [2, 1]):
            await getattr(ctx, start)(f"item/{i}", pay, item)
        await wake(ctx)

    with pytest.raises(TaskFailed, match="CHILDREN_REORDERED: the child 'item/.' now has the"):
        await app.run(main)


async def test_loop_may_give_each_child_the_current_date(app, effects):
    async def main(ctx: Context) -> list[str]:
        reports = []
        for i in range(3):
            reports.append(await ctx.call(f"report/{i}", pay, effects["day"]))
            await ctx.step(f"night/{i}", effects.of("day"))
        return reports

    assert await app.run(main) == ["paid 0", "paid 1", "paid 2"]


async def test_list_whose_timestamps_have_caught_up_starts_no_further_child(app):
    async def main(ctx: Context) -> list[str]:
        times = [1, 1, 2] if ctx.attempt == 1 else [2, 2, 2]
        return await ctx.wait_all(await ctx.start_all("all", pay, times))

    assert await app.run(main) == ["paid 1", "paid 1", "paid 2"]
    assert len(await app.children()) == 3


async def test_payload_that_merely_differs_is_logged_once(app, caplog, monkeypatch):
    async def main(ctx: Context) -> list[str]:
        [child] = await ctx.start_all("all", pay, [100 + ctx.attempt])
        return [await ctx.call("one", pay, 200 + ctx.attempt), await child.result()]

    monkeypatch.setattr("reparto._steps.host._warned", set())
    assert await app.run(main) == ["paid 201", "paid 101"]
    [warning] = caplog.messages
    assert "the child 'all/0' keeps the payload" in warning and "harmless if a deploy" in warning


async def test_new_child_may_share_a_changing_payload_with_an_older_one(app):
    async def main(ctx: Context) -> None:
        if ctx.attempt == 2:
            await ctx.start("new", pay, ctx.attempt)
        await ctx.call("old", pay, ctx.attempt)

    assert await app.run(main) is None and len(await app.children()) == 2


async def test_failure_ends_the_attempt_although_the_balancer_holds_a_wait(app):
    async def main(ctx: Context) -> None:
        asks = await ctx.start_all("ask", "approve", range(200), manual=True)
        await asyncio.gather(ctx.wait_all(asks), ctx.step("fails", lambda: 1 / 0))

    assert await reason_of(app.run(main)) == "PANIC"
    assert (await app.client.get("main")).state is State.FAILED
