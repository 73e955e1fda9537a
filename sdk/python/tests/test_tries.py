"""The options of a step, its name in failures, and its output."""

import asyncio
import threading

import pytest
from conftest import PATIENCE, until_task
from runs import error_of, runs_fixture

from reparto import Context, Fail, Retry, RunningStep, StepTimeout, Worker, testing

__all__ = ["runs_fixture"]


def failing(tries, errors):
    """Return the function of a step that raises these errors in turn, and then succeeds."""

    def charge() -> str:
        tries.append(len(tries) + 1)
        if len(tries) <= len(errors):
            raise errors[len(tries) - 1]
        return "paid"

    return charge


@pytest.mark.parametrize(
    ("errors", "count", "reason"),
    [
        ([ConnectionError(), Retry()], 3, ""),
        ([ConnectionError()] * 3, 3, "PANIC"),
        ([ConnectionError(), KeyError()], 2, "PANIC"),
        ([Fail(reason="DECLINED")], 1, "DECLINED"),
    ],
)
async def test_step_is_tried_again_after_the_errors_that_it_names(runs, errors, count, reason):
    charge = failing(tries := [], errors)
    options = {"attempts": 3, "backoff": "1ms", "retry_on": (ConnectionError, Fail)}
    await runs.start(lambda ctx: ctx.step("charge", charge, **options))
    info = await runs.until(lambda info: info.done)
    assert (len(tries), info.attempt, info.error.reason if reason else "") == (count, 1, reason)
    assert info.failed_step == ("charge" if reason else "")


async def test_long_pauses_are_sleeps_and_a_retry_gets_all_tries_again():
    charge = failing(tries := [], [ConnectionError()] * 5)
    fake = testing.FakeClient(worker := Worker(), check_replay=True)
    worker.task("main")(lambda ctx: ctx.step("charge", charge, attempts=3, backoff="2s"))
    await fake.enqueue("main", id="main", attempt_timeout="1h")
    assert (await error_of(fake.wait("main"))).step == "charge" and len(tries) == 3
    await fake.retry("main")
    for pause, count in ("2s", 4), ("4s", 5):
        await fake.drain()
        assert len(tries) == count
        fake.advance(pause)
    await fake.drain()
    info = await fake.get("main", steps=True)
    assert [step.name for step in info.steps] == [*(f"charge~retry/{n}" for n in "1234"), "charge"]


async def test_timeout_cancels_the_function_but_not_the_handler(runs):
    cancelled = []

    async def hang() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.append(True)

    async def main(ctx: Context) -> None:
        with pytest.raises(StepTimeout):
            await ctx.step("first", hang, attempts=2, backoff=0, timeout="10ms", retry_on=KeyError)
        await ctx.sleep_durably("nap", "10ms")
        await ctx.step("second", hang, timeout="10ms")

    error = await error_of(runs.run(main, retry_on=StepTimeout, max_attempts=2))
    assert (error.reason, error.step, len(cancelled)) == ("STEP_TIMEOUT", "second", 4)


async def test_thread_that_has_timed_out_is_left_behind_and_emits_no_more(runs):
    resume, refused = threading.Event(), threading.Event()

    def main(ctx: Context) -> str:
        def hang() -> None:
            resume.wait(PATIENCE)
            with pytest.raises(asyncio.CancelledError):
                ctx.emit("late")
            refused.set()

        with pytest.raises(StepTimeout):
            ctx.step("hang", hang, timeout="10ms")
        resume.set()
        assert refused.wait(PATIENCE)
        return ctx.step("quick", lambda: "done", timeout=PATIENCE)

    assert await runs.run(main) == "done"
    assert [item async for item in runs.client.output("main")] == []


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"attempts": 0}, "invalid attempts 0"),
        ({"attempts": True}, "invalid attempts True"),
        ({"backoff": "1s"}, "need attempts"),
        ({"attempts": 2, "backoff": "soon"}, "invalid backoff 'soon'"),
        ({"attempts": 2, "retry_on": "KeyError"}, "invalid retry_on"),
        ({"timeout": 0}, "invalid timeout 0"),
    ],
)
def test_invalid_option_is_refused(options, problem):
    with pytest.raises(Fail, match=problem) as raised:
        testing.call(lambda ctx: ctx.step("charge", pytest.fail, **options))
    assert raised.value.reason == "INVALID_STEP"


@pytest.mark.parametrize(("how", "step"), [("from", "charge"), ("except", "charge"), ("bug", "")])
async def test_failure_names_the_step_whose_error_it_wraps(runs, how, step):
    def main(ctx: Context) -> None:
        try:
            ctx.step("charge", failing([], [ConnectionError()]))
        except ConnectionError as error:
            if how == "from":
                raise Fail("no payment") from error
            if how == "except":
                raise RuntimeError("no payment")  # noqa: B904 - that is the case under test
        raise KeyError("unrelated")

    assert (await error_of(runs.run(main))).step == step


async def test_running_step_is_shown_with_its_try(runs):
    charge, resume = failing([], [ConnectionError("refused")]), asyncio.Event()

    async def slow() -> None:
        charge()
        await resume.wait()

    async def main(ctx: Context) -> None:
        await ctx.step("charge", slow, attempts=2, backoff=0)

    await runs.start(main)
    result = asyncio.ensure_future(runs.result())
    wanted = RunningStep("charge", 2, "ConnectionError: refused")
    await until_task(runs.client, "main", lambda info: info.running_step == wanted)
    assert (await runs.client.explain("main")).running_step == wanted
    resume.set()
    await result
    assert (await runs.client.get("main")).running_step is None


async def test_reader_ends_up_with_the_text_of_each_step_once(runs):
    failed = set()

    async def main(ctx: Context) -> None:
        async def write(name: str) -> None:
            for part in "ñ".encode()[:1], "ñ".encode()[1:] + name.encode():
                await ctx.emit(part)
                await asyncio.sleep(0)
                if name not in failed:
                    failed.add(name)
                    raise ConnectionError

        def step(name):
            return ctx.step(name, lambda: write(name), attempts=2, backoff=0)

        await step("a")
        await ctx.step("outer", lambda: asyncio.gather(step("b"), step("c")))

    await runs.start(main)
    texts, restarts = {}, []
    async for item in runs.client.output("main"):
        if item.restarted_step:
            restarts.append((item.restarted_step, item.restarted))
            del texts[item.restarted_step]
        texts[item.step] = texts.get(item.step, "") + item.text
    assert texts == {"a": "ña", "b": "ñb", "c": "ñc"}
    assert sorted(restarts) == [("a", True), ("b", False), ("c", False)]
