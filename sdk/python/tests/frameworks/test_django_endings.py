"""Tests that the Django guide's `Job` model records every way in which a task can end.

If the worker survives, Django's signal `task_finished` must report the end too.
"""

import psycopg
import pytest

from .backport import ported
from .conftest import WORKER, eventually

TASKS = """
import os, signal, sys, time
from pathlib import Path
from django.db import connection
from django.dispatch import receiver
from django.tasks.signals import task_finished
from reparto import Backoff, Fail
from shop import tracking
from shop.models import Job

@task(retry_on=Exception, max_attempts=2, backoff=Backoff(initial="1ms"), retry_while_running=True)
def work(how):
    ctx = current_context()
    Path(ctx.task_id).touch()
    if how == "error":
        raise KeyError
    if how == "fail":
        raise Fail("no", reason="REFUSED")
    if how == "disconnect":
        connection.cursor().execute("SELECT pg_terminate_backend(pg_backend_pid())")
    if how == "hang":
        time.sleep(1000)
    if how == "sleep":
        ctx.sleep(1000)
    if how == "advance" and ctx.attempt == 2:
        ctx.step("progress", int)  # saving a step resets the count of attempts
    if how == "crash" or how == "advance" and ctx.attempt < 3:
        os.kill(os.getpid(), signal.SIGKILL)

@receiver(task_finished)
def note(task_result, **kwargs):
    assert Job.objects.get(id=task_result.id).args == task_result.args
    assert task_result.started_at <= task_result.finished_at
    assert (task_result.status == "FAILED") == bool(sys.exc_info()[0])
    with open(f"{task_result.id}.signals", "a") as file:
        print(task_result.status, task_result.attempts, len(task_result.errors), file=file)

def configure(worker):
    tracking.configure(worker)

    @worker.on_error(cancellations=True)
    def hook(ctx, error):
        with open(f"{ctx.task_id}.errors", "a") as file:
            print(type(error).__name__, file=file)

def start(how, **options):
    print(tracking.start(work.using(**options), how).id)
"""


@pytest.fixture
def flags():
    return ["--max-lost-durable=1", "--claim-window=1s"]


class Site:
    """The Django project from the guide, with the database that has its table of jobs."""

    def __init__(self, project, db):
        self.project, self.db = project, db

    def start(self, *calls):
        lines = ["from shop.tasks import start", *(f"start({call})" for call in calls)]
        return self.project.shell("\n".join(lines)).split()

    def outcome(self, id):
        query = "SELECT state, reason FROM shop_job WHERE id = %s AND state <> 'PENDING'"
        return " ".join(eventually(lambda: self.db.execute(query, [id]).fetchone())).strip()

    def lines(self, name):
        file = self.project.root / name
        return file.read_text().splitlines() if file.exists() else []

    def expect(self, id, outcome, signal, errors):
        """Check a task's `Job` row, its `task_finished` signal, and the errors given to `on_error`.

        `signal` is "STATUS ATTEMPTS NUMBER_OF_ERRORS".
        """
        assert self.outcome(id) == outcome
        assert eventually(lambda: self.lines(f"{id}.signals")) == [ported(signal)]
        eventually(lambda: len(self.lines(f"{id}.errors")) >= len(errors))
        assert self.lines(f"{id}.errors") == errors


@pytest.fixture
def site(project, database):
    project.add_guide("django.md")
    project.append("shop/tasks.py", TASKS)
    options = "TASKS['default']['OPTIONS']"
    project.append("settings.py", f"{options}['configure_worker'] = 'shop.tasks.configure'")
    project.append("settings.py", f"del {options}['call_timeout']")
    project.run("manage.py", "makemigrations", "shop")
    project.run("manage.py", "migrate")
    with psycopg.connect(database, autocommit=True) as db:
        yield Site(project, db)


@pytest.mark.parametrize("flag", ["--slots=8", "--processes=1"])
def test_worker_reports_what_it_survives(site, project, sync, flag):
    project.start(*WORKER, flag)
    good, error, fail, disconnect = site.start("'good'", "'error'", "'fail'", "'disconnect'")
    site.expect(good, "SUCCEEDED", "SUCCESSFUL 1 0", [])
    site.expect(error, "FAILED HANDLER_ERROR", "FAILED 2 2", ["KeyError"] * 2)
    site.expect(fail, "FAILED REFUSED", "FAILED 1 1", ["Fail"])
    site.expect(disconnect, "FAILED HANDLER_ERROR", "FAILED 2 2", ["OperationalError"] * 2)

    [timeout] = site.start("'hang', attempt_timeout=2, max_attempts=1")
    # The timeout may kill the handler's process, so wait until the worker can run tasks again. To
    # do so, wait for the outcome in the `Job` row: the worker must run another task to write it.
    assert site.outcome(timeout)
    expiry, *cancelled = site.start("'hang', time_to_live=3", "'hang'", "'sleep'")
    for id in cancelled:
        eventually((project.root / id).exists)
        sync.cancel(id)
    site.expect(timeout, "FAILED ATTEMPT_TIMEOUT", "FAILED 1 1", ["TimeoutError"])
    site.expect(expiry, "EXPIRED TASK_EXPIRED", "FAILED 1 1", ["TimeoutError"])
    for id in cancelled:
        site.expect(id, "CANCELLED TASK_CANCELLED", "FAILED 1 1", ["CancelledError"])


def test_parent_reports_only_the_last_crash_as_the_end(site, project):
    project.start(*WORKER, "--processes=1")
    crash, advance = site.start("'crash'", "'advance'")
    site.expect(crash, "FAILED PROCESS_DIED", "FAILED 2 2", ["ProcessDied"] * 2)
    site.expect(advance, "SUCCEEDED", "SUCCESSFUL 3 2", ["ProcessDied"] * 2)


def test_model_learns_of_ends_that_no_worker_sees(site, project, sync):
    lost, waiting = site.start("'crash'", "'good', delay='1h'")
    for _ in range(2):
        project.start(*WORKER).wait()
    dependent, expired = site.start(f"'good', after='{waiting}'", "'good', time_to_live=1")
    sync.cancel(waiting)
    eventually(lambda: sync.get(expired).done and sync.get(lost).done)
    project.start(*WORKER)
    assert [site.outcome(id) for id in (lost, waiting, dependent, expired)] == [
        "FAILED WORKER_LOST",
        "CANCELLED TASK_CANCELLED",
        "CANCELLED DEPENDENCY_FAILED",
        "EXPIRED TASK_EXPIRED",
    ]
    eventually(lambda: len([*sync.schedules.list()]) == 2)
    assert site.outcome(sync.schedules.trigger("mysite.django:nightly").task_id) == "SUCCEEDED"


def test_outbox_carries_the_callback(site, project, database):
    project.append("settings.py", "TASKS['default']['OPTIONS']['outbox'] = 'default'")
    project.run("manage.py", "migrate")
    project.relay(database)
    project.start(*WORKER)
    assert site.outcome(*site.start("'fail'")) == "FAILED REFUSED"


IN_A_TEST = """
from django.db import connection, transaction
from shop.tasks import Job, start, work
with transaction.atomic():
    start("fail")
    work.get_backend().drain()
    assert Job.objects.get().reason == "REFUSED"
"""


def test_backend_for_tests_runs_the_callback_in_the_tests_transaction(site, project):
    project.append("settings.py", "TASKS['default']['BACKEND'] = 'reparto.django.testing.Backend'")
    project.shell(IN_A_TEST)
