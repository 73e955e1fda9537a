"""What a retry repeats, beyond the table of the exam; the keys of steps; errors that misbehave."""

import asyncio
import contextlib
import dataclasses
from functools import partial

import pytest
from runs import error_of, runs_fixture
from test_journal import Recorder
from test_replay import Unsavable, effects, wake
from test_steps import app

from reparto import Context, Fail, Retry, Snooze, Worker, testing

__all__ = ["app", "effects", "runs_fixture"]

SHARED = ConnectionError("shared")


def caused(error, cause):
    error.__cause__ = cause
    return error


def during(error, context):
    error.__context__ = context
    return error


@pytest.mark.parametrize(("keep_failures", "repeated"), [(None, "b"), (False, "ab")])
@pytest.mark.parametrize(
    ("ending", "policy"),
    [
        (lambda e: e["a"], ConnectionError),
        (lambda e: e["c"], ConnectionError),
        (lambda e: caused(RuntimeError(), e["a"]), None),
        (lambda e: during(Retry(), e["a"]), None),
        (lambda e: Retry("code 1, code 12"), None),
        (lambda e: Snooze(0), None),
        (lambda e: KeyError(), LookupError),
        (lambda e: KeyError(), lambda error: True),
        (lambda e: Fail(reason="OWN"), None),
    ],
)
async def test_options_and_not_the_ending_select_the_steps(
    ending, policy, keep_failures, repeated, effects
):
    errors = {"a": ConnectionError("code 1"), "b": ConnectionError("code 12"), "c": SHARED}
    decisions = {"a": None, "b": False, "c": True}

    def main(ctx: Context) -> None:
        for name in errors:
            with contextlib.suppress(ConnectionError):
                effect = effects.of(name, 1, partial(errors.get, name))
                ctx.step(name, effect, decision=decisions[name])
        ctx.step("log", int)
        if ctx.attempt == 1:
            raise ending(errors)

    (worker := Worker(keep_failures=keep_failures)).task("main", retry_on=policy)(main)
    async with testing.FakeClient(worker) as fake:
        await fake.enqueue("main", id="main")
        await fake.drain()
        if (await fake.get("main")).error:
            await fake.retry("main")
        await fake.wait("main")
    assert "".join(name for name in errors if effects[name] > 1) == repeated


async def collects(ctx, flaky):
    failed = 0
    for call in flaky, partial(ctx.step, "next", int):
        try:
            await call()
        except ConnectionError:
            failed += 1
    if failed:
        raise RuntimeError(f"{failed} of 2 have failed")


async def collects_inside_a_step(ctx, flaky):
    await ctx.step("batch", lambda: collects(ctx, flaky))


async def alerts(ctx, flaky):
    try:
        await flaky()
    except ConnectionError:
        await ctx.step("alert", int)
        raise


async def branches(ctx, flaky):
    async def other():
        await ctx.step("left/1", lambda: asyncio.sleep(0.01))
        await asyncio.wait([failing])
        await ctx.step("left/2", int)

    failing = asyncio.ensure_future(flaky())
    await other()
    await failing


async def snoozes(ctx, flaky):
    try:
        await flaky()
    except ConnectionError:
        await ctx.checkpoint("status", "waiting")
        if ctx.attempt >= 3:
            raise Fail("the test ends here", reason="OWN") from None
        raise Snooze(0.001) from None


NEEDING_A_REPEAT = [collects, collects_inside_a_step, alerts, branches, snoozes]


def fake_around(handler, effects, options):
    async def main(ctx: Context) -> None:
        await handler(ctx, lambda: ctx.step("flaky", effects.of("flaky", 1), **options))

    (worker := Worker()).task("main", retry_on=Exception)(main)
    return testing.FakeClient(worker)


@pytest.mark.parametrize("handler", NEEDING_A_REPEAT)
async def test_kept_failure_is_logged_with_the_cure_that_frees_it(handler, effects, caplog):
    options = {}
    async with fake_around(handler, effects, options) as fake:
        await error_of(fake.run("main", id="main", max_attempts=1))
        warnings = [each for each in caplog.messages if "kept failure of 'flaky'" in each]
        count = 2 if handler is snoozes else 1  # its first snooze, and its failure
        assert ["attempts or decision=False" in each for each in warnings] == [True] * count
        await fake.retry("main")
        await error_of(fake.wait("main"))
        assert effects["flaky"] == 1
        options["decision"] = False
        await fake.retry("main")
        await fake.wait("main")
    assert effects["flaky"] == 2


@pytest.mark.parametrize("options", [{"attempts": 2, "backoff": 0}, {"decision": False}])
@pytest.mark.parametrize("handler", NEEDING_A_REPEAT)
async def test_step_with_a_cure_succeeds_without_a_warning(handler, options, effects, caplog):
    async with fake_around(handler, effects, options) as fake:
        await fake.run("main", max_attempts=2)
    assert effects["flaky"] == 2 and "kept failure" not in caplog.text


async def test_old_decline_ends_the_task_once_its_release_has_succeeded(runs, effects):
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("charge", effects.of("charge", 1, KeyError))
        except KeyError:
            await ctx.step("release", effects.of("release", 1))
            raise

    assert (await error_of(runs.run(main))).step == "release"
    await runs.client.retry("main")
    assert (await error_of(runs.result())).step == "charge"
    assert effects == {"charge": 1, "release": 2}


@pytest.mark.parametrize(
    ("options", "repeated"), [({}, ""), ({"repeat": ["b"]}, "b"), ({"repeat_failed": True}, "ab")]
)
async def test_operator_sees_and_repeats_caught_failures(app, effects, options, repeated):
    async def main(ctx: Context) -> None:
        for name in "ab":
            with contextlib.suppress(OSError):
                effect = effects.of(name, 2, partial(OSError, f"{name} is down"))
                await ctx.step(name, effect, attempts=2, backoff=0)
        await ctx.step("mail", effects.of("mail", 1))
        with contextlib.suppress(KeyError):
            await ctx.step("last", effects.of("last", 1, KeyError))

    await error_of(app.run(main))
    for names, reason in (["typo"], "STEP_NOT_FOUND"), (list(map(str, range(101))), "INVALID_STEP"):
        assert (await error_of(app.client.retry("main", repeat=names))).reason == reason
    failed = (await app.client.retry("main", **options)).failed_steps
    shown = [(each.name, each.error_type, each.message, each.tries) for each in failed]
    assert shown == [("a", "OSError", "a is down", 2), ("b", "OSError", "b is down", 2)]
    await app.result()
    assert "".join(name for name in "ab" if effects[name] == 3) == repeated
    failed = (await app.client.get("main", steps=True)).failed_steps
    assert {each.name for each in failed if each.kept} == {"a", "b", "last"} - set(repeated)


@pytest.mark.parametrize("repeat", ["charge", [""], [1]])
async def test_invalid_names_to_repeat_are_refused(repeat):
    with pytest.raises(ValueError, match="invalid repeat"):
        await testing.FakeClient(Worker()).retry("main", repeat=repeat)


async def test_operator_keeps_the_key_of_a_step_unless_the_retry_is_from_a_name(app):
    keys = []

    def main(ctx: Context) -> None:
        def charge():
            keys.append(ctx.step_key())
            raise ConnectionError

        assert ctx.step("other", lambda: ctx.step("inner", ctx.step_key) != ctx.step_key())
        ctx.step("charge", charge, attempts=2, backoff=0, timeout="1m")

    await error_of(app.run(main))
    for name in None, "charge":
        await app.client.retry("main", from_name=name)
        await error_of(app.result())
    await app.client.delete("main")
    await error_of(app.client.run("main", id="main"))
    assert [keys.index(key) for key in keys] == [0, 0, 0, 0, 4, 4, 6, 6] and len(keys[0]) == 32


def test_key_needs_a_step():
    async def main(ctx: Context) -> None:
        with pytest.raises(Fail, match="needs a step"):
            ctx.step_key()
        assert await ctx.step("thread", lambda: asyncio.to_thread(ctx.step_key))

    testing.call(main)


async def test_deploy_and_probes_of_a_copy_repeat_no_step(app, effects):
    async def main(ctx: Context) -> None:
        try:
            await ctx.step("charge", effects.of("charge", 1, Unsavable))
        except Unsavable as error:
            await ctx.step(f"count/{hasattr(error, 'response')}", int)
            await wake(ctx)

    await app.run(main)
    assert effects == {"charge": 1}


@pytest.mark.parametrize("where", ["step", "except", "decision"])
async def test_read_of_a_missing_field_is_a_proof_also_if_it_is_caught(app, effects, where):
    async def main(ctx: Context) -> int:
        try:
            charge = effects.of("charge", 9, Unsavable)
            await ctx.step("charge", charge, decision=where == "decision")
        except Unsavable as error:
            read = partial(getattr, error, "response")
        await wake(ctx)
        try:
            return (
                await ctx.step("mail", lambda: read().status) if where == "step" else read().status
            )
        except Exception:
            return await ctx.step("give up", int)

    if where == "decision":
        assert (await error_of(app.run(main))).reason == "STEP_OUTCOME_CHANGED"
        assert effects["charge"] == 1
    else:
        assert (await app.run(main), effects["charge"]) == (402, 2)


@pytest.mark.parametrize(("decision", "polls"), [(None, 1), (False, 4)])
def test_poller_with_one_name_and_a_cursor(effects, caplog, monkeypatch, decision, polls):
    async def main(ctx: Context) -> None:
        turn = ctx.saved("turn", 0)
        with contextlib.suppress(ConnectionError):
            return await ctx.step("poll", effects.of("poll", 3), decision=decision)
        await ctx.checkpoint("turn", turn + 1)
        if turn < 4:
            await ctx.sleep_durably(f"pause/{turn}", "1m")

    monkeypatch.setattr("reparto._steps.host._warned", set())
    (world := Recorder()).play(main)
    assert (effects["poll"], world.values["turn"]) == (polls, b"3" if polls == 4 else b"5")
    advised = ["'poll'" in each and "add the round" in each for each in caplog.messages]
    assert advised == [True] * (decision is None)


def refuse(*args):
    raise KeyError("unreadable")


class Unreadable(Exception):
    __getattribute__ = __setattr__ = __str__ = __repr__ = __bool__ = __eq__ = refuse


class Delegating(Exception):
    __getattr__ = refuse


@dataclasses.dataclass(frozen=True)
class FrozenAndFalse(Exception):
    def __len__(self):
        return 0


@pytest.mark.parametrize("kind", [Unreadable, Delegating, FrozenAndFalse])
@pytest.mark.parametrize("how", ["plain", "cause", "copy"])
async def test_attempt_is_answered_whatever_its_error_does(app, effects, kind, how):
    def main(ctx: Context) -> None:
        fail = effects.of("fail", 9, kind)
        try:
            ctx.step("step", fail, timeout="1m") if how == "copy" else fail()
        except kind as error:
            if how == "cause":
                raise Fail("wrapped", reason="OWN") from error
            if how == "copy":
                ctx.call("wake", "pay", 1)
            raise

    app.worker.on_error(lambda ctx, error: str(error))
    error = await error_of(app.run(main))
    assert error.reason == ("OWN" if how == "cause" else "PANIC") and effects["fail"] == 1
    if how != "cause" and kind is not Unreadable:  # contextlib itself may trip over that one
        assert error.error_type.endswith(kind.__name__)
