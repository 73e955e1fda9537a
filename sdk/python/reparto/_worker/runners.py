"""One run of a worker that serves each address of a name."""

import asyncio
import dataclasses
import logging
import math
import time
from collections.abc import Mapping

from .._errors import NoVerdict
from .._threads import resolve
from .._transport import lookup as _lookup
from .._transport.status import Unsent
from .handler import Handler
from .identity import Identity, identify
from .runner import Runner
from .settings import Settings

log = logging.getLogger("reparto")

_PATIENCE = 12  # lookup intervals in which a balancer that is gone may get a new address


class Runners:
    """Like a Runner, with one of these for each balancer. If one ends by itself, all do.

    An address that the name has lost is served until its connection breaks, since a balancer that
    stops may leave the name before its tasks have ended. If it restarts at another address, its
    runner follows it, even while the worker stops.
    """

    def __init__(self, settings: Settings, handlers: Mapping[str, Handler]) -> None:
        self.loop = asyncio.get_running_loop()
        self.registered: asyncio.Future[None] = self.loop.create_future()
        self._settings, self._handlers = settings, handlers
        self._runners: dict[str, Runner] = {}
        self._balancers: dict[Runner, Identity] = {}  # from the first session until it is dropped
        self._gone_since: dict[Runner, float] = {}
        self._dropped: set[Runner] = set()  # they are stopping, because their balancers are gone
        self._listed: list[str] = []
        self._silent: set[str] = set()  # new addresses that have not answered yet
        self._left: set[str] = set()  # addresses whose runners have ended with the worker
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
        for runner in self._runners.values():
            runner.stop()

    def register_again(self, why: str) -> None:
        for runner in self._runners.values():
            runner.register_again(why)

    async def _run(self) -> None:
        try:
            await asyncio.wait([self._stopping])
            if self._runners:
                await asyncio.wait(self._tasks())
        finally:
            self.stop()
            self._following.cancel()
            for task in self._tasks():
                task.cancel()
            await asyncio.wait([self._following, *self._tasks()])
        if not self._following.cancelled():
            self._following.result()
        if self._errors:
            raise self._errors[0]

    def _tasks(self) -> list[asyncio.Task[None]]:
        return [runner.task for runner in self._runners.values()]

    async def _follow(self) -> None:
        name, failing, due = self._settings.endpoint.address, False, -math.inf
        while self._runners or not self._stopping.done():
            if not self._runners or self._missing() or time.monotonic() >= due:
                due = time.monotonic() + _lookup.INTERVAL
                try:
                    self._listed = await _lookup.addresses(name)
                except (OSError, ValueError) as error:
                    if not failing:
                        log.warning("%s can't be looked up: %s; trying again", name, error)
                    failing = True
                else:
                    failing = False
                    await self._update()
            await asyncio.sleep(_lookup.INTERVAL / 5)

    async def _update(self) -> None:
        new = [a for a in self._listed if a not in self._runners and a not in self._left]
        self._silent.intersection_update(new)
        await asyncio.gather(*map(self._meet, new))
        now = time.monotonic()
        # A pod has its address long before it has pulled its image and read its store.
        gone = [] if self._silent else [r for r in self._runners.values() if self._gone(r)]
        self._gone_since = {runner: self._gone_since.get(runner, now) for runner in gone}
        for runner, since in self._gone_since.items():
            if not runner.held or now - since > _PATIENCE * _lookup.INTERVAL:
                self._balancers.pop(runner, None)
                self._dropped.add(runner)
                runner.stop()

    async def _meet(self, address: str) -> None:
        """Give a new address the runner of the balancer that has moved there, or a new one."""
        if self._missing():
            try:
                self._hand_over(address, await identify(self._settings.endpoint.at(address)))
            except NoVerdict as error:
                if address not in self._silent:
                    log.warning("no connection to %s: %s; trying again", address, error)
                self._silent.add(address)
                return
        self._silent.discard(address)
        if address not in self._runners and not self._stopping.done():
            self._add(address)

    async def _check(self, runner: Runner) -> None:
        """Raise NoVerdict unless the runner may register at its address."""
        address = runner.address
        found = await identify(self._settings.endpoint.at(address))
        if runner.address == address and self._balancers.get(runner) == found:
            return
        if runner.address != address or self._gone(runner) or self._hand_over(address, found):
            raise Unsent.of("the balancer has left this address")
        if runner not in self._dropped:
            self._balancers[runner] = found

    def _hand_over(self, address: str, found: Identity) -> bool:
        """Move the runner of a balancer here, if it has one. A runner that was here gives way."""
        here, missing = self._runners.get(address), self._missing()
        owners = [r for r, known in missing if found.node and known == found]
        if here not in self._balancers:  # it may have a new name too, like a pod of a Deployment
            owners += [r for r, known in missing if known.store == found.store and self._gone(r)]
        if not owners:
            return False
        owner, was = owners[0], owners[0].address
        log.info("the balancer at %s has moved to %s", was, address)
        self._runners[address], self._balancers[owner] = self._runners.pop(was), found
        owner.move(address)
        if here:
            self._runners[was] = here
            here.move(was)
        return True

    def _missing(self) -> list[tuple[Runner, Identity]]:
        """Return the runners whose balancers may be at another address by now."""
        known = self._balancers.items()
        return [(r, b) for r, b in known if r.address not in self._listed or not r.in_session]

    def _gone(self, runner: Runner) -> bool:
        return runner.address not in self._listed and not runner.in_session

    def _add(self, address: str) -> None:
        settings = dataclasses.replace(self._settings, endpoint=self._settings.endpoint.at(address))
        proven = self.registered.done()
        runner = Runner(settings, self._handlers, proven=proven, before_session=self._check)
        self._runners[address] = runner
        runner.registered.add_done_callback(lambda _: resolve(self.registered, None))
        runner.task.add_done_callback(lambda _: self._remove(runner))

    def _remove(self, runner: Runner) -> None:
        del self._runners[runner.address]
        self._balancers.pop(runner, None)
        error = None if runner.task.cancelled() else runner.task.exception()  # it has logged that
        if runner in self._dropped or error and self._gone(runner):
            self._dropped.discard(runner)
            return
        if error:
            self._errors.append(error)
        self._left.add(runner.address)
        self.stop()
