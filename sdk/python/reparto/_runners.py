"""One run of a worker that serves each address of a name."""

import asyncio
import dataclasses
import logging
from collections.abc import Mapping

from . import _lookup
from ._handler import Handler
from ._runner import Runner
from ._settings import Settings
from ._threads import resolve

log = logging.getLogger("reparto")


class Runners:
    """Like a Runner, with one of these for each address. If one ends by itself, all do.

    An address that the name has lost is served until its connection breaks, since a balancer that
    stops may leave the name before its tasks have ended.
    """

    def __init__(self, settings: Settings, handlers: Mapping[str, Handler]) -> None:
        self.loop = asyncio.get_running_loop()
        self.registered: asyncio.Future[None] = self.loop.create_future()
        self._settings, self._handlers = settings, handlers
        self._runners: dict[str, Runner] = {}
        self._dropped: set[str] = set()  # the name has lost them, and their runners are stopping
        self._errors: list[BaseException] = []
        self._stopping: asyncio.Future[None] = self.loop.create_future()
        self._following = self.loop.create_task(self._follow())
        self._following.add_done_callback(lambda _: self.stop())
        self.task = self.loop.create_task(self._run(), name="reparto-worker")

    @property
    def connected(self) -> bool:
        return any(runner.connected for runner in self._runners.values())

    def stop(self) -> None:
        resolve(self._stopping, None)
        self._following.cancel()
        for runner in self._runners.values():
            runner.stop()

    async def _run(self) -> None:
        try:
            await asyncio.wait([self._stopping])
            await asyncio.wait([self._following, *self._tasks()])
        except asyncio.CancelledError:
            self._following.cancel()
            for task in self._tasks():
                task.cancel()
            await asyncio.wait([self._following, *self._tasks()])
            raise
        if not self._following.cancelled():
            self._following.result()
        if self._errors:
            raise self._errors[0]

    def _tasks(self) -> list[asyncio.Task[None]]:
        return [runner.task for runner in self._runners.values()]

    async def _follow(self) -> None:
        name, failing = self._settings.endpoint.address, False
        while True:
            try:
                found = await _lookup.addresses(name)
            except (OSError, ValueError) as error:
                if not failing:
                    log.warning("%s can't be looked up: %s; trying again", name, error)
                failing = True
            else:
                failing = False
                self._update(found)
            await asyncio.sleep(_lookup.INTERVAL if self._runners else _lookup.INTERVAL / 5)

    def _update(self, found: list[str]) -> None:
        if self._stopping.done():  # wait_for may swallow a cancellation
            raise asyncio.CancelledError
        for address, runner in self._runners.items():
            if address not in found and not runner.connected:
                self._dropped.add(address)
                runner.stop()
        for address in found:
            if address not in self._runners:
                self._add(address)

    def _add(self, address: str) -> None:
        settings = dataclasses.replace(self._settings, endpoint=self._settings.endpoint.at(address))
        runner = Runner(settings, self._handlers, proven=self.registered.done())
        self._runners[address] = runner
        runner.registered.add_done_callback(lambda _: resolve(self.registered, None))
        runner.task.add_done_callback(lambda task: self._remove(address, task))

    def _remove(self, address: str, task: asyncio.Task[None]) -> None:
        del self._runners[address]
        error = None if task.cancelled() else task.exception()  # the runner has logged it
        if address in self._dropped:
            self._dropped.remove(address)
            return
        if error:
            self._errors.append(error)
        self.stop()
