"""A caller or a handler, with the SDK or with bare grpc.aio; see languages.go."""

import asyncio
import json
import os
import random
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import grpc
from pydantic import BaseModel

import reparto

config = json.loads(os.environ["REPARTO_PEERS_ROLE"])
address, payload = config["Address"], os.urandom(config["Size"])

#: Makes one call, and returns the number of answers or pieces.
Call = Callable[[], Awaitable[int]]


class Embedding(BaseModel):
    index: int
    embedding: list[float]


class Embeddings(BaseModel):
    data: list[Embedding]


draw = random.Random(1)
EMBEDDINGS = Embeddings(
    data=[
        Embedding(index=index, embedding=[draw.gauss(0, 0.025) for _ in range(1536)])
        for index in range(32)
    ]
)


def say(word: str, value: object = None) -> None:
    print(json.dumps({"Kind": word, "Value": value}), flush=True)


async def pieces() -> AsyncIterator[bytes]:
    for number in range(config["Pieces"]):
        if number:
            await asyncio.sleep(config["Interval"] / 1e9)
        yield payload


async def run_worker() -> None:
    worker = reparto.Worker(address, slots=256)

    @worker.task("echo")
    async def echo(data: bytes) -> bytes:
        return data

    @worker.task("embed")
    async def embed() -> Embeddings:
        return EMBEDDINGS

    @worker.task("stream")
    async def stream(ctx: reparto.Context) -> None:
        async for piece in pieces():
            await ctx.emit(piece)

    async with worker:
        say("ready")
        await asyncio.Future()


async def run_server() -> None:
    async def echo(data: bytes, context: Any) -> bytes:
        return data

    async def embed(data: bytes, context: Any) -> bytes:
        return EMBEDDINGS.model_dump_json().encode()

    async def stream(data: bytes, context: Any) -> AsyncIterator[bytes]:
        async for piece in pieces():
            yield piece

    methods = {
        "echo": grpc.unary_unary_rpc_method_handler(echo),
        "embed": grpc.unary_unary_rpc_method_handler(embed),
        "stream": grpc.unary_stream_rpc_method_handler(stream),
    }
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("bare", methods)])
    server.add_insecure_port(address)
    await server.start()
    say("ready")
    await server.wait_for_termination()


def sdk_calls() -> dict[str, Call]:
    client = reparto.Client(address)

    async def echo() -> int:
        await client.submit("echo", payload)
        return 1

    async def embed() -> int:
        await client.submit("embed", returns=Embeddings)
        return 1

    async def stream() -> int:
        return len([piece.data async for piece in client.stream("stream")])

    return {"echo": echo, "embed": embed, "stream": stream}


def bare_calls() -> dict[str, Call]:
    channel = grpc.aio.insecure_channel(address)
    call_echo, call_embed = channel.unary_unary("/bare/echo"), channel.unary_unary("/bare/embed")
    call_stream = channel.unary_stream("/bare/stream")

    async def echo() -> int:
        await call_echo(payload)
        return 1

    async def embed() -> int:
        Embeddings.model_validate_json(await call_embed(b""))
        return 1

    async def stream() -> int:
        return len([piece async for piece in call_stream(b"")])

    return {"echo": echo, "embed": embed, "stream": stream}


async def run_caller() -> None:
    call = (bare_calls() if config["Bare"] else sdk_calls())[config["Work"]]

    async def repeat(until: float) -> int:
        done = await call()
        while time.monotonic() < until:
            done += await call()
        return done

    while line := await asyncio.to_thread(sys.stdin.readline):
        until = time.monotonic() + float(line)
        counts = await asyncio.gather(*(repeat(until) for _ in range(config["InFlight"])))
        say("answer", sum(counts))


if config["Role"] == "caller":
    asyncio.run(run_caller())
else:
    asyncio.run(run_server() if config["Bare"] else run_worker())
