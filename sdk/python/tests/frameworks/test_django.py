import re

import psycopg
import pytest

from reparto import State, Step, outbox_schema

from .backport import ported
from .conftest import WORKER, eventually


def run_tests(project, *classes):
    report = project.run("manage.py", "test", *(f"shop.tests.{name}" for name in classes))
    assert re.search(r"Ran [1-9]", report)


def use_backend(project, path):
    project.append("settings.py", f"TASKS['default']['BACKEND'] = {path!r}")


def test_sdk_imports_no_framework(project):
    loaded = project.run("-c", "import sys, reparto.testing; print(*sys.modules)").split()
    assert "reparto" in loaded and not {"django", "sentry_sdk"} & {*loaded}


def test_expectations_hold_for_djangos_own_backend(shop):
    use_backend(shop, "django.tasks.backends.immediate.ImmediateBackend")
    run_tests(shop, "Interface")


def test_backend_for_tests_needs_no_balancer(shop, database, balancer):
    balancer.process.kill()
    use_backend(shop, "reparto.django.testing.Backend")
    run_tests(shop, "Interface", "Additions", "WithFake")


@pytest.mark.parametrize(("flag", "use_tz"), [("--slots=1", True), ("--processes=1", False)])
def test_worker_runs_tasks_and_keeps_no_connection(shop, database, sync, flag, use_tz):
    shop.append("settings.py", f"USE_TZ = {use_tz}")
    worker = shop.start(*WORKER, flag)
    run_tests(shop, "Interface", "Additions", "WithWorker")
    with psycopg.connect(database, autocommit=True) as db:
        count = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()"
        eventually(lambda: db.execute(count).fetchone() == (1,))
    assert "flaky failed in attempt 2; retry requested" in shop.log()
    assert shop.log().count("KeyError: 'id'") == 1
    if "processes" in flag:
        assert sync.run("shop.tasks.crash_once") == b"null"
    worker.terminate()
    assert worker.wait() == 0


def test_tasks_return_their_connections_to_a_pool(shop, database, sync):
    shop.append("settings.py", "POOL = {'pool': {'min_size': 1, 'max_size': 1}}")
    shop.append("settings.py", "DATABASES['default'] |= {'CONN_MAX_AGE': 0, 'OPTIONS': POOL}")
    shop.start(*WORKER)
    call = {"args": ["SELECT pg_backend_pid()"]}
    ids = sync.enqueue_many(Step(f"shop.tasks.{name}", call) for name in ["query", "aquery"] * 20)
    assert len({*sync.wait_many(ids)}) == 1
    assert sync.run("shop.tasks.lose_connection") == b"1"


def test_worker_serves_its_queues_by_priority(shop, sync):
    other, *ids = shop.shell(
        """
        from shop.tasks import echo, mail
        for each in echo, echo.using(queue_name="mail"), mail.send:
            print(each.enqueue().id)
        """
    ).split()
    shop.env["REPARTO_SLOTS"] = "1"
    shop.start(*WORKER, "--queue=mail")
    sync.wait_many(ids)
    usual, urgent = map(sync.get, ids)
    assert (usual.function, urgent.function) == ("django.mail", "shop.tasks.mail.send")
    assert urgent.finished_at <= usual.attempts[0].started_at
    assert sync.get(other).state is State.QUEUED
    assert "unknown queue 'mial'" in shop.run(*WORKER, "--queue=mial", status=2)


@pytest.mark.parametrize("slots", ["2", "3"])
def test_flag_beside_its_variable_warns_if_they_differ(shop, sync, slots):
    shop.env["REPARTO_SLOTS"] = "2"
    shop.start(*WORKER, "--slots", slots)
    assert sync.run("shop.tasks.mail.send") == b'"sent"'
    assert ("--slots overrides a different value in REPARTO_SLOTS" in shop.log()) == (slots == "3")


def test_worker_reloads_in_development(shop, sync):
    shop.append("settings.py", "DEBUG = True")
    shop.start(*WORKER)
    assert sync.run("shop.tasks.mail.send") == b'"sent"'
    assert shop.log().count(ported("state=SUCCESSFUL")) == 1
    shop.append("shop/tasks/mail.py", "@task\ndef added(): return 1")
    assert sync.run("shop.tasks.mail.added") == b"1"


def test_schedules_follow_the_settings(shop, sync):
    for id in "django:kept", "django:former", "other":
        sync.schedules.put(id, Step("f"), cron="@daily", paused=True)
    entry = {"task": "shop.tasks.echo", "args": [1], "cron": "@yearly", "using": {"key": "acme"}}
    shop.append("settings.py", f"OPTIONS['schedules'] = {{'kept': {entry}}}")
    shop.start(*WORKER)
    eventually(lambda: [each.id for each in sync.schedules.list()] == ["django:kept", "other"])
    kept = sync.schedules.get("django:kept")
    assert (kept.paused, kept.time_zone, kept.key) == (True, "Europe/Madrid", "acme")
    assert sync.wait(sync.schedules.trigger(kept.id).task_id) == b"[[1],{}]"
    shop.append("settings.py", "OPTIONS['schedules']['kept']['cron'] = '0 0 * * someday'")
    assert "can't put the schedule django:kept" in shop.run(*WORKER, status=1)


def test_outbox_can_be_switched_on_later(shop, database):
    assert "0001_outbox" not in shop.run("manage.py", "migrate")
    shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
    assert "0001_outbox... OK" in shop.run("manage.py", "migrate")
    with psycopg.connect(database) as db:
        version = db.execute("SELECT reparto_outbox.schema_version()").fetchone()
        assert version == (8,), "a new version needs a file in reparto/django/migrations"
    ids = shop.shell("from shop import tests; print(tests.before_relay())")
    shop.relay(database)
    shop.start(*WORKER)
    shop.shell(f"from shop import tests; tests.with_relay{ids}")


def test_migrate_accepts_the_outbox_of_another_role(shop, database):
    with psycopg.connect(database) as db:
        db.execute(outbox_schema())
        db.execute("CREATE ROLE web LOGIN; GRANT ALL ON SCHEMA public TO web")
        db.execute("GRANT USAGE ON SCHEMA reparto_outbox TO web")
    shop.append(
        "settings.py", "OPTIONS['outbox'] = 'default'; DATABASES['default']['USER'] = 'web'"
    )
    assert "0001_outbox... OK" in shop.run("manage.py", "migrate")


MISTAKES = [
    ({"adress": "x"}, "E001.*did you mean 'address'"),
    ({"outbox": True}, "E001.*invalid outbox True"),
    ({"defaults": {"max_attempts": 101}}, "E001.*1 to 100"),
    ({"defaults": {"retention": "soon"}}, "E001.*retention"),
    ({"defaults": {"name": "one"}}, "E001.*'name'"),
    ({"defaults": {"retry_database_errors": "false"}}, "E001.*True or False"),
    ({"namespace": "a.b"}, "E001.*invalid namespace"),
    ({"call_timeout": "soon"}, "E001.*call_timeout"),
    ({"address": "balancer.invalid:1", "token": "t", "insecure": "false"}, "E003.*unencrypted"),
    ({"prefix": "a b"}, "E002.*invalid function"),
    ({"worker": {"slot": 1}}, "E003.*did you mean 'slots'"),
    ({"configure_worker": "shop.missing"}, "E003.*missing"),
    ({"token_file": "absent"}, "W002.*absent"),
    ({"outbox": "other"}, "E004.*DATABASES"),
    ({"outbox": "default"}, "E004.*not PostgreSQL"),
    ({"schedules": {"a": {"task": "shop.tasks.ehco", "every": 60}}}, "E005.*ehco"),
    ({"schedules": {"a": {"task": "shop.tasks.echo"}}}, "E005.*cron"),
    ({"schedules": {"a": {"task": "shop.tasks.echo", "cron": "1 2 * *"}}}, "E005.*weekday"),
    ({"schedules": {"a": {"task": "shop.tasks.echo", "cron": "*/90 24 * * *"}}}, "E005.*hour is"),
    ({"schedules": {"a": {"task": "shop.tasks.flaky", "every": 60}}}, "E005.*'failures'"),
    ({"address": "redis://broker.invalid/0"}, "E003.*invalid address"),
    ({}, "W001.*INSTALLED_APPS"),
]


def test_check_reports_wrong_settings(shop):
    shop.append("settings.py", "OPTIONS['address'] = 'grpcs://tasks.invalid'")
    assert "no issues" in shop.run("manage.py", "check")
    shop.append(
        "settings.py", "INSTALLED_APPS.remove('reparto.django')\nimport django.tasks.checks"
    )
    for n, (options, _) in enumerate(MISTAKES):
        shop.append("settings.py", f"TASKS['{n}'] = dict(ENTRY, OPTIONS=CHOICES | {options})")
    report = shop.run("manage.py", "check", status=1)
    for n, (_, expected) in enumerate(MISTAKES):
        assert re.search(rf"TASKS\['{n}'\]: \(reparto.{expected}", report), report


def test_command_under_a_fake_takes_no_real_task(shop, sync):
    shop.append(
        "shop/hooks.py",
        """
        import asyncio
        def configure(worker):
            async def visit():
                await worker.ready()
                worker.stop()
            worker.job("mail")(lambda: None)
            worker.on_start(lambda: visits.append(asyncio.create_task(visit())))
        visits = []
        """,
    )
    shop.append("settings.py", "OPTIONS['configure_worker'] = 'shop.hooks.configure'")
    real = sync.enqueue("mail")
    log = shop.shell(
        """
        from django.core.management import call_command
        from reparto.testing import FakeSyncClient
        with FakeSyncClient().intercept():
            call_command("reparto_worker")
        """
    )
    assert "does not connect, since a fake intercepts" in log
    assert not sync.get(real).attempts
