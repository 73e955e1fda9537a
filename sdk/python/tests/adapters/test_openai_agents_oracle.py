"""With and without the adapter, an agent has the same requests, effects, usage and answer."""

import asyncio
import contextlib
import json
import os
import signal
import sys

import agents
import pytest
from conftest import PATIENCE, SDK

from reparto import Backoff, Context, Worker, testing
from reparto.openai_agents import run_agent

from .provider import provider_fixture, serving
from .scenarios import HAT, SCENARIOS, Points, agent_of, summary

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
            result = await agents.Runner.run(agent, state, run_config=options.get("run_config"))
        return result

    effects = []
    agent = agent_of(name, provider.model(*SCENARIOS[name][0], api=api), effects.append)
    outcome = await summary(name, run)
    assert not provider.replies
    return outcome, effects, provider.requests


async def answer_questions(client):
    for question in [each async for each in client.list(function="approve") if not each.done]:
        payload = (await client.get(question.id, payload=True)).payload
        await client.answer(question.id, "yes" if b"yes" in payload else "no")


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

    async with testing.FakeClient(worker) as client:
        await client.enqueue("main", id="main")
        while not (await client.get("main")).done:
            client.advance("1m")
            await client.drain()
            await answer_questions(client)
        assert (await client.wait("main", returns=object), effects, provider.requests) == expected
        assert (await client.get("main", steps=True)).steps[-1].name == "end"


async def kill_until_done(client, lines, effects):
    """Return how often each task was killed. `effects` has a list for each."""
    kills, unfinished = dict.fromkeys(effects, 0), set(effects)
    while unfinished:
        pid, working = int(await lines.readline()), set(unfinished)
        while working:
            reading = asyncio.create_task(lines.readline())
            while not (await asyncio.wait([reading], timeout=0.2))[0]:
                await answer_questions(client)
                assert not [each async for each in client.list(state="failed")]
            id, kind, value = json.loads(reading.result())
            if kind == "effect":
                effects[id].append(value)
                continue
            working.remove(id)
            if value == "held":
                kills[id] += 1
            else:
                await client.wait(id)
                unfinished.remove(id)
        os.kill(pid, signal.SIGKILL)
    return kills


@pytest.mark.parametrize("flags", [["--reconnect-window=10ms", "--claim-window=10ms"]])
async def test_killed_after_every_step(provider, balancer, client):
    """The scenarios share each process, so there are only as many as the longest has steps."""
    signal.alarm(10 * PATIENCE)  # it does the work of many tests
    expected, providers, effects = {}, {}, {}
    backoff = Backoff(initial="1ms", multiplier=1)
    with contextlib.ExitStack() as stack:
        for name, api, stream in [*CASES, ("shop", "chat", True)]:
            id = f"{name}-{api}".replace(" ", "-")
            expected[id], effects[id] = await bare(provider, name, api), []
            providers[id] = stack.enter_context(serving())
            providers[id].replies = list(SCENARIOS[name][0])
            case = [name, api, stream, providers[id].url]
            await client.enqueue("main", case, id=id, max_attempts=100, backoff=backoff)
        provider.model(*[[HAT], "Warm."] * 2)
        program = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "adapters.held_worker", balancer.address, provider.url),
            env=os.environ | {"PYTHONPATH": os.pathsep.join([str(SDK), str(SDK / "tests")])},
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
        )
        try:
            kills = await kill_until_done(client, program.stdout, effects)
        finally:
            program.stdin.close()
            await program.wait()
    for id, own in providers.items():
        assert (await client.wait(id, returns=object), effects[id], own.requests) == expected[
            id
        ], id
        steps = (await client.get(id, steps=True)).steps
        assert kills[id] == len(steps), id
