"""Finished work is not repeated, and Django's signals agree with the balancer."""

import psycopg
import pytest
from conftest import PATIENCE

from reparto import Client, TaskFailed, testing

from .backport import ported
from .conftest import WORKER, eventually

TASKS = """
import time
from pathlib import Path

from django.db import OperationalError
from reparto import current_context
from reparto.django import task

def hold(name):
    with open("runs", "a") as file:
        print(name, file=file)
    while not Path("release").exists():
        time.sleep(0.01)
    return "sent"

@task(attempt_timeout="1s")
def invoice():
    return hold("invoice")

@task(attempt_timeout="1s", retry_while_running=True)
def eager():
    return hold("eager")

@task(attempt_timeout="1s", max_attempts=1)
def last():
    return hold("last")

@task
def cancelled():
    return hold("cancelled")

@task(attempt_timeout="1s")
def stops():
    if (ctx := current_context()).attempt == 1:
        ctx.sleep(100)

@task
def export(size):
    return "x" * size

@task
def deferred():
    pass

@task(retry_database_errors=False)
def fragile():
    raise OperationalError

@task(retry_on=TimeoutError)
async def saga(is_named):
    ctx = current_context()
    try:
        await ctx.step("charge", lambda: 1 / (ctx.attempt - 1))
        return "charged"
    except ZeroDivisionError:
        await ctx.step("release", int)
    if ctx.attempt == 1:
        raise TimeoutError if is_named else OperationalError
    return "released"

def configure(worker):
    @worker.middleware
    def commit(ctx, payload, call_next):
        result = call_next(ctx, payload)
        if ctx.function.endswith("deferred"):
            raise ValueError("the commit has failed")
        return result
"""


@pytest.fixture
def enqueue(shop):
    shop.append("shop/tasks/jobs.py", TASKS)
    shop.append("runs", "")

    def enqueue(*calls):
        ids = ", ".join(f"jobs.{call}.id" for call in calls)
        return shop.shell(f"from shop.tasks import jobs; print({ids})").split()

    return enqueue


def last_signal(shop, id):
    def finished():
        statuses = (shop.root / f"{id}.signals").read_text().split()
        return [status for status in statuses if status not in ("READY", "RUNNING")]

    [status] = eventually(finished)
    return status


def test_task_that_outlasts_its_timeout_runs_once(shop, sync, enqueue):
    def runs():
        return (shop.root / "runs").read_text().split()

    shop.start(*WORKER, "--slots=1")
    [invoice] = enqueue("invoice.enqueue()")
    eventually(runs)
    shop.start(*WORKER, "--slots=32")  # only the balancer knows of the first
    eager, last, cancelled, stops = enqueue(
        *(f"{name}.enqueue()" for name in ["eager", "last", "cancelled", "stops"])
    )
    eventually(lambda: sync.explain(invoice).stuck and sync.explain(last).stuck)
    eventually(lambda: runs().count("eager") >= 2 and "cancelled" in runs())
    assert sync.wait(stops) == b"null"
    sync.cancel(cancelled)
    eventually(lambda: sync.explain(cancelled).stuck)
    (shop.root / "release").touch()
    assert sync.wait_many([invoice, last]) == [b'"sent"'] * 2
    assert runs().count("invoice") == 1
    statuses = [last_signal(shop, id) for id in (invoice, last, cancelled)]
    assert statuses == [ported("SUCCESSFUL"), ported("SUCCESSFUL"), "FAILED"]


@pytest.mark.parametrize("flag", ["--slots=1", "--processes=1"])
def test_signal_and_log_report_what_happens_after_the_return(shop, sync, enqueue, flag):
    shop.append("settings.py", "OPTIONS['configure_worker'] = 'shop.tasks.jobs.configure'")
    shop.start(*WORKER, flag)
    ids = enqueue("export.enqueue(4 << 20)", "deferred.enqueue()", "fragile.enqueue()")
    for id, expected in zip(ids, ["RESULT_TOO_LARGE", "commit", "OperationalError"], strict=True):
        with pytest.raises(TaskFailed, match=expected):
            sync.wait(id)
        assert last_signal(shop, id) == "FAILED"
        assert len(sync.get(id).attempts) == 1
    assert ported("SUCCESSFUL") not in shop.log()


def test_outage_of_the_database_repeats_no_handled_step(shop, sync, enqueue):
    shop.start(*WORKER)
    ids = enqueue("saga.enqueue(False)", "saga.enqueue(True)")
    assert sync.wait_many(ids) == [b'"released"', b'"released"']
    assert "released" in saga_in_the_test_backend(shop)


def test_keep_failures_holds_in_the_worker_and_in_the_test_backend(shop, sync, enqueue):
    options = "TASKS['default'].setdefault('OPTIONS', {})"
    shop.append("settings.py", f"{options}['worker'] = {{'keep_failures': False}}")
    shop.start(*WORKER)
    assert sync.wait_many(enqueue("saga.enqueue(True)")) == [b'"charged"']
    assert "charged" in saga_in_the_test_backend(shop)


def saga_in_the_test_backend(shop):
    shop.append("settings.py", "TASKS['default']['BACKEND'] = 'reparto.django.testing.Backend'")
    run = "r = saga.enqueue(True); saga.get_backend().drain(); r.refresh(); print(r.return_value)"
    return shop.shell(f"from shop.tasks.jobs import saga; {run}").splitlines()


def test_large_result_is_uploaded_once(shop, enqueue, tmp_path):
    with_blobs = testing.balancer(f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0")
    with with_blobs as own, Client.sync(own.address) as sync:
        shop.env["REPARTO_BALANCER"] = own.address
        shop.start(*WORKER)
        [id] = enqueue("export.enqueue(4 << 20)")
        assert len(sync.wait(id)) == (4 << 20) + 2
    assert last_signal(shop, id) == ported("SUCCESSFUL")
    files = [each for each in (tmp_path / "blobs").rglob("*") if each.is_file()]
    assert sum(each.stat().st_size > 4 << 20 for each in files) == 1


@pytest.mark.parametrize(("pool", "warns"), [(True, False), ({"max_size": 7}, True)])
def test_pool_has_a_connection_for_each_slot(shop, database, sync, pool, warns):
    entry = {"CONN_MAX_AGE": 0, "OPTIONS": {"pool": pool}}
    shop.append("settings.py", f"DATABASES['default'] |= {entry}")
    shop.start(*WORKER)
    together = 7 if warns else 8
    with psycopg.connect(database, autocommit=True) as db:
        db.execute("SELECT pg_advisory_lock(1)")
        call = {"args": ["SELECT 1 FROM pg_advisory_xact_lock(1)"]}
        ids = [sync.enqueue("shop.tasks.query", call) for _ in range(8)]
        waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted"
        eventually(lambda: db.execute(waiting).fetchone() == (together,))
    assert sync.wait_many(ids) == [b"1"] * 8
    assert ("has 7 connections for 8 slots" in shop.log()) == warns


@pytest.mark.parametrize("flags", [["--failed-retention=30d"]])
@pytest.mark.parametrize("has_outbox", [False, True])
def test_failure_is_kept_for_the_balancers_time_unless_named(shop, sync, request, has_outbox):
    if has_outbox:
        database = request.getfixturevalue("database")
        shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
        shop.run("manage.py", "migrate")
        shop.relay(database)
    ids = shop.shell(
        """
        from shop.tasks import echo
        for options in {}, {"retention": "1h"}, {"failed_retention": "7d"}:
            print(echo.using(time_to_live="1ms", **options).enqueue().id)
        """
    ).split()
    for id, days in zip(ids, [30, 30, 7], strict=True):
        sync.wait_for_arrival(id, timeout=PATIENCE)
        ended = eventually(lambda id=id: (info := sync.get(id)).done and info)
        assert ((ended.forget_at - ended.finished_at).days, ended.metadata) == (days, {})
