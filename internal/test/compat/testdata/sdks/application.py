"""The program of sdks_test.go on the Python SDK. Its arguments are ADDRESS and worker|client."""

import sys

from reparto import Client, Worker

address, role = sys.argv[1:]


async def upper(text: str) -> str:
    return text.upper()


def call() -> None:
    with Client.sync(address) as client:
        first = client.enqueue("python.upper", "first")
        second = client.enqueue("python.upper", "job", key="k", after=[first])
        print(client.wait(second, returns=str), client.submit("python.upper", "call", returns=str))


if role == "worker":
    worker = Worker(address)
    worker.task("python.upper")(upper)
    worker.run()
else:
    call()
