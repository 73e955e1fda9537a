"""Kills the worker, the balancer or both at every point of an agent's run."""

import asyncio
import contextlib
import os
import signal
import sys
from collections import Counter
from pathlib import Path

import pytest
from conftest import PATIENCE, SDK

from reparto import Backoff, Client, testing

ANSWER = "got PRICE | no stock | SHIP"
POINTS = 18  # four of each request, and two of each tool


class Scene:
    """The programs of one test. `begun` counts how often each step has begun."""

    def __init__(self, proxy, directory, victims, stack):
        self.proxy, self.directory, self.victims, self.stack = proxy, directory, victims, stack
        self.points, self.begun = asyncio.Queue(), Counter()
        self.workers = asyncio.Queue()  # the IDs of their processes

    def start_balancer(self):
        window = "10ms" if "worker" in self.victims else "1m"
        flags = [f"--claim-window={window}", f"--reconnect-window={window}"]
        started = testing.balancer(f"--store=file:{self.directory}/store", *flags)
        self.balancer = self.stack.enter_context(started)
        self.proxy.target = self.balancer.address

    async def follow(self, lines):
        seen = set()
        async for line in lines:
            point = line.decode().strip()
            if point.startswith("pid "):
                self.workers.put_nowait(int(point.removeprefix("pid ")))
                continue
            if point.endswith(" begins"):
                self.begun["a/" + point.removesuffix(" begins")] += 1
            if point not in seen:
                seen.add(point)
                self.points.put_nowait(point)

    async def kill(self):
        if "balancer" in self.victims:
            self.balancer.process.kill()
            self.balancer.process.wait()
        if "worker" in self.victims:
            os.kill(await self.workers.get(), signal.SIGKILL)
        if "balancer" in self.victims:
            self.start_balancer()


@pytest.mark.parametrize("victims", ["worker", "balancer", "worker and balancer"])
async def test_kills_repeat_nothing_that_has_finished(proxy, tmp_path, victims):
    with contextlib.ExitStack() as stack:
        scene = Scene(proxy, tmp_path, victims, stack)
        scene.start_balancer()
        program = await asyncio.create_subprocess_exec(
            *(sys.executable, Path(__file__).with_name("scripted_agent.py")),
            *(proxy.address, tmp_path),
            env=os.environ | {"PYTHONPATH": str(SDK)},
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
        )
        following = asyncio.create_task(scene.follow(program.stdout))
        try:
            async with Client(proxy.address, connect_timeout=PATIENCE) as client:
                begun_when_saved = await kill_at_each_point(scene, client)
                assert await client.wait("main", returns=str) == ANSWER
                text = await output_of(client)
        finally:
            program.stdin.close()
            await asyncio.gather(program.wait(), following)
    assert text == "turn 0. turn 1. " + ANSWER
    assert scene.begun == begun_when_saved and len(scene.begun) == 6
    assert (max(scene.begun.values()) > 1) == ("worker" in victims)


async def kill_at_each_point(scene, client):
    """Return how often each step had begun when it was first found saved."""
    backoff = Backoff(initial="1ms", multiplier=1)
    await client.enqueue("main", id="main", max_attempts=100, backoff=backoff)
    counts = {}
    for _ in range(POINTS):
        point = await scene.points.get()
        for step in (await client.get("main", steps=True)).steps:
            counts.setdefault(step.name, scene.begun[step.name])
        await scene.kill()
        (scene.directory / point.replace("/", "-")).touch()
    return counts


async def output_of(client):
    items = []
    async for item in client.output("main", kinds="data"):
        if item.restarted:
            items = []
        elif item.restarted_step:
            items = [old for old in items if old.step != item.restarted_step]
        items.append(item)
    return "".join(item.text for item in items)
