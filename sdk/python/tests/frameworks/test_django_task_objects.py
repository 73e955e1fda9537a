"""Tests the uses of a Django task object besides enqueuing, such as mocking its methods."""

from .conftest import Project

IMPORTS = """
import dataclasses, uuid
from unittest import mock
import pytest
from reparto import Callback, Limits
from shop.tasks import echo, flaky
client = echo.get_backend().client
"""

MOCKS = """
for task in echo, flaky:  # one task from Django's decorator, and one from Reparto's
    for method in "enqueue", "aenqueue", "using", "call", "get_result":
        with mock.patch.object(task, method, autospec=True) as mocked:
            assert getattr(task, method) is mocked
    with mock.patch(f"{task.module_path}.enqueue") as enqueue:
        task.enqueue(7)
    enqueue.assert_called_once_with(7)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(task, "enqueue", print)
    pytest.raises(dataclasses.FrozenInstanceError, setattr, task, "priority", 1)
    pytest.raises(dataclasses.FrozenInstanceError, delattr, task, "options")
    assert {task} == {task.using()}
    task.enqueue(0)
assert len([*client.list()]) == 2
"""


def test_methods_can_be_patched(shop: Project) -> None:
    shop.shell(IMPORTS + MOCKS)


NAMES = """
id = echo.enqueue().id
info = client.admin.function(echo)
assert (info.name, info.queued) == ("site.shop.tasks.echo", 1)
assert client.admin.workers(echo) == []
assert not client.admin.pause(echo) and client.admin.resume(info.name)
client.set_limits(echo, Limits(max_running=2))
assert client.get_limits(echo) == client.get_limits(info.name) == Limits(max_running=2)
assert [each.id for each in client.list(function=echo)] == [id]

moved = echo.using(queue_name="mail")
assert client.admin.function(moved).name == "site.django.mail"
pytest.raises(ValueError, client.admin.pause, moved).match("site.django.mail")
pytest.raises(TypeError, client.enqueue, echo).match("call its enqueue")
pytest.raises(TypeError, echo.using(on_finish=Callback(echo)).enqueue).match("worker.job")
"""


def test_task_names_its_function(shop: Project) -> None:
    shop.append("settings.py", "OPTIONS['namespace'] = 'site'")
    shop.shell(IMPORTS + NAMES)


CHANGES = """
for name in "name", "retry_on", "retry_database_errors", "retry_while_running":
    pytest.raises(TypeError, flaky.using, **{name: None}).match(f"keyword argument .{name}")
"""


def test_using_refuses_the_options_of_a_worker(shop: Project) -> None:
    shop.shell(IMPORTS + CHANGES)


IDS = """
id = uuid.uuid4()
assert echo.using(id=id).enqueue().id == echo.get_result(id).id == str(id)
for after in id, [id]:
    assert echo.using(after=after).enqueue().info().state.name == "SCHEDULED"
pytest.raises(TypeError, echo.using(id=7).enqueue).match("invalid id 7: give a string")
pytest.raises(TypeError, client.enqueue, "f", id=id).match("give a string")
"""


def test_id_may_be_a_uuid(shop: Project) -> None:
    shop.shell(IMPORTS + IDS)
