"""One run of a worker that has started in a test with a fake."""

import asyncio
import logging

from .._threads import resolve

log = logging.getLogger("reparto")


class IdleRunner:
    """Like a Runner, but it never connects: it may outlast its test, and still have its mocks."""

    def __init__(self) -> None:
        log.info("the worker does not connect, since a fake intercepts and it has no own address")
        self.loop = asyncio.get_running_loop()
        self.registered: asyncio.Future[None] = self.loop.create_future()
        self.registered.set_result(None)
        self.task: asyncio.Future[None] = self.loop.create_future()

    @property
    def connected(self) -> bool:
        """The application's health check passes."""
        return not self.task.done()

    def stop(self) -> None:
        resolve(self.task, None)

    def register_again(self, why: str) -> None:
        """Do nothing: there is no session."""
