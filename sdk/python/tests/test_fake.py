"""What only the fake does. test_calls.py has what it shares with the real client."""

import asyncio
import logging
from concurrent.futures import ThreadPoolExecutor

import pytest

from reparto import Client, Context, Function, NoVerdict, State, Step, TaskFailed, Worker, testing

shout = Function[str, str]("shout")


@pytest.fixture
def ran():
    return []


@pytest.fixture
def worker(ran):
    worker = Worker(capture_logs=True)

    @worker.task(shout)
    def handle(text):
        ran.append(text)
        logging.getLogger("app").warning("shouting")
        return text.upper()

    @worker.task("again")
    async def again(ctx: Context) -> None:
        ran.append("again")
        await ctx.client.enqueue(shout, "child")
        await ctx.client.enqueue("again", delay="1h")

    @worker.task("hold")
    async def hold(ctx: Context) -> None:
        await ctx.emit("begun")
        await asyncio.Event().wait()

    return worker


async def test_tasks_are_recorded_and_run_only_on_request(worker, ran):
    fake = testing.FakeClient(worker)
    await fake.enqueue(shout, "usual", key="k", metadata={"a": "b"})
    await fake.enqueue_many([Step(shout, "urgent", priority=1), Step("again"), Step("absent", 5)])
    first = fake.tasks[0]
    assert (first.function, first.key, first.metadata) == ("shout", "k", {"a": "b"})
    assert (fake.payloads(shout), fake.payloads("absent", int)) == (["usual", "urgent"], [5])
    assert not ran
    await fake.drain()
    assert ran == ["urgent", "usual", "again", "child"]
    assert [task.state for task in fake.tasks[3::2]] == [State.QUEUED, State.SCHEDULED]
    await fake.drain(delayed=True)
    assert ran[4:] == ["again", "child"]
    with pytest.raises(NoVerdict, match="no handler for absent"):
        await fake.wait(fake.tasks[3].id)
    with pytest.raises(NoVerdict, match="no handler for absent"):
        await anext(fake.output(fake.tasks[3].id))


async def test_middleware_hooks_and_captured_logs_apply(worker):
    errors = []
    worker.on_error(lambda ctx, error: errors.append(type(error)))

    @worker.middleware
    async def check(ctx, payload, call_next):
        return await call_next(ctx, payload[0])

    fake = testing.FakeClient(worker)
    good, _ = await fake.enqueue_many([Step(shout, "ab"), Step(shout, "")])
    await fake.drain()
    assert (await fake.wait(good), errors) == ("A", [IndexError])
    assert [item.log async for item in fake.output(good)] == ["WARNING app: shouting"]


def test_real_clients_are_intercepted_in_any_loop(worker, tmp_path):
    address, fake = f"unix:{tmp_path}/absent", testing.FakeClient(worker)
    client = Client(address, connect_timeout=0.01)

    async def handler(ctx: Context, text: str) -> None:
        await client.enqueue(shout, text)
        await ctx.client.enqueue(shout, text * 2)

    with fake.intercept(), Client.sync(address) as blocking:
        testing.call(handler, "a")
        assert asyncio.run(client.submit(shout, "b")) == "B" and blocking.run(shout, "c") == "C"
    assert fake.payloads(shout) == ["a", "aa", "b", "c"]
    with pytest.raises(NoVerdict, match="NO_CONNECTION"):
        asyncio.run(client.enqueue(shout, "d"))


def test_call_lends_a_fake_and_reports_output():
    fake, seen = testing.FakeSyncClient(), []

    @Worker().task(Function[int, int]("f"))
    def handler(ctx, number):
        ctx.emit(ctx.key)
        ctx.log("priority %d", ctx.priority)
        ctx.sync_client.enqueue(shout, "x")
        return number + 1

    options = {"key": "k", "priority": 1, "on_emit": seen.append, "on_log": seen.append}
    assert testing.call(handler, 1, client=fake, **options) == 2
    assert (seen, fake.payloads(shout)) == ([b"k", "priority 1"], ["x"])


def test_close_ends_handlers_and_waits(worker):
    with ThreadPoolExecutor(1) as threads:
        with testing.FakeSyncClient(worker) as fake:
            id = fake.enqueue("hold")
            assert next(fake.output(id)).text == "begun"
            waiting = threads.submit(fake.wait, id)
        assert waiting.exception().reason == "CLIENT_CLOSED"


async def test_long_chain_needs_no_recursion(worker):
    fake = testing.FakeClient(worker)
    last = await fake.chain(*["absent"] * 3000, id="g")
    await fake.cancel("g.1")
    assert (await fake.get(last)).cause_id == "g.1"
    await fake.retry(last)
    with pytest.raises(NoVerdict, match="NO_WORKER"):
        await fake.wait(last)


def test_handler_that_raises_keyboard_interrupt_fails_as_in_a_worker(worker):
    @worker.task("interrupt")
    def interrupt() -> None:
        raise KeyboardInterrupt

    with testing.FakeSyncClient(worker) as fake:
        with pytest.raises(TaskFailed, match="PANIC"):
            fake.run(interrupt)
        assert fake.run(shout, "on") == "ON"
