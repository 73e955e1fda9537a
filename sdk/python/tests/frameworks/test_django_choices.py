"""A project chooses its namespace, and what a transaction does to its tasks and signals."""

import re

from .conftest import WORKER, Project

ENQUEUE = "from shop.tasks import echo; echo.enqueue()"

#: OPTIONS, and the options that the check demands for them.
ENTRIES = [
    ({}, ["namespace", "enqueue_on_commit"]),
    ({"namespace": None, "enqueue_on_commit": None}, ["namespace", "enqueue_on_commit"]),
    ({"prefix": "red", "enqueue_on_commit": True}, ["namespace"]),
    ({"namespace": "shop", "outbox": ""}, ["enqueue_on_commit"]),
    ({"namespace": "shop", "outbox": "default"}, []),
    ({"namespace": "", "enqueue_on_commit": False}, []),
]

LISTENER = """
from reparto import current_context
from reparto.django import task

@task
def listen():
    return current_context().receive("first", "paid", returns=object)
"""

IMPORTS = """
import contextlib, pytest
from django.db import transaction
from shop.tasks.jobs import listen

@contextlib.contextmanager
def rolled_back():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)
"""

ON_COMMIT = """
waiting = listen.enqueue()
with rolled_back():
    waiting.send("paid", "lost")
with transaction.atomic():
    with rolled_back():
        waiting.send("paid", "lost")
    receipt = {"cents": 1}
    waiting.send("paid", receipt)
    receipt["cents"] = 2
    pytest.raises(TypeError, waiting.send, "paid", object())
    pytest.raises(RuntimeError, waiting.wait).match("wait after the commit")
assert waiting.wait() == {"cents": 1}

original = listen.using(unique="a").enqueue()
with transaction.atomic():
    new, duplicate = listen.enqueue(), listen.using(unique="a").enqueue()
    new.send("paid", "new")
    duplicate.send("paid", "duplicate")
assert (new.wait(), original.wait()) == ("new", "duplicate")

outside = listen.enqueue()
with rolled_back():
    outside.send("paid", "lost")
outside.send("paid", "at once")
assert outside.wait() == "at once"
"""

AT_ONCE = """
with rolled_back():
    alert = listen.enqueue()
    alert.send("paid", "alert")
    assert alert.wait() == "alert"
"""


def test_check_demands_the_missing_choices_in_one_error(shop: Project) -> None:
    for n, (options, _) in enumerate(ENTRIES):
        shop.append("settings.py", f"TASKS['{n}'] = dict(ENTRY, OPTIONS={options})")
    report = shop.run("manage.py", "check", status=1)
    for n, (_, demanded) in enumerate(ENTRIES):
        errors = re.findall(rf"TASKS\['{n}'\]: \(reparto.E001\).*", report)
        assert len(errors) == bool(demanded), report
        assert re.findall(r'set "(\w+)"', "".join(errors)) == demanded
    assert 'to "" if you have stored tasks' in report


def test_without_choices_nothing_is_enqueued_or_run(shop: Project, sync) -> None:
    shop.append("settings.py", "del TASKS['default']['OPTIONS']")
    for command in ("manage.py", "shell", "-c", ENQUEUE), (*WORKER, "--skip-checks"):
        assert re.search('set "namespace".*set "enqueue_on_commit"', shop.run(*command, status=1))
    assert not list(sync.list())
    shop.append("settings.py", "TASKS['default']['BACKEND'] = 'reparto.django.testing.Backend'")
    shop.run("manage.py", "check")
    shop.shell(ENQUEUE)


def test_signal_waits_for_the_commit_as_a_task_does(shop: Project) -> None:
    shop.append("shop/tasks/jobs.py", LISTENER)
    shop.start(*WORKER)
    shop.shell(IMPORTS + AT_ONCE)
    shop.append("settings.py", "OPTIONS['enqueue_on_commit'] = True")
    shop.shell(IMPORTS + ON_COMMIT)
