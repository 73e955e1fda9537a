"""A worker that lets each scenario do one new step, and then holds it until the process is killed.

It prints lines of JSON: its process ID, and then `[task, "effect" or "state", value]`.
"""

import asyncio
import gc
import json
import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any

import agents

from reparto import Context, Worker
from reparto.openai_agents import run_agent

from .provider import model_at
from .scenarios import Cart, agent_of, summary
from .scripted_agent import end_with_the_test

STEP = Context.step
chosen: dict[str, str] = {}  # the new step of each task
held: set[str] = set()


def report(message: object) -> None:
    os.write(1, f"{json.dumps(message)}\n".encode())


async def hold(id: str) -> None:
    if id not in held:
        held.add(id)
        report([id, "state", "held"])
    await asyncio.Event().wait()


async def one_step(ctx: Context, name: str, function: Callable[[], Any], **options: Any) -> Any:
    def if_chosen() -> Any:
        is_chosen = chosen.setdefault(ctx.task_id, name) == name
        return function() if is_chosen else asyncio.Event().wait()

    value = await STEP(ctx, name, if_chosen, **options)
    if chosen.get(ctx.task_id) == name:
        await hold(ctx.task_id)
    return value


async def main(ctx: Context, case: list[Any]) -> object:
    if ctx.task_id in chosen:  # the approval of a parallel call has begun another pass
        await hold(ctx.task_id)
    name, api, stream, url = case
    agent = agent_of(name, model_at(url, api), lambda what: report([ctx.task_id, "effect", what]))
    outcome = await summary(name, lambda **o: run_agent(ctx, "a", agent, "hi", stream=stream, **o))
    report([ctx.task_id, "state", "ended"])
    return outcome


async def warm_up(url: str) -> None:
    """The client builds its schemas at their first use, which each fork would repeat."""
    for api in "chat", "responses":
        agent = agent_of("shop", model_at(url, api), lambda what: None)
        async for _ in agents.Runner.run_streamed(agent, "hi", Cart()).stream_events():
            pass


if __name__ == "__main__":
    address, url = sys.argv[1:]
    asyncio.run(warm_up(url))
    gc.freeze()  # or each fork copies all pages
    while pid := os.fork():
        if os.waitpid(pid, 0)[1] != signal.SIGKILL:
            os._exit(0)
    report(os.getpid())
    threading.Thread(target=end_with_the_test, daemon=True).start()
    Context.step = one_step
    worker = Worker(address, slots=100)
    worker.task("main")(main)
    worker.run()
