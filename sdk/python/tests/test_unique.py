"""Unique tasks and the recipes for jobs, with a balancer and with the fake."""

import asyncio
import hashlib
import json
import re
import signal
from datetime import datetime, timedelta, timezone

import pytest
from conftest import SDK, until

from reparto import Client, Context, NoVerdict, Retry, Step, Worker, testing
from reparto._text import warn_once


@pytest.fixture(params=["balancer", "fake"])
async def either(request, client, worker):
    """A client, and the worker of its tasks."""
    return (client if request.param == "balancer" else testing.FakeClient(worker)), worker


def guides(client):
    """Run the code of the guides, and return what it defines."""

    async def own_code(*_):
        pass

    names = {"client": client, "read_feed": own_code, "save_event": own_code}
    names |= {each.__name__: each for each in (asyncio, signal, datetime, Context, Step, Worker)}
    for page in "unique-jobs.md", "job-recipes.md":
        text = (SDK / "../../docs/guides" / page).read_text()
        exec("\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL)), names)
    return names


@pytest.mark.parametrize(
    ("recipe", "more", "function", "is_new"),
    [
        ("request_export", [], "export", [False, False, True]),
        ("page_edited", [], "snapshot", [False, True, True]),
        ("add_to_digest", ["liked"], "digest", [False, True, True]),
        ("remind_once_a_day", [datetime(2027, 1, 31)], "remind", [False, False, False]),
    ],
)
async def test_recipe_before_during_and_after_the_run(either, recipe, more, function, is_new):
    client, worker = either
    call = guides(client)[recipe]
    first, ids = await call("a", *more), [await call("a", *more)]
    if function == "digest":
        await client.run_now(first)

    @worker.task(function)
    async def handle(ctx: Context, _: str) -> None:
        if ctx.task_id == first:
            ids.append(await call("a", *more))

    async with worker:
        await client.wait(first)
    assert [id != first for id in [*ids, await call("a", *more)]] == is_new


async def test_starts_ticks_and_successors_leave_one_waiting_task(either):
    client, worker = either
    page = guides(client)
    worker.task("poll")(page["poll"])
    async with worker:
        for _ in range(2):
            await page["start_refreshing"]()
            await client.schedules.trigger("refresh")
            await client.run("poll", "news")
    assert sorted([task.unique async for task in client.list() if not task.done]) == ["all", "news"]


async def test_named_queues_stop_together(balancer, client, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    page, release, started = guides(client), asyncio.Event(), []

    async def handle(kind: str) -> None:
        started.append(kind)
        if kind == "video":
            await release.wait()

    page["mails"].task("mail")(handle)
    page["videos"].task("video")(handle)
    serving = asyncio.create_task(page["serve_queues"]())
    videos = await client.enqueue_many([Step("video", "video")] * 2)
    await until(lambda: len(started) == 2)
    await client.run("mail", "mail")
    signal.raise_signal(signal.SIGTERM)
    release.set()
    await serving
    assert [(await client.get(id)).state.name for id in videos] == ["SUCCEEDED"] * 2


async def test_batches_keys_retries_and_children(either):
    client, worker = either
    first, same, other = await client.enqueue_many([Step("f", unique="v", key=k) for k in "aab"])
    assert first == same != other
    await client.cancel(first)
    assert (await client.retry(first)).unique == ""
    assert await client.enqueue("f", b"", unique="v", key="a") != first

    @worker.task("parent")
    async def parent(ctx: Context) -> str:
        try:
            return (await ctx.start("child", "f", b"", unique="v")).id
        except Retry as error:
            return error.reason

    async with worker:
        assert await client.run("parent", b"", key="b", returns=str) == "KEY_IN_USE"


async def test_invalid_options_are_refused(either):
    client, _ = either
    id = await client.enqueue("f", b"")
    for options in {"unique": "é" * 65}, {"unique": "v", "after": id}, {"unique_until_start": True}:
        with pytest.raises(NoVerdict) as refused:
            await client.enqueue("f", b"", **options)
        assert refused.value.reason == "UNIQUE"
    with pytest.raises(TypeError, match="invalid unique"):
        await client.enqueue("f", b"", unique=True)


@pytest.mark.parametrize("zero", [0, "0s", timedelta()])
async def test_zero_retention_warns_once(zero, caplog):
    warn_once.cache_clear()
    for retention, warnings in (None, 0), ("1s", 0), (zero, 1), (zero, 1):
        await testing.FakeClient().enqueue("f", b"", retention=retention)
        assert caplog.text.count("retention of 0") == warnings


async def test_handler_knows_its_owner_and_time(tmp_path):
    async def handle(ctx: Context) -> str:
        return f"{ctx.owner} {ctx.enqueued_at}"

    token = f"sha256:{hashlib.sha256(b'secret').hexdigest()}"
    shop = {"name": "shop", "tokens": [token], "submit": ["f"], "work": ["f"]}
    (rights := tmp_path / "auth.yaml").write_text(json.dumps({"principals": [shop]}))
    with testing.balancer(f"--auth={rights}") as balancer:
        worker = Worker(balancer.address, token="secret")
        worker.task("f")(handle)
        async with worker, Client(balancer.address, token="secret") as client:
            seen = await client.run("f", b"", id="a", returns=str)
            assert seen == f"shop {(await client.get('a')).enqueued_at}"
            assert await client.submit("f", b"", returns=str) == "shop None"
    now = datetime.now(timezone.utc)
    assert await testing.acall(handle, owner="app/ada", enqueued_at=now) == f"app/ada {now}"
