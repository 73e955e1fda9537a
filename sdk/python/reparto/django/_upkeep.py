"""Runs a chore beside a worker."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from .._client.client import Client
from .._worker.worker import Worker

log = logging.getLogger("reparto")

_CANCEL_AGAIN = 1.0  # seconds


def run_beside(worker: Worker, chore: Callable[[Client], Awaitable[None]]) -> None:
    """Start `chore` on the worker's loop once that has connected, and cancel it at its end."""
    running: list[asyncio.Task[None]] = []

    async def run() -> None:
        await worker.ready()
        own = worker._settings
        async with Client(own.client_address, **own.client_options) as client:
            try:
                await chore(client)
            except Exception:
                log.exception("%s has failed", chore.__qualname__)

    async def stop() -> None:
        # Code that a chore calls may drop a cancellation.
        while running[-1].cancel():
            await asyncio.wait(running[-1:], timeout=_CANCEL_AGAIN)
        await asyncio.gather(running.pop(), return_exceptions=True)

    worker.on_start(lambda: running.append(asyncio.create_task(run())))
    worker.on_stop(stop)
