"""Calls the functions of worker.py. Usage: client.py [ADDRESS]"""

import asyncio
import sys

from reparto import Client, TaskFailed

address = sys.argv[1] if len(sys.argv) > 1 else "localhost:9090"


async def main() -> None:
    async with Client(address) as client:
        print("submit:", await client.submit("sum", "1,2,3", returns=str, timeout=60))

        calls = [client.submit("sum.slow", [n, n], returns=int) for n in range(4)]
        print("at once:", await asyncio.gather(*calls))

        task_id = await client.enqueue("sum", "4,5", delay="100ms")
        print("enqueue and wait:", await client.wait(task_id, returns=str))

        try:
            await client.submit("sum.slow", [1, "two"])
        except TaskFailed as error:
            print("failed:", error.message)


asyncio.run(main())

with Client.sync(address) as blocking:
    print("without asyncio:", blocking.submit("sum", "10,20", returns=str))
