"""Runs one handler with a real balancer, or with the fake and its check of replay."""

import asyncio
import contextlib

import pytest

from reparto import Client, Fail, NoVerdict, State, TaskFailed, Worker, testing


class Runs:
    """Its task has the ID and the function "main"."""

    def __init__(self, address, stack):
        self.worker = Worker(address or "unused:1", slots=2)
        fake = testing.FakeClient(self.worker, check_replay=True)
        self.client = Client(address) if address else fake
        self.real, self._stack = bool(address), stack

    async def start(self, handler, signals=(), retry_on=None, **options):
        """The signals, pairs of a name and a value, are there before the handler begins."""
        self.worker.task("main", retry_on=retry_on)(handler)
        await self.client.enqueue("main", id="main", **options)
        for number, (name, value) in enumerate(signals):
            await self.client.send("main", name, value, id=f"s{number}")
        if self.real:
            await self._stack.enter_async_context(self.worker)

    async def result(self):
        return await self.client.wait("main", returns=object)

    async def run(self, handler, **options):
        await self.start(handler, **options)
        return await self.result()

    async def until(self, condition):
        """Return the task's state once it meets a condition."""
        while True:
            await (asyncio.sleep(0.01) if self.real else self.client.drain())
            if condition(info := await self.client.get("main", steps=True, payload=True)):
                return info
            assert not info.done, info.error

    async def asleep(self, name):
        """Return once the task is suspended with the sleep of this name."""
        return await self.until(
            lambda info: info.state is State.SCHEDULED and name in (s.name for s in info.steps)
        )

    async def children(self):
        return {each.child_name: each async for each in self.client.list(parent_id="main")}


@pytest.fixture(name="runs", params=["real", "fake"])
async def runs_fixture(request):
    address = request.getfixturevalue("balancer").address if request.param == "real" else None
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context((runs := Runs(address, stack)).client)
        yield runs


async def error_of(call):
    with pytest.raises((TaskFailed, NoVerdict, Fail)) as raised:
        await call
    return raised.value
