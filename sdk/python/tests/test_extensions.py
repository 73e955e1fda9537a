"""Types of errors, snoozes, constraints, defaults and a client's middleware."""

import contextvars
from dataclasses import dataclass
from typing import Annotated

import pytest
from conftest import identity
from pydantic import Field

from reparto import (
    Client,
    Context,
    Fail,
    Function,
    Snooze,
    State,
    Step,
    TaskFailed,
    Worker,
    testing,
)

Cents = Annotated[int, Field(gt=0)]


@dataclass
class Refund:
    cents: Cents


@pytest.mark.parametrize(
    "kind, good, bad",
    [
        (Cents, 1, 0),
        (dict[str, Cents], {"a": 1}, {"a": -5}),
        (dict[Cents, int], {1: 1}, {0: 1}),
        (Cents | None, None, 0),
        (Refund, Refund(1), Refund(0)),
        (Annotated[str, Field(max_length=2)], "ab", "abc"),
        (Annotated[bytes, Field(max_length=2), []], b"ab", b"abc"),
    ],
)
def test_constraint_in_an_annotation_is_checked(kind, good, bad):
    assert testing.call(identity(kind), good) == good
    with pytest.raises(Fail, match="expected a value with") as raised:
        testing.call(identity(kind), bad)
    assert raised.value.reason == "INVALID_PAYLOAD"


def test_constraint_that_needs_pydantic_gets_a_warning(caplog):
    testing.call(identity(Annotated[float, Field(max_digits=1)]), 1.5)
    assert "is not applied" in caplog.text


@pytest.fixture(params=["balancer", "fake"])
def either(request, client, worker):
    return client if request.param == "balancer" else testing.FakeClient(worker)


async def test_failures_are_grouped_and_selected_by_type(either, worker):
    @worker.task("f")
    def charge(what: str) -> None:
        if what == "wrapped":
            raise Fail("no") from TimeoutError()
        raise {"outage": ConnectionError(), "junk": KeyError(), "own": Fail()}[what]

    async with worker:
        types = {"outage": "ConnectionError", "junk": "KeyError", "wrapped": "TimeoutError"}
        for what in [*types, "own"]:
            with pytest.raises(TaskFailed) as raised:
                await either.run("f", what, id=what)
            assert raised.value.error_type == types.get(what, "")
    groups = (await either.failure_reasons()).groups
    assert {group.error_type for group in groups} == {*types.values(), "-"}
    assert (await either.delete_tasks(error_type="KeyError")).changed == 1
    assert [task.id async for task in either.list(error_type="-")] == ["own"]


async def test_snooze_uses_no_attempt_and_is_no_error(either, worker, caplog):
    errors = []
    worker.on_error(lambda ctx, error: errors.append(error))

    @worker.task("f", retry_on=Exception)
    def poll(ctx: Context) -> int:
        if ctx.attempt < 3:
            raise Snooze("1ms")
        return ctx.attempt

    async with worker:
        assert await either.run(poll, id="t", max_attempts=1) == 3
    assert [each.reason for each in (await either.get("t")).attempts] == ["SNOOZED", "SNOOZED", ""]
    assert not errors and "failed" not in caplog.text


async def test_drain_of_a_fake_leaves_a_snoozed_task():
    attempts, worker = [], Worker()

    @worker.task("f")
    def poll(ctx: Context) -> None:
        attempts.append(ctx.attempt)
        if ctx.attempt < 4:
            raise Snooze("1m")

    fake = testing.FakeClient(worker)
    task = await fake.enqueue(poll)
    await fake.drain()
    assert (attempts, (await fake.get(task)).state) == ([1], State.SCHEDULED)
    await fake.drain(delayed=True)
    assert attempts == [1, 2]
    await fake.wait(task)
    assert attempts == [1, 2, 3, 4]


async def test_definition_has_defaults():
    urgent, fake = Function[int, int]("f", priority=1, max_attempts=9), testing.FakeClient()
    handler = Worker().task(urgent)(lambda n: n)
    ids = [await fake.enqueue(handler, 1), *await fake.enqueue_many([Step(urgent, 1, priority=4)])]
    tasks = [await fake.get(id) for id in ids]
    assert [(task.priority, task.max_attempts) for task in tasks] == [(1, 9), (4, 9)]


def test_middleware_of_a_client_sees_each_task(tmp_path):
    tenant, given = contextvars.ContextVar("tenant"), {"a": "b"}

    def tag(task):
        task.key = tenant.get()
        task.metadata["for"] = task.function

    worker = Worker(client_middleware=[lambda task: setattr(task, "key", "child")])
    worker.task("f")(lambda: None)
    worker.task("parent")(lambda ctx: ctx.sync_client.enqueue("f"))
    fake = testing.FakeSyncClient(worker)
    tenant.set("acme")
    with fake.intercept(), Client.sync(f"unix:{tmp_path}/absent", middleware=[tag]) as client:
        client.submit("f", metadata=given)
        client.enqueue("f")
        client.enqueue_many([Step("f")])
        client.chain("f", "f")
        client.run("parent")
    assert [task.key for task in fake.tasks] == ["acme"] * 6 + ["child"]
    assert (fake.tasks[0].metadata, given) == ({"a": "b", "for": "f"}, {"a": "b"})
