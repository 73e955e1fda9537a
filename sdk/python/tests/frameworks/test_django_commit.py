"""A commit loses no task that `enqueue` has accepted."""

import psycopg

from reparto.testing import Balancer

from .conftest import WORKER, Project

IMPORTS = """
from datetime import timedelta
import pytest
from django.db import transaction
from django.tasks import default_task_backend as backend
from django.tasks.exceptions import InvalidTask
from django.utils import timezone
from reparto import Backoff, NoVerdict
from shop.tasks import echo
"""

FOLLOW_UPS = """
unique = echo.using(unique="a", manual=True)
original = unique.enqueue()
with transaction.atomic():
    one, two = unique.enqueue(), unique.enqueue()
    unique.using(id="chosen").enqueue()
    first = echo.using(unique="b").enqueue()
    ways = one, one.id, str(one.id), "chosen", [one, two, original]
    waiting = [echo.using(after=after).enqueue() for after in ways]
    joined = echo.enqueue([one, first], named=two)
    later = echo.using(after=one)
waiting += [later.enqueue(), echo.using(after=[one, two]).enqueue()]
assert {each.info().state.name for each in waiting} == {"SCHEDULED"}
assert joined == echo.get_result(joined.id)
original.answer(7)
assert joined.wait() == [[[7, [[], {}]]], {"named": 7}]
assert all(each.wait() == [[], {}] for each in waiting)
"""


def test_follow_up_of_a_duplicate_waits_for_the_original(shop: Project) -> None:
    shop.append("settings.py", "OPTIONS['enqueue_on_commit'] = True")
    shop.start(*WORKER)
    shop.shell(IMPORTS + FOLLOW_UPS)


IN_OUTBOX = """
with transaction.atomic():
    result = echo.using(unique="a").enqueue()
    pytest.raises(InvalidTask, echo.using(after=result).enqueue)
    pytest.raises(InvalidTask, echo.using(after=str(result.id)).enqueue)
    pytest.raises(InvalidTask, result.send, "signal")
    echo.enqueue(echo.using(id="a").enqueue())
pytest.raises(InvalidTask, echo.enqueue, [result]).match("an id in place of unique")
"""


def test_outbox_refuses_the_follow_up_of_a_unique_task(shop: Project, database: str) -> None:
    shop.append("settings.py", "OPTIONS['outbox'] = 'default'")
    shop.run("manage.py", "migrate")
    shop.shell(IMPORTS + IN_OUTBOX)
    with psycopg.connect(database) as db:
        assert db.execute("SELECT FROM reparto_outbox.task").rowcount == 3


LIMITS = r"""
now = timezone.now()
for options in [
    {"unique": "x" * 129}, {"unique": "a\x85"}, {"unique_until_start": True},
    {"unique": "a", "after": echo.enqueue()}, {"key": "ñ" * 65}, {"max_attempts": 101},
    {"id": "a b"}, {"id": "a@finish-1"}, {"id": "a", "after": "a"}, {"after": "a b"},
    {"after": [*map(str, range(10_001))]}, {"metadata": {"": "a"}},
    {"metadata": {"a": "x" * 16384}}, {"retention": 0.5}, {"failed_retention": 0.5},
    {"backoff": Backoff(initial="25h")}, {"backoff": Backoff(maximum="25h")},
    {"backoff": Backoff(multiplier=0.5)}, {"backoff": Backoff(jitter=2)},
    {"delay": 1, "run_after": now}, {"expire_at": now},
    {"delay": "2h", "expire_at": now + timedelta(hours=1)},
]:
    print(str(options)[:80])
    real = pytest.raises(NoVerdict, echo.using(**options).enqueue).value
    with transaction.atomic():
        early = pytest.raises(NoVerdict, echo.using(**options).enqueue).value
    assert (early.code, early.reason) == (real.code, real.reason), (early, real)

with transaction.atomic():
    most = Backoff(initial="24h", multiplier=100, jitter=1)
    result = echo.using(unique="x" * 128, key=" a\n", retention=1, backoff=most).enqueue()
assert result.info().key == "a"

from reparto.testing import FakeSyncClient
pytest.raises(NoVerdict, FakeSyncClient().enqueue, "f", unique="x" * 200).match("128 bytes")
"""

SETTINGS = """
def strip_key(task):
    task.key = task.key and task.key.strip()
OPTIONS |= {"enqueue_on_commit": True, "middleware": [strip_key]}
"""


def test_fixed_limits_are_checked_before_the_commit(shop: Project) -> None:
    shop.append("settings.py", SETTINGS)
    shop.shell(IMPORTS + LIMITS)


REFUSALS = """
import contextlib
from django.tasks.signals import task_enqueued

def stored():
    return {each.id for each in backend.client.list()}

def failing_receiver(task_result, **kwargs):
    if task_result.id == "announced":
        raise KeyError

task_enqueued.connect(failing_receiver)
echo.using(id="taken").enqueue(1)
with pytest.raises(NoVerdict, match="PAYLOAD"), transaction.atomic():
    large = echo.enqueue("x" * 4_000_000)
    echo.using(id="a").enqueue()
    echo.enqueue(large)
    echo.enqueue("x" * 9_000_000)
    echo.enqueue(echo.using(id="taken").enqueue(2))
    echo.using(id="announced").enqueue()
    transaction.on_commit(transaction.atomic(lambda: echo.using(id="nested").enqueue()))
    echo.using(id="b").enqueue()
    with contextlib.suppress(KeyError), transaction.atomic():
        echo.using(id="rolled-back").enqueue()
        raise KeyError
assert stored() == {"taken", "a", "announced", "nested", "b"}, stored()
with transaction.atomic():
    echo.enqueue()
"""


def test_refused_task_costs_its_commit_no_other(shop: Project) -> None:
    shop.append("settings.py", "OPTIONS['enqueue_on_commit'] = True")
    assert shop.shell(IMPORTS + REFUSALS).count("has failed after its commit") == 6


OUTAGE = """
import settings
with pytest.raises(NoVerdict), transaction.atomic():
    for _ in range(5):
        echo.enqueue()
assert 1 <= len(settings.sent) <= 2
"""


def test_commit_does_not_wait_for_each_task_in_an_outage(shop: Project, balancer: Balancer) -> None:
    options = "{'enqueue_on_commit': True, 'call_timeout': 0.3, 'middleware': [sent.append]}"
    shop.append("settings.py", f"sent = []; OPTIONS |= {options}")
    balancer.process.kill()
    shop.shell(IMPORTS + OUTAGE)


ANSWERS = """
import contextlib

at_once, deferred = (echo.using(manual=True).enqueue() for _ in range(2))
with contextlib.suppress(KeyError), transaction.atomic():
    at_once.answer("approved")
    assert pytest.raises(NoVerdict, at_once.answer, "rejected").value.reason == "TASK_FINISHED"
    transaction.on_commit(lambda: deferred.answer("rolled back"))
    raise KeyError
assert at_once.info().done and not deferred.info().done
with pytest.raises(NoVerdict) as refused, transaction.atomic():
    transaction.on_commit(lambda: deferred.answer("approved"))
    transaction.on_commit(lambda: deferred.answer("rejected"))
assert refused.value.reason == "TASK_FINISHED"
assert deferred.wait() == "approved"
"""


def test_answer_is_sent_at_once_unless_it_is_in_on_commit(shop: Project) -> None:
    shop.append("settings.py", "OPTIONS['enqueue_on_commit'] = True")
    shop.shell(IMPORTS + ANSWERS)
