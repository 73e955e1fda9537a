"""Tests a deploy whose code does not fit what a waiting run has saved, and its rollback.

Each handler has both versions. It runs with the old one until it waits, then once with the new one,
and then with the old one again.
"""

import asyncio
import contextlib
import functools
import sys
import types
import uuid
from dataclasses import dataclass

import pytest
from runs import error_of, runs_fixture

from reparto import Backoff, Context, Fail, Job, Retry, State

__all__ = ["runs_fixture"]

QUICK = {"max_attempts": 5, "backoff": Backoff("1ms", maximum="1ms")}
AS_JOB = {"retry_on": Exception, **QUICK}
ADVICE = "roll back if a deploy has caused this; otherwise cancel the run"
AFTER_DEPLOY = "roll back the deploy"


@dataclass
class Account:
    user: str


@dataclass
class WithRegion(Account):
    region: str


class Shop:
    """Runs an order between a payment that a clean-up refunds, and its shipping."""

    def __init__(self, runs, caplog):
        self.runs, self.caplog, self.effects = runs, caplog, []
        self.deployed = False
        runs.client.check_replay = False  # the handlers change on purpose
        self.refund = runs.worker.job("refund")(self.job("refunded"))

    def job(self, effect):
        async def handler() -> None:
            self.effects.append(effect)

        return handler

    def do(self, ctx, effect, **options):
        return ctx.step(effect, lambda: self.effects.append(effect), **options)

    def order(self, middle):
        """The deploy comes once `middle` has passed with the old code."""
        versions = []  # for the next pass

        async def main(ctx: Context) -> None:
            await ctx.on_abort("undo", self.refund)
            await self.do(ctx, "paid")
            is_new = bool(versions) and versions.pop() == "new"
            await middle(ctx, is_new)
            if not self.deployed:
                self.deployed = True
                versions.append("new")
                await ctx.sleep_durably("deploy", "20ms")
            await self.do(ctx, "shipped")

        return main

    async def failed_attempts(self):
        info = await self.runs.client.get("main")
        return [each.reason for each in info.attempts if each.reason not in ("", "SUSPENDED")]

    async def check_waits(self, main, reason, effects=(), **options):
        """Check that one attempt fails, and that the old code then completes the order."""
        await self.runs.run(main, **(AS_JOB | options))
        assert self.effects == ["paid", *effects, "shipped"]
        assert await self.failed_attempts() == [reason]
        [line] = self.caplog.messages
        advice = AFTER_DEPLOY if reason == "STEP_OUTCOME_CHANGED" else ADVICE
        assert line.startswith("task main of main failed in attempt") and advice in line
        assert "secret" not in line and "--repeat" not in line and "another:" not in line

    async def check_ends(self, main, reason, **options):
        """Check that the first failure ends the run, so that it is refunded."""
        assert (await error_of(self.runs.run(main, **(AS_JOB | options)))).reason == reason
        assert await self.failed_attempts() == [reason]
        await self.runs.client.wait((await self.runs.children())["undo"].id)
        assert self.effects[-1] == "refunded"


@pytest.fixture(name="shop")
def shop_fixture(runs, caplog, monkeypatch):
    monkeypatch.setattr("reparto._steps.host._warned", set())
    return Shop(runs, caplog)


ACCOUNT = Account("secret")


def serve_provision(shop, result=ACCOUNT):
    @shop.runs.worker.job("provision")
    async def provision() -> object:
        return result


OLD_JOB, NEW_JOB = Job[None, Account]("provision"), Job[None, WithRegion]("provision")


async def call(ctx, job):
    return await ctx.call("account", job)


async def start(ctx, job):
    return await (await ctx.start("account", job)).result()


async def start_all(ctx, job):
    return await ctx.wait_all(await ctx.start_all("accounts", job, [None]))


async def beside_a_step(ctx, job):
    return await asyncio.gather(call(ctx, job), ctx.step("other", int))


@pytest.mark.parametrize("way", [call, start, start_all, beside_a_step])
async def test_a_childs_result_that_does_not_fit_waits_for_the_rollback(shop, way):
    serve_provision(shop)
    main = shop.order(lambda ctx, new: way(ctx, NEW_JOB if new else OLD_JOB))
    await shop.check_waits(main, "STEP_VALUE_INVALID")


@pytest.mark.parametrize("afterwards", [[], ["released"]])
async def test_a_step_around_such_a_child_keeps_no_failure_and_uses_no_try(shop, afterwards):
    serve_provision(shop)
    kinds = []

    async def middle(ctx, new):
        await call(ctx, OLD_JOB)
        child = await ctx.start("second", NEW_JOB if new else OLD_JOB)

        async def read():
            kinds.append(new)
            await child.result()

        if not new and not kinds:
            return await child.result()
        try:
            await ctx.step("read", read, attempts=3)
        finally:
            for effect in afterwards:
                await shop.do(ctx, effect)

    await shop.check_waits(shop.order(middle), "STEP_VALUE_INVALID", afterwards)
    assert kinds == [True, False]


async def test_a_handler_can_still_catch_a_childs_result_that_does_not_fit(shop):
    serve_provision(shop)

    async def middle(ctx, new):
        try:
            await call(ctx, NEW_JOB if new else OLD_JOB)
        except Fail as error:
            await shop.do(ctx, error.reason)

    await shop.runs.run(shop.order(middle), **AS_JOB)
    assert shop.effects == ["paid", "STEP_VALUE_INVALID", "shipped"]
    assert not await shop.failed_attempts()


@pytest.mark.parametrize("ending", ["own failure", "no policy"])
async def test_a_result_that_does_not_fit_ends_a_run_that_asks_for_that(shop, ending):
    serve_provision(shop)

    async def middle(ctx, new):
        try:
            await call(ctx, NEW_JOB if new else OLD_JOB)
        except Fail as error:
            if ending == "own failure":
                raise Fail("no account", reason=error.reason) from error
            raise

    policy = {"retry_on": None} if ending == "no policy" else {}
    await shop.check_ends(shop.order(middle), "STEP_VALUE_INVALID", **policy)


async def test_a_malformed_signal_ends_the_run(shop):
    main = shop.order(lambda ctx, new: ctx.receive("amount", "pay", returns=int))
    await shop.check_ends(main, "STEP_VALUE_INVALID", signals=[("pay", "ten")])


@pytest.mark.parametrize("answer", ["yes", ""])
async def test_a_malformed_answer_ends_the_run(shop, answer):
    async def middle(ctx, new):
        question = await ctx.start("question", OLD_JOB, manual=True)
        await ctx.step("answer", lambda: ctx.client.answer(question.id, answer))
        await question.result()

    await shop.check_ends(shop.order(middle), "STEP_VALUE_INVALID")


@pytest.mark.parametrize("way", [call, start, start_all, beside_a_step])
@pytest.mark.parametrize("stored", [None, Account("secret")], ids=["old child", "new child"])
async def test_a_job_that_gains_a_result_does_not_disturb_a_parent_that_ignores_it(
    shop, way, stored
):
    serve_provision(shop, stored)
    job = Job[None]("provision") if stored else OLD_JOB
    await shop.runs.run(shop.order(lambda ctx, new: way(ctx, job)), **AS_JOB)
    assert shop.effects == ["paid", "shipped"]
    assert not await shop.failed_attempts()


async def test_a_parent_can_ignore_the_result_of_a_job_from_before_it_had_one(shop):
    shop.runs.worker.job("provision")(shop.job("provided"))
    await shop.runs.run(shop.order(lambda ctx, new: call(ctx, OLD_JOB)), **AS_JOB)
    assert shop.effects == ["paid", "provided", "shipped"]
    assert not await shop.failed_attempts()


async def test_a_plain_handler_can_ignore_a_result_that_was_not_stored(shop):
    serve_provision(shop, None)

    def main(ctx: Context) -> str:
        ctx.call("account", OLD_JOB)
        ctx.wait_all(ctx.start_all("accounts", OLD_JOB, [None]))
        return "done"

    assert await shop.runs.run(main, **AS_JOB) == "done"


USES = {
    "field": lambda ctx, account: account.user,
    "truth": lambda ctx, account: not account,
    "text": lambda ctx, account: f"{account}",
    "checkpoint": lambda ctx, account: ctx.checkpoint("account/copy", [account]),
    "payload": lambda ctx, account: ctx.start("welcome", "welcome", {"account": account}),
}


@pytest.mark.parametrize("use", USES)
async def test_a_parent_that_uses_a_result_that_was_not_stored_waits(shop, use):
    serve_provision(shop, None)

    async def middle(ctx, new):
        account = await call(ctx, OLD_JOB if new else Job[None]("provision"))
        if new and asyncio.iscoroutine(pending := USES[use](ctx, account)):
            await pending

    await shop.check_waits(shop.order(middle), "STEP_VALUE_INVALID")


def serve_faulty_provision(shop):
    @shop.runs.worker.job("provision")
    async def provision(ctx: Context) -> Account:
        assert ctx.metadata == {}
        return None


@pytest.mark.parametrize("way", [call, start, start_all, beside_a_step])
async def test_a_parent_catches_the_none_of_a_job_that_declares_a_result(shop, way):
    serve_faulty_provision(shop)

    async def middle(ctx, new):
        try:
            await way(ctx, OLD_JOB)
        except Fail as error:
            await shop.do(ctx, error.reason)

    await shop.runs.run(shop.order(middle), **AS_JOB)
    assert shop.effects == ["paid", "STEP_VALUE_INVALID", "shipped"]
    assert not await shop.failed_attempts() and not shop.caplog.messages


async def test_other_readers_of_that_none_get_an_empty_result(shop):
    serve_faulty_provision(shop)

    async def main(ctx: Context) -> list[object]:
        return [
            await ctx.call("by name", "provision", returns=str),
            await ctx.call("as text", OLD_JOB, returns=str),
            await ctx.call("optional", Job[None, Account | None]("provision")),
        ]

    assert await shop.runs.run(main) == ["", "", None]
    id = await shop.runs.client.enqueue(OLD_JOB)
    assert await shop.runs.client.wait(id, returns=bytes) == b""


async def test_a_child_may_still_have_all_the_metadata_that_a_balancer_takes(shop):
    serve_provision(shop)

    async def main(ctx: Context) -> str:
        metadata = {str(number): "" for number in range(64)}
        return (await ctx.call("account", OLD_JOB, metadata=metadata)).user

    assert await shop.runs.run(main) == "secret"


async def test_a_function_that_is_no_job_must_return_its_declared_result(shop):
    serve_provision(shop, None)

    async def main(ctx: Context) -> str:
        with contextlib.suppress(Fail):
            await ctx.call("account", "provision", returns=Account)
            return "accepted"
        return "caught"

    assert await shop.runs.run(main) == "caught"


class Argument:
    """The codec of an argument, which one call can't read."""

    def __init__(self, failing_call):
        self.calls_left = failing_call

    def dumps(self, value):
        return value

    def loads(self, data):
        self.calls_left -= 1
        if self.calls_left == 0:
            raise ValueError("secret")


SAVES = {
    "step": lambda ctx, shop: ctx.step("step", int),
    "checkpoint": lambda ctx, shop: ctx.checkpoint("checkpoint", 1),
    "clean-up": lambda ctx, shop: ctx.on_abort("undo", shop.refund),
}


async def start_with_argument(shop, main, failing_call, **options):
    shop.runs.worker.task("main", codec=Argument(failing_call), retry_on=Exception)(main)
    await shop.runs.client.enqueue("main", "secret", id="main", **QUICK, **options)
    if shop.runs.real:
        await shop.runs._stack.enter_async_context(shop.runs.worker)


@pytest.mark.parametrize("save", SAVES)
async def test_an_argument_that_a_run_has_read_before_waits_for_the_rollback(shop, save):
    async def main(ctx: Context, argument) -> None:
        await SAVES[save](ctx, shop)
        if ctx.attempt == 1:
            raise Retry(reason="DEPLOY")

    await start_with_argument(shop, main, failing_call=2)
    await shop.runs.client.wait("main")
    assert await shop.failed_attempts() == ["DEPLOY", "INVALID_PAYLOAD"] and not shop.effects
    [line] = shop.caplog.messages
    assert "retry requested" in line and ADVICE in line and "secret" not in line


async def test_the_argument_of_a_plain_handler_waits_too(shop):
    def main(ctx: Context, argument) -> None:
        ctx.sleep_durably("deploy", "20ms")

    await start_with_argument(shop, main, failing_call=2)
    await shop.runs.client.wait("main")
    assert await shop.failed_attempts() == ["INVALID_PAYLOAD"]


@pytest.mark.parametrize("failing_call", [1, 2])
async def test_the_argument_of_a_task_that_has_saved_nothing_is_final(shop, failing_call):
    async def main(argument) -> None:
        raise Retry

    await start_with_argument(shop, main, failing_call)
    error = await error_of(shop.runs.client.wait("main"))
    assert (error.reason, error.attempt) == ("INVALID_PAYLOAD", failing_call)
    assert ADVICE not in shop.caplog.text


async def test_the_result_of_a_dependency_is_nothing_that_the_task_has_saved(shop):
    async def main(argument) -> None:
        pass

    serve_provision(shop)
    before = await shop.runs.client.enqueue("provision")
    await start_with_argument(shop, main, failing_call=1, after=[before])
    error = await error_of(shop.runs.client.wait("main"))
    assert (error.reason, error.attempt) == ("INVALID_PAYLOAD", 1)


CALLS = {
    "step": lambda ctx: ctx.step("account", int),
    "child": lambda ctx: ctx.call("account", OLD_JOB),
    "sleep": lambda ctx: ctx.sleep_durably("account", "1ms"),
    "checkpoint": lambda ctx: ctx.checkpoint("account", 1),
    "receive": lambda ctx: ctx.receive("account", "opened"),
}


@pytest.mark.parametrize(
    ("old", "new"),
    [("step", "child"), ("child", "step"), ("sleep", "receive"), ("receive", "checkpoint")],
)
async def test_a_name_of_another_kind_waits_for_the_rollback(shop, old, new):
    serve_provision(shop)
    main = shop.order(lambda ctx, is_new: CALLS[new if is_new else old](ctx))
    await shop.check_waits(main, "STEP_NAME_REUSED", signals=[("opened", "secret")])


@pytest.mark.parametrize("second", ["step", "sleep"])
async def test_a_name_that_one_pass_uses_twice_ends_the_run(shop, second):
    async def middle(ctx, new):
        await CALLS["step"](ctx)
        if new:
            await CALLS[second](ctx)

    await shop.check_ends(shop.order(middle), "STEP_NAME_REUSED")


@pytest.mark.parametrize("kind", ["child", "step"])
async def test_only_the_balancer_knows_the_name_of_an_unfinished_sleep(shop, kind):
    """A step has run when the balancer refuses its name, so a retry would repeat its effect."""
    serve_provision(shop)

    async def middle(ctx, new):
        if new:
            return await (CALLS["child"](ctx) if kind == "child" else shop.do(ctx, "account"))
        sleeps = [("account", "1h"), ("short", "20ms")]
        race = [asyncio.create_task(ctx.sleep_durably(*each)) for each in sleeps]
        done, _ = await asyncio.wait(race, return_when=asyncio.FIRST_COMPLETED)
        race[0].cancel()
        for each in done:
            each.result()

    if kind == "child":
        await shop.check_waits(shop.order(middle), "STEP_NAME_REUSED")
    else:
        await shop.check_ends(shop.order(middle), "STEP_NAME_REUSED")
        assert shop.effects == ["paid", "account", "refunded"]


class Bank:
    """Has an error class that a deploy moves out of a module, which is then no longer imported."""

    def __init__(self, shop, monkeypatch):
        self._shop, self._monkeypatch = shop, monkeypatch
        unique = uuid.uuid4().hex  # the classes of other tests may still exist
        self._modules = f"v1_{unique}", f"v2_{unique}"

    def declined(self, new):
        """Import the class as the old or the new code does, and return it."""
        name, other = reversed(self._modules) if new else self._modules
        if gone := sys.modules.get(other):
            gone.Declined.__qualname__ = "Unloaded"  # it may outlive its module
            self._monkeypatch.delitem(sys.modules, other)
        if name not in sys.modules:
            module = types.ModuleType(name)
            module.Declined = type("Declined", (Exception,), {"__module__": name})
            self._monkeypatch.setitem(sys.modules, name, module)
        return sys.modules[name].Declined

    def charge(self, ctx, kind, **options):
        def decline():
            self._shop.effects.append("card")
            raise kind("secret")

        return ctx.step("card", decline, **options)


@pytest.mark.parametrize("decision", [True, False])
@pytest.mark.parametrize("otherwise", ["raise", "second bank", "own failure", "go on"])
async def test_a_moved_error_class_waits_for_the_rollback(shop, monkeypatch, otherwise, decision):
    bank = Bank(shop, monkeypatch)

    async def middle(ctx, new):
        try:
            await bank.charge(ctx, declined := bank.declined(new), decision=decision)
        except declined:
            await shop.do(ctx, "invoiced")
        except Exception as error:
            if otherwise == "raise":
                raise
            if otherwise == "own failure":
                raise Fail("no payment") from error
            if otherwise == "second bank":
                await shop.do(ctx, "second bank")

    await shop.check_waits(shop.order(middle), "STEP_OUTCOME_CHANGED", ["card", "invoiced"])
    assert ":Declined is not imported" in shop.caplog.text


@pytest.mark.parametrize("ending", ["return", "second bank"])
async def test_each_attempt_before_the_rollback_notices_the_moved_class(shop, monkeypatch, ending):
    bank = Bank(shop, monkeypatch)

    async def main(ctx: Context) -> str:
        try:
            await bank.charge(ctx, declined := bank.declined(new=2 <= ctx.attempt <= 4))
        except declined:
            await shop.do(ctx, "invoiced")
        except Exception:
            if ending == "return":
                return "not paid"
            await shop.do(ctx, "second bank")
        await ctx.sleep_durably("deploy", "20ms")
        return "paid"

    assert await shop.runs.run(main, **AS_JOB) == "paid"
    assert shop.effects == ["card", "invoiced"]
    assert await shop.failed_attempts() == ["STEP_OUTCOME_CHANGED"] * 3


async def test_a_handler_that_tests_only_the_name_of_a_moved_class_goes_on(shop, monkeypatch):
    bank = Bank(shop, monkeypatch)

    async def middle(ctx, new):
        try:
            await bank.charge(ctx, bank.declined(new))
        except Exception as error:
            await shop.do(ctx, type(error).__name__)

    await shop.runs.run(shop.order(middle), **AS_JOB)
    assert shop.effects == ["paid", "card", "Declined", "shipped"]
    assert not await shop.failed_attempts()


@pytest.mark.parametrize("reads", ["before", "after"])
async def test_a_cursor_explains_other_calls_after_an_error_without_its_class(
    shop, monkeypatch, reads
):
    """A new process lacks a class that only the step imports, also without a deploy."""
    bank = Bank(shop, monkeypatch)

    async def main(ctx: Context) -> None:
        page = ctx.saved("page", 0) if reads == "before" else None
        with contextlib.suppress(Exception):
            await bank.charge(ctx, bank.declined(new=ctx.attempt > 1), decision=True)
        page = ctx.saved("page", 0) if page is None else page
        await shop.do(ctx, f"page/{page}")
        await ctx.checkpoint("page", page + 1)
        await ctx.sleep_durably("pause", "20ms")

    await shop.runs.run(main)
    assert shop.effects == ["card", "page/0", "page/1"]


async def test_a_class_that_the_except_itself_makes_gets_the_original(shop, monkeypatch):
    """As with the errors of a client that botocore generates."""
    bank = Bank(shop, monkeypatch)

    def decline():
        shop.effects.append("card")
        raise bank.declined(new=False)

    async def main(ctx: Context) -> None:
        bank.declined(new=True)  # a new process
        try:
            await ctx.step("card", decline, decision=False)
        except bank.declined(new=False):
            await shop.do(ctx, "invoiced")
        await ctx.sleep_durably("pause", "20ms")

    await shop.runs.run(main)
    assert shop.effects == ["card", "invoiced", "card"]


class Declined(Exception):
    pass


def moved_cause(shop, bank, otherwise, kind=Declined, **options):
    """Return a payment whose new code no longer knows the cause, and calls `otherwise` then."""

    async def middle(ctx, new):
        def with_cause(text):
            error = kind(text)
            error.__cause__ = bank.declined(new)()
            return error

        cause = bank.declined(new)
        try:
            await bank.charge(ctx, with_cause, **options)
        except kind as error:
            if not isinstance(error.__cause__, cause):
                await otherwise(ctx, error)
            await shop.do(ctx, "invoiced")

    return middle


@pytest.mark.parametrize("keeps_failures", [True, False])
@pytest.mark.parametrize("kind", [ValueError, Fail])
async def test_a_saved_error_that_is_no_longer_caught_waits_for_the_rollback(
    shop, monkeypatch, kind, keeps_failures
):
    middle = moved_cause(shop, Bank(shop, monkeypatch), raises, kind, decision=keeps_failures)
    await shop.check_waits(shop.order(middle), "STEP_OUTCOME_CHANGED", ["card", "invoiced"])


async def raises(ctx, error):
    raise error


async def wraps(ctx, error):
    raise RuntimeError("no payment") from error


async def alerts(ctx, error):
    await ctx.step("alert", int)
    raise error


async def asks_for_retry(ctx, error):
    raise Retry("later", reason="LATER") from error


async def reads_a_new_field(ctx, error):
    return error.decline_code


async def alerts_and_fails_otherwise(ctx, error):
    await ctx.step("alert", int)
    raise RuntimeError("no payment")


def in_a_step(middle):
    async def outer(ctx, new):
        async def function():
            await middle(ctx, new)
            await ctx.sleep_durably("inside", "20ms")

        await ctx.step("outer", function)

    return outer


@pytest.mark.parametrize("decision", [True, False])
@pytest.mark.parametrize("is_nested", [False, True])
@pytest.mark.parametrize(
    ("otherwise", "kind", "reason"),
    [
        (raises, Fail, "STEP_OUTCOME_CHANGED"),
        (wraps, Declined, "STEP_OUTCOME_CHANGED"),
        (alerts, Declined, "STEP_OUTCOME_CHANGED"),
        (alerts, Fail, "STEP_OUTCOME_CHANGED"),
        (asks_for_retry, Declined, "LATER"),
        (reads_a_new_field, Declined, "HANDLER_ERROR"),
        (alerts_and_fails_otherwise, Declined, "HANDLER_ERROR"),
    ],
)
async def test_no_attempt_before_the_rollback_repeats_a_step_beside_its_fallback(
    shop, monkeypatch, otherwise, kind, reason, is_nested, decision
):
    middle = moved_cause(shop, Bank(shop, monkeypatch), otherwise, kind, decision=decision)

    async def main(ctx: Context) -> None:
        await (in_a_step(middle) if is_nested else middle)(ctx, 2 <= ctx.attempt <= 4)
        await ctx.sleep_durably("deploy", "20ms")

    await shop.runs.run(main, **AS_JOB)
    assert shop.effects == ["card", "invoiced"]
    assert await shop.failed_attempts() == [reason] * 3
    assert AFTER_DEPLOY in shop.caplog.text and "--repeat" not in shop.caplog.text


async def test_a_retry_that_mends_an_earlier_step_is_no_deploy(shop):
    def fails_once(name):
        shop.effects.append(name)
        if shop.effects.count(name) == 1:
            raise Declined(name)

    async def main(ctx: Context) -> None:
        errors = []
        for name in ("first", "second"):
            try:
                await ctx.step(name, functools.partial(fails_once, name), decision=False)
            except Declined as error:
                errors.append(error)
        if errors:
            await shop.do(ctx, f"reported {len(errors)}")
            raise errors[0]

    await shop.runs.run(main, **AS_JOB)
    assert shop.effects == ["first", "second", "reported 2", "first", "second"]


async def test_a_manual_retry_without_a_policy_does_not_repeat_such_a_step(shop, monkeypatch):
    middle = moved_cause(shop, Bank(shop, monkeypatch), raises)
    is_new = iter([False, True])

    async def main(ctx: Context) -> None:
        await middle(ctx, next(is_new, False))
        await ctx.sleep_durably("deploy", "20ms")

    assert (await error_of(shop.runs.run(main))).reason == "PANIC"
    await shop.runs.client.retry("main")
    await shop.runs.result()
    assert shop.effects == ["card", "invoiced"]


async def test_a_task_without_a_policy_is_not_advised_to_repeat_such_an_error(shop, monkeypatch):
    bank = Bank(shop, monkeypatch)
    await shop.check_ends(shop.order(moved_cause(shop, bank, raises)), "PANIC", retry_on=None)
    assert AFTER_DEPLOY in shop.caplog.text and "--repeat" not in shop.caplog.text


async def test_a_running_step_finishes_when_a_moved_class_ends_the_attempt(shop, monkeypatch):
    bank, began = Bank(shop, monkeypatch), asyncio.Event()

    async def pack():
        shop.effects.append("packed")
        began.set()
        for _ in range(100):  # yield to the event loop often enough for any cancellation to arrive
            await asyncio.sleep(0)

    async def main(ctx: Context) -> None:
        packing = asyncio.create_task(ctx.step("pack", pack)) if ctx.attempt > 1 else None
        try:
            if packing:
                await began.wait()
            try:
                await bank.charge(ctx, declined := bank.declined(new=ctx.attempt == 2))
            except declined:
                await shop.do(ctx, "invoiced")
            except Exception:
                await shop.do(ctx, "second bank")
            await ctx.sleep_durably("deploy", "20ms")
        finally:
            if packing:
                packing.cancel()

    await shop.runs.run(main, **AS_JOB)
    assert shop.effects == ["card", "invoiced", "packed"]
    assert (await shop.runs.client.get("main")).state is State.SUCCEEDED
