"""A change of many tasks takes no task that its caller did not mean."""

import pytest

from reparto import Client, NoVerdict, State, TaskFilter, testing


@pytest.fixture(params=["real", "fake"])
def either(request):
    if request.param == "fake":
        client = testing.FakeSyncClient()
    else:
        client = Client.sync(request.getfixturevalue("balancer").address)
    with client:
        yield client


@pytest.mark.parametrize("name", TaskFilter.__annotations__)
def test_change_refuses_a_condition_that_is_none(name):
    with testing.FakeSyncClient() as client:
        id = client.enqueue("f", key="acme")
        conditions = {"function": "f", name: None}
        for change in client.cancel_tasks, client.retry_tasks, client.delete_tasks:
            with pytest.raises(ValueError, match=f"the condition {name} is None"):
                change(**conditions)
        with pytest.raises(ValueError, match=f"the condition {name} is None"):
            client.reschedule_tasks(delay=0, **conditions)
        if name not in ("key", "owner"):  # a listing refuses these too
            assert [task.id for task in client.list(**conditions)] == [id]


def test_confirmed_cancel_leaves_a_task_that_was_retried_after_the_count(either):
    for id in "counted", "retried":
        either.enqueue("f", id=id, delay="1h")
    either.cancel("retried")
    count = either.cancel_tasks(function="f", dry_run=True)
    either.retry("retried")
    either.reschedule("counted", delay=0)
    either.enqueue("f", id="new")
    done = either.cancel_tasks(function="f", counted_at=count.counted_at)
    assert (count.matched, done.changed, done.counted_at) == (1, 1, None)
    assert [task.id for task in either.list(state=State.CANCELLED)] == ["counted"]
    with pytest.raises(NoVerdict, match="empty"):
        either.cancel_tasks(counted_at=count.counted_at)


@pytest.mark.parametrize("call", ["retry_tasks", "delete_tasks"])
def test_confirmed_change_leaves_a_task_that_has_ended_again(either, call):
    for id in "counted", "again":
        either.enqueue("f", id=id)
        either.cancel(id)
    count = getattr(either, call)(function="f", dry_run=True)
    either.retry("again")
    either.cancel("again")
    assert getattr(either, call)(function="f", counted_at=count.counted_at).changed == 1
    assert [task.id for task in either.list(state=State.CANCELLED)] == ["again"]
