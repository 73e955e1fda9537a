"""When a task is sent, and what its sender sees meanwhile."""

import signal
from typing import Any

import psycopg
import pytest

from .backport import ported
from .conftest import WORKER, eventually

ON_COMMIT = """
from asgiref.sync import async_to_sync
from django.db import transaction
from django.tasks import default_task_backend as backend
from django.test import SimpleTestCase
from shop.tasks import echo
from shop.tests import signals

def stored():
    return {task.id for task in backend.client.list()}

expect = SimpleTestCase().assertRaisesMessage
with transaction.atomic():
    with transaction.atomic("other"):
        first = echo.enqueue(1)
        second = async_to_sync(echo.aenqueue)(first)
    with transaction.atomic():
        echo.enqueue("undone")
        transaction.set_rollback(True)
    expect(ValueError, "delay", echo.using(delay="soon").enqueue)
    expect(RuntimeError, "not committed", first.wait)
    assert not stored()
assert stored() == {first.id, second.id} and signals(first) == ["READY"]
assert first == echo.get_result(first.id)

with transaction.atomic():
    with transaction.atomic("other"):
        echo.enqueue("undone in one of two")
        transaction.set_rollback(True, "other")
at_once = echo.enqueue()
assert stored() == {first.id, second.id, at_once.id}

original = echo.using(unique="v").enqueue(1)
with transaction.atomic():
    duplicate = echo.using(unique="v").enqueue(2)
assert original.id == duplicate.id == echo.using(unique="v").enqueue(3).id
"""


def test_enqueue_on_commit(shop):
    shop.append("settings.py", "OPTIONS['enqueue_on_commit'] = True")
    shop.append("settings.py", "DATABASES['other'] = {**DATABASES['default']}")
    shop.shell(ON_COMMIT)


WITHOUT_BALANCER = """
import asyncio, concurrent.futures, reparto
from shop.tasks import echo

class NoExecutor(concurrent.futures.ThreadPoolExecutor):
    def submit(self, *args):
        raise AssertionError("a call uses the executor of the event loop")

async def main():
    asyncio.get_running_loop().set_default_executor(NoExecutor())
    calls = [call for _ in range(100) for call in (echo.aenqueue(), echo.aget_result("a"))]
    errors = await asyncio.gather(*calls, return_exceptions=True)
    print(*{error.reason for error in errors[::2]}, *{error.reason for error in errors[1::2]})

asyncio.run(main())
for call in echo.enqueue, lambda: echo.get_result("a"):
    try:
        call()
    except reparto.NoVerdict as error:
        print(error.reason)
"""


@pytest.mark.parametrize("state", ["down", "frozen"])
def test_calls_end_at_the_call_timeout_and_share_no_thread(shop, balancer, state):
    settings = {"call_timeout": 0.5, "connect_timeout": "1h", "enqueue_on_commit": True}
    shop.append("settings.py", f"OPTIONS |= {settings}")
    balancer.process.send_signal(signal.SIGKILL if state == "down" else signal.SIGSTOP)
    try:
        reasons = shop.shell(WITHOUT_BALANCER).split()
    finally:
        balancer.process.kill()
    assert {*reasons} <= {"NO_CONNECTION", "FATE_UNKNOWN"}, reasons
    assert reasons[-1] == "NO_CONNECTION"
    assert state == "down" or reasons[-2] == "FATE_UNKNOWN"


def test_call_timeout_does_not_apply_in_a_task(shop, sync):
    shop.append("settings.py", "OPTIONS['call_timeout'] = 1e-6")
    shop.append("shop/tasks/mail.py", "@task\ndef again(): return send.enqueue().id")
    shop.start(*WORKER)
    assert sync.wait(sync.run("shop.tasks.mail.again", returns=Any)) == b'"sent"'


def test_row_in_the_outbox_hides_no_outcome(shop, database):
    def refusals():
        with psycopg.connect(database) as db:
            return db.execute("SELECT refusal FROM reparto_outbox.task").fetchall()

    read = "from shop.tasks import echo; r = echo.get_result('once'); print(r.status, r.wait(1000))"
    enqueue = "from shop.tasks import echo; r = echo.using(id='once').enqueue({})"
    shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
    shop.run("manage.py", "migrate")
    shop.shell(enqueue.format(1) + "; assert r == echo.get_result(r.id)")
    relay = shop.relay(database)
    shop.start(*WORKER)
    shop.shell(enqueue.format("'other'"))
    eventually(lambda: ["CONFLICT" in str(each) for each in refusals()] == [True])
    assert shop.shell(read).endswith("[[1], {}]\n")
    relay.kill()
    relay.wait()
    shop.shell(enqueue.format(1))
    assert shop.shell(read) == ported("SUCCESSFUL [[1], {}]\n")


SIGNALS = """
import contextlib
from django.db import transaction
from shop.tasks import echo

with transaction.atomic():
    result = echo.using(id="a").enqueue()
    result.send("message", "kept")
with contextlib.suppress(KeyError), transaction.atomic():
    result.send("message", "undone")
    raise KeyError
"""


@pytest.mark.parametrize(("outbox", "values"), [(True, [b"kept"]), (False, [b"kept", b"undone"])])
def test_signal_follows_its_transaction_only_with_the_outbox(shop, database, sync, outbox, values):
    if outbox:
        shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
        shop.run("manage.py", "migrate")
    shop.shell(SIGNALS)
    if outbox:
        shop.relay(database)
        with psycopg.connect(database, autocommit=True) as db:
            eventually(lambda: not db.execute("SELECT FROM reparto_outbox.signal").rowcount)
    assert [each.value for each in sync.get("a", steps=True, payload=True).signals] == values


MIGRATION = """
from django.db import migrations
from shop.tasks import echo

class Migration(migrations.Migration):
    dependencies = {}
    operations = [migrations.RunPython(lambda *_: echo.enqueue())]
"""


@pytest.mark.parametrize("dependencies", [[], [("reparto", "0002_manual_tasks")]])
def test_data_migration_may_enqueue(shop, database, dependencies):
    shop.append("accounts/__init__.py", "")
    shop.append("accounts/migrations/__init__.py", "")
    shop.append("accounts/migrations/0001_fill.py", MIGRATION.format(dependencies))
    shop.append("settings.py", "INSTALLED_APPS += ['accounts']")
    shop.run("manage.py", "migrate")  # without the option, as with the settings for tests
    shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
    with psycopg.connect(database, autocommit=True) as db:
        db.execute("DELETE FROM django_migrations WHERE app = 'accounts'")
        shop.run("manage.py", "migrate")
        assert db.execute("SELECT count(*) FROM reparto_outbox.task").fetchone() == (1,)


def test_text_that_a_task_returns_reaches_a_client_without_quotes(shop, sync):
    shop.append("shop/tasks/jobs.py", "from django.tasks import task")
    shop.append("shop/tasks/jobs.py", "@task\ndef name(): return 'Ada'")
    shop.start(*WORKER)
    assert sync.run("shop.tasks.jobs.name", returns=str) == "Ada"
    shop.shell(
        """
        from shop.tasks.jobs import name
        assert name.enqueue().wait() == "Ada"
        name.using(id="asked", manual=True).enqueue().answer("Bob")
        """
    )
    assert sync.wait("asked", returns=str) == "Bob"
