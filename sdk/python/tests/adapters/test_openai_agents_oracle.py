"""With and without the adapter, an agent has the same requests, effects, usage and answer."""

import asyncio
import os
import sys

import agents
import pytest
from conftest import SDK

from reparto import Backoff, Context, Worker, testing
from reparto.openai_agents import run_agent

from .provider import provider_fixture
from .scenarios import SCENARIOS, Points, agent_of, summary

__all__ = ["provider_fixture"]

CASES = [(name, "responses", True) for name in SCENARIOS if name != "shop"]
CASES += [("shop", "responses", False), ("parallel", "chat", True), ("structured", "chat", False)]


async def bare(provider, name, api):
    async def run(**options):
        result = await agents.Runner.run(agent, "hi", **options)
        while result.interruptions:
            state = result.to_state()
            for item in result.interruptions:
                (state.approve if "yes" in item.arguments else state.reject)(item)
            result = await agents.Runner.run(agent, state)
        return result

    effects = []
    agent = agent_of(name, provider.model(*SCENARIOS[name][0], api=api), effects.append)
    outcome = await summary(name, run)
    assert not provider.replies
    return outcome, effects, provider.requests


async def answer_until_done(client, pause):
    while not (await client.get("main")).done:
        await pause()
        for question in [each async for each in client.list(function="approve") if not each.done]:
            payload = (await client.get(question.id, payload=True)).payload
            await client.answer(question.id, "yes" if b"yes" in payload else "no")
    return await client.wait("main", returns=object)


@pytest.mark.parametrize("name, api, stream", CASES)
async def test_suspended_at_every_point(provider, name, api, stream):
    expected, effects = await bare(provider, name, api), []
    agent = agent_of(name, provider.model(*SCENARIOS[name][0], api=api), effects.append)
    worker = Worker("unused:1")

    @worker.task("main")
    async def main(ctx: Context) -> object:
        own = {"hooks": Points(lambda point: ctx.sleep_durably(point, "1m")), "stream": stream}
        outcome = await summary(name, lambda **o: run_agent(ctx, "a", agent, "hi", **own, **o))
        await ctx.sleep_durably("end", "1m")
        return outcome

    async def pause():
        client.advance("1m")
        await client.drain()

    async with testing.FakeClient(worker) as client:
        await client.enqueue("main", id="main")
        assert (await answer_until_done(client, pause), effects, provider.requests) == expected
        assert (await client.get("main", steps=True)).steps[-1].name == "end"


@pytest.mark.parametrize("flags", [["--claim-window=10ms", "--reconnect-window=10ms"]])
async def test_killed_at_every_point(provider, balancer, client, tmp_path):
    expected = await bare(provider, "shop", "chat")
    provider.model("Warm.", *SCENARIOS["shop"][0])
    backoff = Backoff(initial="1ms", multiplier=1)
    await client.enqueue("main", id="main", max_attempts=100, backoff=backoff)
    program = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "adapters.scenarios", balancer.address, tmp_path, provider.url),
        env=os.environ | {"PYTHONPATH": os.pathsep.join([str(SDK), str(SDK / "tests")])},
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        outcome = await answer_until_done(client, lambda: asyncio.sleep(0.2))
    finally:
        program.stdin.close()
        effects = (await program.stdout.read()).decode().splitlines()
        await program.wait()
    assert (outcome, effects, provider.requests[1:]) == expected
    assert len(list(tmp_path.glob("killed-*"))) == 2 * (6 + 3)  # requests and tools
