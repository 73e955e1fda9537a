"""Arguments that a task does not take are refused at `enqueue`, and retried by a worker."""

import pytest

from reparto import Backoff, TaskFailed

from .backport import ported
from .conftest import WORKER, eventually

ICONS = """
from django.db import transaction
from django.tasks import task
import reparto

@task
def load({0}):
    return "loaded"

@task(takes_context=True)
async def load_async(context, {0}):
    return "loaded"

@task
@transaction.atomic
def atomic({0}):
    return "loaded"

@task
def with_steps({0}):
    return reparto.current_context().step("load", lambda: "loaded")

@task
def broken(bookmark):
    return len(bookmark, force=True)
"""


def deploy(shop, parameters):
    (shop.root / "shop/tasks/icons.py").write_text(ported(ICONS.format(parameters)))
    return shop.start(*WORKER)


def test_task_with_a_new_argument_waits_for_the_new_worker(shop, sync):
    old, call = deploy(shop, "bookmark"), {"args": [1], "kwargs": {"force": True}}
    names = [f"shop.tasks.icons.{name}" for name in ("load", "load_async", "atomic", "with_steps")]
    ids = [sync.enqueue(name, call, backoff=Backoff("1h")) for name in names]
    eventually(lambda: all(sync.get(id).failed_attempts for id in ids))
    old.terminate()
    old.wait()
    assert "invalid arguments for shop.tasks.icons.load: got an unexpected keyword" in shop.log()
    deploy(shop, "bookmark, force=False")
    for id in ids:
        sync.run_now(id)
    assert sync.wait_many(ids) == [b'"loaded"'] * 4


def test_only_a_mismatch_is_retried_and_it_ends_as_a_type_error(shop, sync):
    deploy(shop, "bookmark")
    for name, args, attempts in ("load", [], 2), ("broken", ["a"], 1):
        function = f"shop.tasks.icons.{name}"
        id = sync.enqueue(function, {"args": args}, max_attempts=2, backoff=Backoff("1ms"))
        with pytest.raises(TaskFailed):
            sync.wait(id)
        assert len(sync.get(id).attempts) == attempts
        code = f"from shop.tasks.icons import {name} as t; print(t.get_result({id!r}).errors[-1])"
        assert "exception_class_path='builtins.TypeError'" in shop.shell(code)


CALLS = """
import functools
from django.tasks import task

def with_user(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function("ada", *args, **kwargs)
    return wrapper

@task
@with_user
def greet(user, greeting):
    return f"{greeting} {user}"

@task(takes_context=True)
def add(context, a, b=0):
    return a + b
"""


def test_enqueue_refuses_only_arguments_that_would_fail(shop, sync):
    shop.append("shop/tasks/calls.py", CALLS)
    shop.start(*WORKER)
    printed = shop.shell(
        """
        from asgiref.sync import async_to_sync
        from shop.tasks.calls import add, greet
        for enqueue in add.enqueue, async_to_sync(add.aenqueue), add.child:
            try:
                enqueue(1, c=2)
            except TypeError as error:
                print(error)
        add.using(manual=True).enqueue()
        print(greet.enqueue("hello").wait(), add.enqueue(add.enqueue(1), b=2).wait())
        """
    )
    refusal = "invalid arguments for shop.tasks.calls.add: got an unexpected keyword argument 'c'"
    assert printed.splitlines() == [refusal] * 3 + ["hello ada 3"]
    assert len(list(sync.list())) == 4
