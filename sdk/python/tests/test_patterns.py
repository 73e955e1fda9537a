"""Runs the code of the guides on patterns and on Temporal, with shorter times."""

import asyncio
import re

import pytest
from conftest import SDK, until, until_task

from reparto import Context, TaskFailed

SHORTER = {'"1d"': '"300ms"', '"1h"': '"1ms"', '"500ms"': '"1ms"', "range(100)": "range(2)"}


def load(page, first, balancer, monkeypatch, *, shorter=SHORTER, **own_code):
    """Run the blocks of a page from one on, and return what they define."""
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    text = (SDK / "../../docs/guides" / page).read_text()
    code = "\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL)[first:])
    for long, short in shorter.items():
        code = code.replace(long, short)
    exec(compile(code, page, "exec"), own_code)
    return own_code


@pytest.fixture
def effects():
    return []


@pytest.fixture
def patterns(balancer, monkeypatch, effects):
    async def book(what: str) -> None:
        if what == "full/hotel":
            raise ConnectionError("no room")

    async def notify(who: str, about: str) -> None:
        effects.append((who, about))

    async def begin_payment(order: str, reference: str, key: str) -> None:
        effects.append(reference)

    async def check_feed(cursor: int) -> int:
        effects.append(cursor)
        return cursor + 1

    def start(**more):
        own = {f.__name__: f for f in (book, notify, begin_payment, check_feed)}
        return load("patterns.md", 0, balancer, monkeypatch, **own, **more)

    return start


async def test_saga_undoes_what_was_begun(patterns, client, effects):
    worker = patterns()["worker"]

    @worker.task("unbook")
    async def unbook(what: str) -> None:
        effects.append(what)

    async with worker:
        assert await client.run("trip", "free", returns=str) == "booked"
        with pytest.raises(TaskFailed, match="no room"):
            await client.run("trip", "full")
        await until(lambda: len(effects) == 2)
    assert sorted(effects) == ["full/flight", "full/hotel"]


async def test_webhook_that_comes_twice_counts_once(patterns, client, effects):
    page = patterns(shorter={})
    async with page["worker"]:
        id = await client.enqueue("checkout", "order")
        await until(lambda: effects)
        for _ in range(2):
            await page["on_webhook"](client, {"reference": effects[0], "status": "ok", "id": "e1"})
        assert await client.wait(id, returns=str) == "ok"


async def test_escalation_asks_the_manager_the_same_question(patterns, client, effects):
    async with patterns()["worker"]:
        id = await client.enqueue("refund", "order")
        await until(lambda: len(effects) == 2)
        (team, question), (manager, same) = effects
        assert (team, manager, same) == ("team", "manager", question)
        await client.answer(question, "yes")
        assert await client.wait(id, returns=str) == "yes"


async def test_first_answer_decides_an_expense(patterns, client, effects):
    answers = {"a": ["reject", "approve"], "b": ["approve", "reject"], "c": []}
    for id, names in answers.items():
        await client.enqueue("expense", id, id=id)
        for name in names:
            await client.send(id, name, "why")
    async with patterns(shorter={'"3d"': '"1ms"'})["worker"]:
        results = await client.wait_many(answers, returns=str)
    assert results == ["rejected: why", "approved", "no answer"]
    assert [about for who, about in effects if who == "payroll"] == ["b"]


async def test_cart_applies_each_change_once_and_is_read_without_a_worker(patterns, client):
    page = patterns()
    changes = [("remove", "b"), ("add", "a"), ("add", "b"), ("add", b"\xff"), ("remove", "a")]
    async with page["worker"]:
        for number, change in enumerate(changes):
            await page["change_cart"](client, "cart", *change, str(number))
        await until_task(client, "cart", lambda info: info.begun_again == len(changes))
    assert await page["read_cart"](client, "cart") == ["b"]
    await page["change_cart"](client, "cart", "add", "a", "1")
    await client.send("cart", "order")
    async with patterns()["worker"]:
        assert await client.wait("cart", returns=list[str]) == ["b"]


async def test_three_runs_of_a_customer_wait_at_a_time(patterns, client):
    page = patterns()

    @page["worker"].task("import")
    async def run_import(ctx: Context, number: int) -> None:
        await ctx.receive("go", "go")

    await page["limit_imports"](client)
    async with page["worker"]:
        ids = [await page["start_import"](client, "acme", number) for number in range(4)]
        for id in ids[:3]:
            await until_task(client, id, lambda info: info.awaited_signals)
        assert not (await client.get(ids[3])).attempts
        await client.send(ids[0], "go")
        await until_task(client, ids[3], lambda info: info.awaited_signals)


async def test_endless_run_continues_at_its_cursor(patterns, client, effects):
    async with patterns()["worker"]:
        await client.enqueue("watch", 0)
        await until(lambda: len(effects) >= 5)
    assert effects[:5] == [0, 1, 2, 3, 4]


async def test_run_in_flight_keeps_its_version(patterns, client, effects):
    async with patterns(shorter={"VERSION = 2": "VERSION = 1"})["worker"]:
        old = await client.enqueue("signup", "old")
        await until_task(client, old, lambda info: info.awaited_signals)
    async with patterns()["worker"]:
        new = await client.enqueue("signup", "new")
        for id in old, new:
            await client.send(id, "confirm")
            await client.wait(id)
    assert sorted(effects) == [("verify", "new"), ("welcome", "new"), ("welcome", "old")]


async def test_event_that_is_published_twice_makes_one_task_for_each(patterns, client):
    publish = patterns()["publish"]
    for _ in range(2):
        await publish(client, "user.created", "e1", "ada")
    assert sorted([task.id async for task in client.list()]) == ["e1:crm.add", "e1:mail.welcome"]


async def test_order_ships_when_paid_and_releases_when_cancelled(balancer, monkeypatch, client):
    released = asyncio.Queue()

    async def reserve(item: str) -> None:
        pass

    async def ship(item: str) -> str:
        return f"shipped {item}"

    async def release(item: str) -> None:
        released.put_nowait(item)

    page = load(
        "temporal.md", 1, balancer, monkeypatch, reserve=reserve, ship=ship, release=release
    )
    async with page["worker"]:
        paid, cancelled = [await client.enqueue("order", item) for item in ("lamp", "desk")]
        await client.send(paid, "pay")
        assert await client.wait(paid, returns=str) == "shipped lamp"
        await until_task(client, cancelled, lambda info: info.awaited_signals)
        await client.cancel(cancelled)
        assert await released.get() == "desk"
