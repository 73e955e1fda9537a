"""A support chat that ends after an hour of silence.

It needs a balancer: $REPARTO_BALANCER or localhost. It sends two messages, prints the replies, and
then cancels the chat, which closes its ticket.
"""

import asyncio
import uuid
from functools import partial

from reparto import After, Client, Context, WaitTimeout, Worker

worker = Worker()


async def reply(ctx: Context, text: str) -> None:
    await ctx.emit(f"You asked: {text}")  # a real one would stream the answer of a model


@worker.task("chat")
async def chat(ctx: Context, user: str) -> None:
    for turn in range(100):
        try:
            text = await ctx.receive(f"message/{turn}", "message", timeout="1h", returns=str)
        except WaitTimeout:
            return
        await ctx.step(f"reply/{turn}", partial(reply, ctx, text), attempts=5, timeout="60s")
    await ctx.begin_again(user)


@worker.task("tickets.close")
async def close_ticket(user: str) -> str:
    return f"closed the ticket of {user}"


async def open_chat(client: Client, id: str, user: str) -> None:
    await client.enqueue(chat, user, id=id)
    its_end = After(id, always=True)
    await client.enqueue(close_ticket, user, id=f"{id}-close", after=its_end, time_to_live="365d")


async def main() -> None:
    async with worker, Client() as client:
        id = f"chat-{uuid.uuid4()}"
        await open_chat(client, id, "ada")
        replies = client.output(id, kinds="data")
        for text in "Where is my parcel?", "Can I change the address?":
            await client.send(id, "message", text)  # also before the run waits
            print((await anext(replies)).text)
        await replies.aclose()

        await client.cancel(id)
        print(await client.wait(f"{id}-close", returns=str))


if __name__ == "__main__":
    asyncio.run(main())
