"""Tests that a cancelled client call raises CancelledError, however far the call has got.

The call is cancelled after one iteration of the event loop, then after two, and so on.
"""

import asyncio
import itertools

import pytest
from conftest import SDK

from reparto import Step
from reparto._wait_for import wait_for


async def listed(items):
    return [item async for item in items]


CALLS = {
    "workers": lambda client: client.admin.workers(timeout=30),
    "function": lambda client: client.admin.function("echo", timeout=30),
    "wait": lambda client: client.wait("done", timeout=30),
    "wait_many": lambda client: client.wait_many(["done"], timeout=30),
    "wait_for_arrival": lambda client: client.wait_for_arrival("done"),
    "get": lambda client: client.get("done"),
    "list": lambda client: listed(client.list(function="none")),
    "output": lambda client: listed(client.output("done")),
    "enqueue": lambda client: client.enqueue("echo", failed_retention="1h"),
    "enqueue_many": lambda client: client.enqueue_many([Step("echo")]),
    "run": lambda client: client.run("echo"),
    "submit": lambda client: client.submit("echo", timeout=30),
}


@pytest.mark.parametrize("name", CALLS)
async def test_no_cancellation_is_dropped(client, worker, name):
    async with worker:
        await client.run("echo", id="done")
        for turns in itertools.count(1):
            call = asyncio.create_task(CALLS[name](client))
            await cancel_after(call, turns)
            if not call.cancelled():
                call.result()
                break
    assert turns > 1


async def cancel_after(call, turns):
    """Cancel `call` after `turns` iterations of the event loop.

    This hooks into the loop, since polling with `sleep(0)` would add iterations while the loop
    waits for the network.
    """
    loop, counter, accepted = asyncio.get_running_loop(), itertools.count(1), []
    run_once = loop._run_once

    def counted():
        run_once()
        if next(counter) == turns:
            accepted.append(call.cancel())

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loop, "_run_once", counted)
        await asyncio.wait([call])
    assert call.cancelled() == any(accepted), f"after {turns} turns"


async def test_a_time_limit_cancels_its_call():
    call = asyncio.Future()
    with pytest.raises(asyncio.TimeoutError):
        await wait_for(call, 0.001)
    assert call.cancelled()


def test_only_one_module_calls_the_wait_for_of_asyncio():
    files = (SDK / "reparto").rglob("*.py")
    assert [f.name for f in files if "asyncio.wait_for(" in f.read_text()] == ["_wait_for.py"]
