"""An agent's loop that streams its output. It needs a balancer: $REPARTO_BALANCER or localhost."""

import asyncio
from dataclasses import dataclass
from functools import partial

from reparto import Client, Context, Fail, Worker

worker = Worker()


@dataclass
class Reply:
    text: str
    tool: str | None = None
    argument: str = ""


async def think(ctx: Context, messages: list[str]) -> Reply:
    """Stand in for a model that streams its words."""
    if len(messages) == 1:
        reply = Reply("I will look it up.", "weather", "Lisbon")
    else:
        reply = Reply(f"It is {messages[-1]}.")
    for word in reply.text.split():
        await ctx.emit(f"{word} ")
    return reply


@worker.task("agent")
async def agent(ctx: Context, question: str) -> str:
    messages = [question]
    for turn in range(20):
        # think calls ctx.emit. A saved turn is neither paid for nor streamed again.
        reply = await ctx.step(f"think/{turn}", partial(think, ctx, messages), attempts=3)
        if not reply.tool:
            return reply.text
        found = await ctx.call(f"tool/{turn}", f"tool.{reply.tool}", reply.argument, returns=str)
        messages += [reply.text, found]
    raise Fail("no answer after 20 turns")


@worker.task("tool.weather")
async def weather(city: str) -> str:
    return f"sunny in {city}"


async def main() -> None:
    async with worker, Client() as client:
        id = await client.enqueue(agent, "How is the weather in Lisbon?")
        async for item in client.output(id, kinds="data"):
            print(item.text, end="", flush=True)
        print("\nanswer:", await client.wait(id))


if __name__ == "__main__":
    asyncio.run(main())
