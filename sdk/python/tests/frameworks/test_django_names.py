"""A task runs in its own project, whatever a release does to its name."""

import hashlib
import json
import re

import pytest

from reparto import Client, State, testing

from .backport import ported
from .conftest import WORKER, eventually

INVOICE = """
from django.conf import settings
from reparto.django import task

@task({})
def invoice():
    return getattr(settings, "SITE", "billed")
"""


def test_namespaces_keep_projects_apart(shop, sync):
    shop.append("shop/tasks/bills.py", INVOICE.format(""))
    shop.append("settings.py", "import os\nSITE = OPTIONS['namespace'] = os.environ['SITE']")
    shop.append("settings.py", "entry = {'task': 'shop.tasks.bills.invoice', 'cron': '@yearly'}")
    shop.append("settings.py", "OPTIONS['schedules'] = {'bill': entry}")
    enqueue = """
        from shop.tasks.bills import invoice
        print(invoice.enqueue().id, invoice.using(queue_name="mail").enqueue().id)
        """
    shop.env["SITE"] = "red"
    red = shop.shell(enqueue).split()
    shop.env["SITE"] = "blue"
    shop.start(*WORKER)
    blue = shop.shell(enqueue).split()
    assert sync.wait_many(blue) == [b'"blue"'] * 2
    assert {sync.get(id).state for id in red} == {State.QUEUED}
    assert [sync.get(id).function for id in red] == [
        "red.shop.tasks.bills.invoice",
        "red.django.mail",
    ]
    assert eventually(lambda: [each.id for each in sync.schedules.list()]) == ["blue.django:bill"]
    read = f"""
        from django.tasks import default_task_backend, exceptions
        for id in {blue + red}:
            try:
                print(default_task_backend.get_result(id).return_value)
            except exceptions.TaskResultDoesNotExist:
                print("foreign")
        """
    assert shop.shell(read).split() == ["blue", "blue", "foreign", "foreign"]


@pytest.mark.parametrize(
    ("before", "after", "left"),
    [
        ("", "", "from shop.billing import invoice"),
        ("", "name='shop.tasks.bills.invoice'", "from shop.billing import invoice as moved"),
        ("name='invoice'", "name='invoice'", "from shop.billing import invoice as moved"),
    ],
)
def test_task_survives_a_move(shop, before, after, left):
    shop.append("shop/tasks/bills.py", INVOICE.format(before))
    ids = shop.shell(
        """
        from shop.tasks.bills import invoice
        print([invoice.enqueue().id, invoice.using(queue_name="mail").enqueue().id])
        """
    )
    (shop.root / "shop/tasks/bills.py").write_text(left)
    shop.append("shop/billing.py", INVOICE.format(after))
    shop.start(*WORKER)
    values = shop.shell(
        f"""
        from shop.billing import invoice
        results = [*map(invoice.get_result, {ids.strip()}), invoice.enqueue()]
        print(*(each.wait() for each in results))
        """
    )
    assert values.split() == ["billed"] * 3


def test_worker_needs_no_right_for_a_path_that_only_imports_a_task(shop, tmp_path):
    shop.append("orders/tasks.py", "from shop.tasks import echo")
    patterns, digest = ["shop.*", "django.*"], hashlib.sha256(b"secret").hexdigest()
    site = {"name": "shop", "tokens": [f"sha256:{digest}"], "submit": patterns, "work": patterns}
    (rights := tmp_path / "auth.yaml").write_text(json.dumps({"principals": [site]}))
    with testing.balancer(f"--auth={rights}") as own:
        access = {"address": own.address, "token": "secret"}
        shop.append("settings.py", f"INSTALLED_APPS += ['orders']\nOPTIONS |= {access}")
        shop.start(*WORKER)
        with Client.sync(**access) as sync:
            assert sync.run("shop.tasks.echo", {"args": []}) == b"[[],{}]"
    assert "continues without the earlier names" in shop.log()


@pytest.mark.parametrize(("observe", "mode"), [(True, []), (False, ["--processes=1"])])
def test_worker_finds_the_queues_that_an_empty_list_allows(shop, tmp_path, observe, mode):
    digest, patterns = hashlib.sha256(b"secret").hexdigest(), ["shop.*", "django.*l*"]
    site = {"name": "shop", "tokens": [f"sha256:{digest}"], "submit": ["*"], "work": patterns}
    rights = tmp_path / "auth.yaml"
    rights.write_text(json.dumps({"principals": [site | {"observe": observe}]}))
    with testing.balancer(f"--auth={rights}") as own, Client.sync(own.address, token="secret") as c:
        access = {"address": own.address, "token": "secret"}
        shop.append("settings.py", f"TASKS['default']['QUEUES'] = []\nOPTIONS |= {access}")
        foreign = c.enqueue("django.alien")
        shop.start(*WORKER, *mode)
        enqueue = """
            from shop.tasks import echo
            print(*(echo.using(queue_name=name).enqueue().id for name in ["denied", "late"]))
            """
        denied, late = shop.shell(enqueue).split()
        assert c.wait(late) == b"[[],{}]"
        assert {c.get(id).state for id in (foreign, denied)} == {State.QUEUED}
    assert "does not serve django.denied" in shop.log()


def test_more_tasks_than_a_worker_has_functions(shop, sync):
    many = "".join(f"@task\ndef t{n}(): return {n}\n" for n in range(300))
    shop.append("shop/tasks/many.py", "from django.tasks import task\n" + many)
    report = shop.run(*WORKER, status=2)
    assert re.search("W006.*function_per_task.*CommandError.*function_per_task", report, re.DOTALL)
    meanwhile = [sync.enqueue(f"shop.tasks.many.t{n}") for n in range(300)]
    shop.append("settings.py", "OPTIONS['function_per_task'] = False")
    shop.start(*WORKER)
    assert shop.shell("from shop.tasks.many import t99; print(t99.enqueue().wait())") == "99\n"
    assert sync.wait_many(meanwhile, returns=int) == [*range(300)]


def test_check_says_why_no_worker_would_serve_a_task(shop):
    shop.append("shop/billing.py", INVOICE.format("name='invoice'"))
    enqueue = "manage.py", "shell", "-c", "from shop.billing import invoice; invoice.enqueue()"
    assert ported("InvalidTask: workers can't find the task 'invoice'") in shop.run(
        *enqueue, status=1
    )
    shop.append("settings.py", "TASKS['default']['QUEUES'] = []")
    shop.append("shop/tasks/bills.py", "import only_for_workers")
    report = shop.run("manage.py", "check", "--fail-level", "WARNING")
    for expected in "W004.*QUEUES", "W005.*only_for_workers":
        assert re.search(expected, report), report
    twice = INVOICE.format("name='invoice'") + "from shop.billing import invoice as other"
    (shop.root / "shop/tasks/bills.py").write_text(twice)
    assert re.search("E006.*same name 'invoice'", shop.run("manage.py", "check", status=1))


LIMIT = """
from django.tasks import default_task_backend as backend
from reparto import Limits
from shop.billing import invoice
try:
    backend.client.update_limits(invoice, Limits(max_running=1))
except ValueError as error:
    print(error)
"""


def test_check_and_a_limit_name_the_cure_for_a_task_outside_tasks(shop, sync):
    cure = "import it there and give it a name"
    shop.append("shop/billing.py", INVOICE.format(""))
    shop.append("shop/test_billing.py", INVOICE.format(""))
    shop.append("urls.py", "import shop.billing, shop.test_billing\nurlpatterns = []")
    shop.append("settings.py", "ROOT_URLCONF = 'urls'")
    report = shop.run("manage.py", "check", "--fail-level", "WARNING")
    assert re.search(f"W007.*shop.billing.invoice.*{cure}", report, re.DOTALL), report
    assert "test_billing" not in report
    assert cure in shop.shell(LIMIT)

    (shop.root / "shop/billing.py").write_text(INVOICE.format("name='invoice'"))
    shop.append("shop/tasks/bills.py", "from shop.billing import invoice")
    assert "shop.billing" not in shop.run("manage.py", "check")
    assert shop.shell(LIMIT) == ""
    assert sync.get_limits("invoice").max_running == 1


def test_project_that_has_chosen_shared_functions_gets_no_note(shop):
    shop.append("shop/billing.py", INVOICE.format(""))
    shop.append("shop/tasks/bills.py", "import shop.billing")
    shop.append("settings.py", "OPTIONS['function_per_task'] = False")
    assert "W007" not in shop.run("manage.py", "check")
    assert 'set "function_per_task" to True' in shop.shell(LIMIT)


def test_check_notes_a_shared_function_only_at_the_backend_of_its_task(shop):
    shop.append("settings.py", "TASKS['other'] = dict(ENTRY, OPTIONS=CHOICES | {'namespace': 'b'})")
    shop.append("shop/billing.py", INVOICE.format("backend='other'"))
    shop.append("shop/tasks/bills.py", "import shop.billing")
    report = shop.run("manage.py", "check")
    assert re.findall(r"TASKS\['(\w+)'\]: \(reparto.W007\)", report) == ["other"], report


SEEN = """
import builtins, sys
from django.tasks import task

@task
def seen():
    return "urls" in sys.modules, getattr(builtins, "patched", False)
"""

CALL_COMMAND = """
import django, os
from django.core.management import call_command
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()
call_command("reparto_worker", processes=1, skip_checks=False)
"""


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ([*WORKER, "--slots=1"], [True, True]),
        ([*WORKER, "--processes=1"], [True, True]),
        (["-c", CALL_COMMAND], [True, False]),
    ],
)
def test_task_sees_what_the_command_has_loaded(shop, sync, command, expected):
    shop.append("shop/tasks/probe.py", SEEN)
    shop.append("urls.py", "urlpatterns = []")
    shop.append("settings.py", "ROOT_URLCONF = 'urls'\nTASKS['default']['QUEUES'] = []")
    manage = shop.root / "manage.py"
    manage.write_text("import builtins\nbuiltins.patched = True\n" + manage.read_text())
    shop.start(*command)
    assert sync.run("shop.tasks.probe.seen", returns=list[bool]) == expected
    assert shop.log().count("W004") == 1


OPENS_PORT = """
import builtins, os, socket, sys
if __name__ == "__main__":
    print("manage.py runs")
    builtins.patched = True
    try:
        server = socket.create_server(("127.0.0.1", int(os.environ.get("OWN_PORT", 0))))
    except OSError:
        {}
    os.environ["OWN_PORT"] = str(server.getsockname()[1])
"""


@pytest.mark.parametrize(
    ("if_taken", "rerun"), [("raise", True), ("sys.exit(0)", True), ("raise", False)]
)
def test_processes_run_tasks_if_manage_py_opens_a_port(shop, sync, if_taken, rerun):
    shop.append("shop/tasks/probe.py", SEEN)
    if not rerun:
        shop.append("settings.py", "OPTIONS['rerun_manage_py'] = False")
    manage = shop.root / "manage.py"
    manage.write_text(OPENS_PORT.format(if_taken) + manage.read_text())
    shop.start(*WORKER, "--processes=1")
    _, patched = sync.run("shop.tasks.probe.seen", returns=list[bool])
    assert patched == ("rerun_manage_py" in shop.log()) == rerun
    assert shop.log().count("manage.py runs") == 1 + rerun
