"""A call whose answer comes piece by piece. Usage: stream.py [ADDRESS]"""

import asyncio
import sys

from reparto import Client, Context, Worker

address = sys.argv[1] if len(sys.argv) > 1 else "localhost:9090"
worker = Worker(address)


@worker.task("shout")
async def shout(ctx: Context, sentences: list[str]) -> int:
    for sentence in sentences:
        await ctx.emit(sentence.upper())
    return len(sentences)


def without_asyncio() -> None:
    with Client.sync(address) as client:
        answer = client.stream(shout, ["Again."])
        for piece in answer:
            print(piece.text)
        print("sentences:", answer.result())


async def main() -> None:
    async with worker, Client(address) as client:
        answer = client.stream(shout, ["Hello.", "Goodbye."])
        async for piece in answer:  # raises if the task fails; `break` cancels it
            print(piece.text)
        print("sentences:", await answer.result())

        await asyncio.to_thread(without_asyncio)


asyncio.run(main())
