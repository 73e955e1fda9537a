"""Tests the runs that wait for no rollback: those without a deploy, and those with a safe one."""

import functools
import importlib
import sys
import uuid
from dataclasses import dataclass

import pytest
from runs import error_of, runs_fixture
from test_rollback import AS_JOB, OLD_JOB, Account, Declined, serve_provision, shop_fixture

from reparto import Context, Fail, Job, _lost_classes

__all__ = ["runs_fixture", "shop_fixture"]

keeps_failures = pytest.mark.parametrize("keeps", [False, True])


def card(shop, ctx, error, name="card", **options):
    """A step that fails once."""

    def charge():
        shop.effects.append(name)
        if shop.effects.count(name) == 1:
            raise error()

    return ctx.step(name, charge, **options)


def declined():
    return Fail("declined", reason="DECLINED")


async def check_continues(shop, main, effects):
    await shop.runs.run(main, **AS_JOB)
    assert shop.effects == ["paid", *effects, "shipped"]
    assert not await shop.failed_attempts() and "roll back" not in shop.caplog.text


@keeps_failures
async def test_a_poller_that_passes_on_its_last_error_is_refunded_at_once(shop, keeps):
    async def middle(ctx, new):
        for turn in range(10):
            try:
                await card(shop, ctx, declined, f"poll/{turn}", decision=keeps)
            except Fail:
                if ctx.attempt > 2:  # stands for the deadline
                    raise
                await ctx.sleep_durably(f"pause/{turn}", "20ms")
                await shop.do(ctx, f"reminded/{turn}")

    await shop.check_ends(shop.order(middle), "DECLINED")
    assert "roll back" not in shop.caplog.text


async def test_a_job_that_pages_only_in_its_first_attempt_calls_its_step_again(shop):
    async def main(ctx: Context) -> None:
        try:
            await card(shop, ctx, ConnectionError, decision=False)
        except ConnectionError:
            if ctx.attempt == 1:
                await shop.do(ctx, "paged")
                await ctx.sleep_durably("answered", "20ms")
            raise

    await shop.runs.run(main, **AS_JOB)
    assert shop.effects == ["card", "paged", "card"]
    assert await shop.failed_attempts() == ["HANDLER_ERROR"]
    assert "roll back" not in shop.caplog.text


def steps(old, new):
    async def middle(shop, ctx, is_new):
        for name in (new if is_new else old).split():
            await shop.do(ctx, name)

    return middle


def value(old, new):
    def middle(shop, ctx, is_new):
        kind = new if is_new else old
        return ctx.step("value", functools.partial(kind, "user"), returns=kind)

    return middle


def result(old, new):
    return lambda shop, ctx, is_new: ctx.call("account", new if is_new else old)


@dataclass
class WithCity(Account):
    city: str = ""


WITHOUT_RESULT = Job[None]("provision")

#: The rows of docs/guides/changing-code.md with which a run continues, and their effects.
SAFE_CHANGES = {
    "a step is removed": (steps("a b", "b"), ["a", "b"]),
    "all steps are removed": (steps("a b", ""), ["a", "b"]),
    "steps are reordered": (steps("a b", "b a"), ["a", "b"]),
    "a step is added": (steps("a", "new a"), ["a", "new"]),
    "a field is added": (value(Account, WithCity), []),
    "a field is removed": (value(WithCity, Account), []),
    "a job gains a result": (result(WITHOUT_RESULT, OLD_JOB), []),
    "a job loses it again": (result(OLD_JOB, WITHOUT_RESULT), []),
}


@pytest.fixture(name="change", params=SAFE_CHANGES)
def change_fixture(request, shop):
    middle, effects = SAFE_CHANGES[request.param]
    serve_provision(shop, None if request.param == "a job gains a result" else Account("user"))
    return functools.partial(middle, shop), effects


async def test_a_run_continues_after_a_safe_change(shop, change):
    middle, effects = change
    await check_continues(shop, shop.order(middle), effects)


@keeps_failures
@pytest.mark.parametrize("ending", ["goes on", "raises"])
async def test_a_run_continues_after_a_safe_change_behind_a_caught_error(
    shop, change, ending, keeps
):
    changed, effects = change

    async def middle(ctx, new):
        try:
            await card(shop, ctx, declined, decision=keeps)
        except Fail:
            await changed(ctx, new)
            if new and ending == "raises":
                raise

    if ending == "goes on":
        return await check_continues(shop, shop.order(middle), ["card", *effects])
    await shop.check_ends(shop.order(middle), "DECLINED")
    assert shop.effects == ["paid", "card", *effects, "refunded"]
    assert "roll back" not in shop.caplog.text


async def test_a_changed_comparison_of_the_text_keeps_the_failure(shop):
    async def middle(ctx, new):
        try:
            await card(shop, ctx, functools.partial(Declined, "no funds"))
        except Declined as error:
            if str(error) != ("reworded" if new else "no funds"):
                raise
            await shop.do(ctx, "invoiced")

    await shop.runs.run(shop.order(middle), **AS_JOB)
    assert shop.effects == ["paid", "card", "invoiced", "shipped"]


class Library:
    """A package on disk, whose module `errors` has the function `make` for an error."""

    def __init__(self, path):
        self._package = path / f"library_{uuid.uuid4().hex}"
        self._package.mkdir()
        (self._package / "__init__.py").touch()
        self._classes = []
        self.name = self._package.name

    def write(self, source):
        (self._package / "errors.py").write_text(source)

    def load(self):
        return importlib.import_module(f"{self._package.name}.errors")

    def error(self):
        error = self.load().make()
        self._classes.append(type(error))
        return error

    def restart(self):
        """Leave no more of it than a new process has."""
        for kind in self._classes:
            kind.__qualname__ = "Unloaded"  # it may outlive its module
        for name in [name for name in sys.modules if name.startswith(self._package.name)]:
            del sys.modules[name]

    def is_imported(self):
        return self._package.name in sys.modules


@pytest.fixture(name="library")
def library_fixture(tmp_path, monkeypatch):
    library = Library(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield library
    library.restart()


IN_MODULE = "class Refused(Exception): pass\nmake = Refused"
IN_FUNCTION = "def make():\n  class Refused(Exception): pass\n  return Refused()"
GENERATED = "def make(): return type('Ref' + 'used', (Exception,), {})()"


def adds_a_step(shop, library, deploy):
    async def middle(ctx, new):
        if new:
            library.restart()
            deploy()
        try:
            await card(shop, ctx, library.error)
        except Exception:
            if new:
                await shop.do(ctx, "added")
            await shop.do(ctx, "invoiced")

    return middle


@pytest.mark.parametrize(
    ("source", "is_imported"),
    [(IN_MODULE, False), (IN_FUNCTION, False), (IN_FUNCTION, True), (GENERATED, True)],
    ids=["lazy", "lazy and local", "local", "generated"],
)
async def test_a_class_that_only_the_step_loads_is_not_lost(shop, library, source, is_imported):
    library.write(source)
    deploy = library.load if is_imported else int
    deploy()
    main = shop.order(adds_a_step(shop, library, deploy))
    await check_continues(shop, main, ["card", "invoiced", "added"])
    assert library.is_imported() == is_imported


@pytest.mark.parametrize("deploy", ["is renamed", "is no longer imported"])
async def test_a_class_is_lost_although_its_module_stays(shop, library, deploy):
    library.write(IN_MODULE)
    if deploy == "is no longer imported":
        library.load()

    def rename():
        if deploy == "is renamed":
            library.write(IN_MODULE.replace("Refused", "Rejected"))

    changed = adds_a_step(shop, library, rename)

    async def middle(ctx, new):
        if shop.deployed and not new:  # the rollback
            library.write(IN_MODULE)
            library.load()
        await changed(ctx, new)

    await shop.check_waits(shop.order(middle), "STEP_OUTCOME_CHANGED", ["card", "invoiced"])


async def test_a_kept_failure_whose_class_is_not_loaded_may_end_the_run(shop, library):
    library.write("import reparto\nclass Refused(reparto.Fail): pass\nmake = Refused")

    async def main(ctx: Context) -> None:
        library.restart()
        try:
            await card(shop, ctx, library.error, decision=True)
        except Exception:
            if ctx.attempt == 1:
                await shop.do(ctx, "paged")
                await ctx.sleep_durably("answered", "20ms")
            raise

    await error_of(shop.runs.run(main, **AS_JOB))
    assert shop.effects == ["card", "paged"] and len(await shop.failed_attempts()) == 1
    assert "roll back" not in shop.caplog.text


@pytest.mark.parametrize("name", ["xmlrpc.client:Fault", "sqlite3:OperationalError"])
def test_a_class_of_the_standard_library_is_not_lost_before_its_import(name, monkeypatch):
    monkeypatch.delitem(sys.modules, name.partition(":")[0], raising=False)
    assert not _lost_classes.is_lost(name, "")


@pytest.mark.parametrize(
    ("source", "is_lost"),
    [("from ._native import *", False), ("from ._native import Refused", False), ("x = 1", True)],
)
def test_a_class_that_its_module_takes_from_an_extension_is_not_lost(library, source, is_lost):
    library.write(source)
    assert _lost_classes.is_lost(f"{library.name}.errors:Refused", "") == is_lost


@pytest.mark.parametrize("wraps", [False, True])
async def test_a_poller_whose_kept_error_has_a_local_class_is_refunded_at_once(shop, wraps):
    classes = []  # each pass defines another

    async def middle(ctx, new):
        class NotReady(Fail):
            pass

        classes.append(NotReady)
        for turn in range(10):
            try:
                error = functools.partial(NotReady, "not yet", reason="DECLINED")
                await card(shop, ctx, error, f"poll/{turn}", decision=True)
            except Fail as last:
                if ctx.attempt > 2 and wraps:
                    raise declined() from last
                if ctx.attempt > 2:
                    raise
                await ctx.sleep_durably(f"pause/{turn}", "20ms")

    await shop.check_ends(shop.order(middle), "DECLINED")
    assert "roll back" not in shop.caplog.text
