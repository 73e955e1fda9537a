"""The fake and a balancer give the cases of sdk/fake-cases.json the same outcomes."""

import contextlib
import json
from datetime import datetime, timedelta, timezone

import pytest
from conftest import SDK

from reparto import Client, Context, NoVerdict, Retry, Snooze, TaskFailed, Worker, testing

CASES = json.loads((SDK.parent / "fake-cases.json").read_text())["cases"]


@pytest.fixture(scope="module")
def balancer():
    with testing.balancer() as running:
        yield running


@pytest.fixture
def worker(balancer):
    worker = Worker(balancer.address)
    worker.task("size")(lambda: None)
    worker.task("make")(lambda payload: b"x" * int(payload))

    @worker.task("retry")
    @worker.task("snooze")
    def later(ctx: Context, ms: int) -> None:
        if ctx.attempt == 1:
            raise Snooze(ms / 1000) if ctx.function == "snooze" else Retry(after=ms / 1000)

    @worker.task("fallback")
    def fallback(ctx: Context) -> None:
        with contextlib.suppress(ZeroDivisionError):
            ctx.step("first", lambda: 1 / (ctx.attempt - 1))
            raise AssertionError("the first step has run beside its fallback")
        ctx.step("second", int)
        if ctx.attempt == 1:
            raise Snooze(0.001)

    return worker


async def outcome(case, client: Client):
    options, payload = {}, case.get("payload", b"x" * case.get("payload_bytes", 0))
    for name, value in case.get("options", {}).items():
        if name.endswith("_in_ms"):
            value = datetime.now(timezone.utc) + timedelta(milliseconds=value)
        elif name.endswith("_ms"):
            value /= 1000
        options[name.removesuffix("_ms").removesuffix("_in")] = value
    try:
        if case["call"] == "join":
            items = [payload] * case["items"]
            await client.wait(await client.map_join(case["function"], items, "size"))
        else:
            await getattr(client, case["call"])(case["function"], payload, **options)
    except (NoVerdict, TaskFailed) as error:
        return error.reason
    return "ok"


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
async def test_fake_agrees_with_the_balancer(case, client, worker):
    faked = await outcome(case, testing.FakeClient(worker))
    async with worker:
        assert (faked, await outcome(case, client)) == (case["outcome"],) * 2


async def test_fake_with_a_blob_store_has_no_limit_of_size(worker):
    for case in CASES:
        if "above the limit" in case["name"]:
            assert await outcome(case, testing.FakeClient(worker, blobs=True)) == "ok"
