"""Tests how `FakeClient.intercept` affects workers and clients that were created at import time."""

import asyncio

import pytest
from conftest import output, until

from reparto import Client, NoVerdict, State, Worker, testing


@pytest.fixture
def default(balancer, monkeypatch):
    """Make the test's balancer the default one."""
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)


def mailer(*address, **options):
    worker, sent = Worker(*address, **options), []
    worker.job("mail")(lambda payload: sent.append(payload))
    return worker, sent


@pytest.mark.parametrize("all_addresses", [False, True])
async def test_a_worker_that_starts_under_a_fake_never_connects(default, client, all_addresses):
    worker, sent = mailer(all_addresses=all_addresses)
    worker.on_start(lambda: sent.append(b"hook"))
    real = await client.enqueue("mail", b"real")
    with testing.FakeClient(worker).intercept():
        async with worker:
            await worker.ready()
            assert worker.connected
            await client.run("mail", b"test")
    assert sent == [b"hook", b"test"]
    assert not (await client.get(real)).attempts
    async with worker:
        await client.wait(real)


async def test_a_fake_pauses_a_running_worker_unless_it_has_an_address(default, balancer, client):
    worker, sent = mailer()
    explicit, sent_by_explicit = mailer(balancer.address)
    client._stand_in = None  # reach the real balancer, as a client in another process would
    async with worker:
        await worker.ready()
        with testing.FakeClient(worker).intercept():
            await until(lambda: not worker.connected)
            real = await client.enqueue("mail", b"during")
            async with explicit:
                await client.wait(real)
        await client.run("mail", b"after")
    assert (sent_by_explicit, sent) == ([b"during"], [b"after"])


FIXTURES = """
import pytest
from reparto import Client, Worker

client, worker = Client(), Worker()
mail = worker.job("mail")(lambda: None)

@pytest.fixture
def reparto_worker():
    return worker

@pytest.fixture
async def lifespan():
    async with worker:
        await worker.ready()
        yield
    await client.close()

@pytest.mark.parametrize("run", [1, 2])
async def test_mail(lifespan, reparto_client, run):
    await client.run(mail)
"""


async def test_the_fixture_covers_an_earlier_fixture(default, client, python, tmp_path):
    real = await client.enqueue("mail")
    (tmp_path / "test_app.py").write_text(FIXTURES)
    flags = "-p", "reparto.pytest_plugin", "--asyncio-mode=auto"
    assert "2 passed" in output(python("-m", "pytest", *flags, cwd=tmp_path))
    assert not (await client.get(real)).attempts


async def test_the_address_may_be_set_after_the_import(balancer, monkeypatch):
    monkeypatch.delenv("REPARTO_BALANCER", raising=False)
    client, (worker, sent) = Client(), mailer()

    @worker.job("parent")
    async def parent(ctx) -> str:
        return await ctx.client.enqueue("mail", b"late")

    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    async with client, worker:
        await client.wait(await client.run(parent))
    assert sent == [b"late"]


async def test_an_address_that_was_set_before_stays(default, balancer, client, monkeypatch):
    early, (worker, _) = Client(), mailer()
    with testing.balancer() as other:
        monkeypatch.setenv("REPARTO_BALANCER", other.address)
        async with early, worker:
            await early.run("mail", id="first")
    assert (await client.get("first")).state is State.SUCCEEDED


def test_each_lifespan_opens_the_clients_again(default):
    client, sync = Client(), Client.sync()

    async def lifespan(id):
        async with client:
            return (await client.get(id)).id

    for id in "first", "second":
        with sync:
            sync.enqueue("mail")
            # The first call has connected the client. Enqueue again, to also test the code path of
            # a client that is already connected.
            sync.enqueue("mail", id=id)
        assert asyncio.run(lifespan(id)) == id
        with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
            sync.get(id)


def test_a_client_that_a_test_has_closed_works_in_the_next(default):
    sync = Client.sync()
    for _ in range(2):
        with testing.FakeSyncClient() as fake, fake.intercept():
            sync.enqueue("mail", b"test")
            sync.close()
            with pytest.raises(NoVerdict, match="CLIENT_CLOSED"):
                sync.enqueue("mail")
        assert fake.payloads("mail") == [b"test"]


async def test_a_fake_does_not_wait_for_a_row_that_nothing_relays(client):
    with testing.FakeClient().intercept(), pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
        # A FakeClient gets outbox rows only when the test relays them, so wait_for_arrival must
        # give up early. If it waited for its usual 30 s, the limit of 20 s would fail this test.
        await asyncio.wait_for(client.wait_for_arrival("missing"), 20)


async def test_a_fake_waits_for_a_row_as_long_as_the_caller_says(client):
    with testing.FakeClient().intercept():
        patient = asyncio.create_task(client.wait_for_arrival("late", timeout=30))
        # Two calls with the default timeout give up, one after the other. The call above has an
        # explicit timeout, and must still be waiting afterwards.
        for _ in range(2):
            with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
                await client.wait_for_arrival("late")
        await client.enqueue("f", id="late")
        assert (await patient).id == "late"
