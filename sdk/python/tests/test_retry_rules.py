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


@pytest.mark.parametrize(
    ("ending", "policy", "repeated", "warning"),
    [
        (lambda e: caused(RuntimeError(), e["b"]), None, "b", ""),
        (lambda e: RuntimeError("because of code 12."), None, "b", "keep_failures=True"),
        (lambda e: RuntimeError("code 123"), None, "", ""),
        (lambda e: Retry("code 1, code 12"), None, "ab", "keep_failures=True"),
        (lambda e: Retry("shared"), None, "", "does not repeat its failed step 'c', 'd'"),
        (lambda e: Retry("shared, shared"), None, "cd", "keep_failures=True"),
        (lambda e: e["d"], ConnectionError, "", "does not repeat its failed step 'c', 'd'"),
        (lambda e: e["decision"], ConnectionError, "", ""),
        (lambda e: during(KeyError(), e["a"]), Exception, "", ""),
        (lambda e: during(Retry(), e["a"]), None, "a", "step 'a' again"),
        (lambda e: Snooze(0), None, "abcd", "step 'a', 'b', 'c', 'd' again"),
        (lambda e: KeyError(), LookupError, "abcd", "decision=True"),
        (lambda e: KeyError(1), lambda error: error.args[0] == 1, "abcd", "decision=True"),
        (lambda e: KeyError(), lambda error: True, "", ""),
        (lambda e: KeyError(), (KeyError, Exception), "", ""),
        (lambda e: Fail(reason="INVALID_STEP"), None, "", ""),
    ],
)
async def test_ending_selects_the_steps(ending, policy, repeated, warning, effects, caplog):
    errors = {"a": ConnectionError("code 1"), "b": ConnectionError("code 12")}
    errors |= {"c": SHARED, "d": SHARED, "decision": ConnectionError("declined")}

    def main(ctx: Context) -> None:
        for name in errors:
            with contextlib.suppress(ConnectionError):
                effect = effects.of(name, 1, partial(errors.get, name))
                ctx.step(name, effect, decision=name == "decision")
        ctx.step("log", int)
        if ctx.attempt == 1:
            raise ending(errors)

    (worker := Worker()).task("main", retry_on=policy)(main)
    async with testing.FakeClient(worker) as fake:
        await fake.enqueue("main", id="main")
        await fake.drain()
        if (await fake.get("main")).error:
            await fake.retry("main")
        await fake.wait("main")
    assert "".join(name for name in errors if effects[name] > 1) == repeated
    warnings = [each.message for each in caplog.records if each.levelname == "WARNING"]
    assert [warning in each for each in warnings] == [True] * bool(warning)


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
                await ctx.step(name, effect, attempts=2, backoff=0, decision=True)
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


def test_poller_that_logs_each_round_gets_past_its_failure(effects, caplog, monkeypatch):
    async def main(ctx: Context) -> None:
        turn = ctx.saved("turn", 0)
        with contextlib.suppress(ConnectionError):
            return await ctx.step("poll", effects.of("poll", 3))
        await ctx.step(f"log/{turn}", int)
        await ctx.checkpoint("turn", turn + 1)
        await ctx.sleep_durably(f"pause/{turn}", "1m")

    monkeypatch.setattr("reparto._steps.host._warned", set())
    (world := Recorder()).play(main)
    assert (effects["poll"], world.values["turn"]) == (4, b"3")
    assert ["'poll' runs again" in each for each in caplog.messages] == [True]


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
