"""One run of a worker: a session after another, until it has drained."""

import asyncio
import itertools
import logging
import math
import random
import secrets
import time
from typing import Awaitable, Callable, Mapping

from .. import _interception
from .._errors import Code, NoVerdict, WorkerError
from .._threads import post, resolve
from .._time import backoff
from .._transport import release as _release
from .handler import Handler
from .health import Health
from .pool import Pool
from .session import Session
from .settings import Settings
from .watchdog import Watchdog

log = logging.getLogger("reparto")

_TICK = 0.1
_DELIVERY_TIMEOUT = 10.0  # seconds for delivering answers, if there is no drain timeout
_UPGRADE_PAUSE = 2.0  # seconds between the questions to a balancer that is too old
_REFUSED_FOR = 60.0  # seconds for which credentials that have worked may be refused


class Refusals:
    """Decides which ends of a session are final; see RECONNECTING in worker.proto."""

    def __init__(self, proven: bool = False) -> None:
        self._registered = proven
        self._refused_since: float | None = None

    def is_final(self, error: NoVerdict, accepted: bool) -> bool:
        """Call it after each session. Only the balancer's own errors have a reason."""
        self._registered |= accepted
        since, self._refused_since = self._refused_since, None
        if error.code == Code.UNIMPLEMENTED:
            return not self._registered  # a wrong address; later, a proxy without a balancer
        if not error.reason:
            return False
        if error.code != Code.UNAUTHENTICATED:
            forbidden = error.code in (Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED)
            return forbidden or error.reason == "SESSION_REPLACED"
        if not self._registered:
            return True
        if accepted or error.reason == "TOKEN_EXPIRED":
            return False
        self._refused_since = since or time.monotonic()
        return time.monotonic() - self._refused_since >= _REFUSED_FOR


class Redial:
    """Computes the waits between attempts to connect; see RECONNECTING in worker.proto."""

    def __init__(self) -> None:
        self._longest = 10.0
        self._waits = backoff(self._longest)
        self._window = 0.0
        self._claim_by = 0.0
        self._jobs_window = 0.0  # these two are the same for enqueued tasks
        self._claim_jobs_by = 0.0

    def wait_after(self, session: Session | None, runs_tasks: bool) -> float:
        now = time.monotonic()
        if session and session.ack and session.registered_at:
            steady = now - session.registered_at >= 1
            longest = min(10.0, max(0.1, session.ack.claim_window_ms / 2000 or 10.0))
            if steady or session.closed_at or longest != self._longest:
                self._longest, self._waits = longest, backoff(longest)
            self._window = session.ack.reconnect_window_ms / 1000
            self._jobs_window = session.ack.claim_window_ms / 1000
            if session.drain:
                return session.drain.reconnect_after_ms / 1000 + next(self._waits)
            if steady or runs_tasks:  # it must not lose them to the backoff after short sessions
                self._claim_by = now + self._window
                self._claim_jobs_by = now + self._jobs_window
            if steady:
                return random.uniform(0, min(0.2, self._window / 5 or 0.2))
        wait = next(self._waits)
        if runs_tasks and now < self._claim_jobs_by:
            wait = min(wait, self._jobs_window / 10)
        return min(wait, self._window / 5) if now < self._claim_by else wait


class Runner:
    """Starts to work when it is created. `task` ends when the worker has.

    `proven` means that another balancer has accepted these settings. `before_session` may raise
    NoVerdict, which counts as a failure to connect.
    """

    def __init__(
        self,
        settings: Settings,
        handlers: Mapping[str, Handler],
        *,
        proven: bool = False,
        before_session: Callable[["Runner"], Awaitable[None]] | None = None,
    ) -> None:
        self._proven, self._before_session = proven, before_session
        self.loop = asyncio.get_running_loop()
        self.registered: asyncio.Future[None] = self.loop.create_future()
        self._settings = settings
        self._pool = Pool(settings, handlers)
        self._health = Health(handlers)
        self._run_id, self._attempts = secrets.token_hex(16), itertools.count(1)
        self._session: Session | None = None
        self._stopping: asyncio.Future[None] = self.loop.create_future()
        self._given_up: asyncio.Future[None] = self.loop.create_future()
        self._cancel_at = self._give_up_at = math.inf
        self.task = self.loop.create_task(self._run(), name="reparto-worker")

    @property
    def connected(self) -> bool:
        return bool(self._session and self._session.ack)

    @property
    def in_session(self) -> bool:
        return self._session is not None

    @property
    def held(self) -> int:
        return self._pool.held

    @property
    def address(self) -> str:
        return self._settings.endpoint.address

    def move(self, address: str) -> None:
        """Continue at another address. The old connection may have broken unnoticed."""
        self._settings.endpoint.address = address
        self.register_again("the balancer has a new address")

    def register_again(self, why: str) -> None:
        """Begin a new session, with the functions that have handlers now. Running tasks continue."""
        if self._session:
            self._session.stream.abort(why)

    def stop(self) -> None:
        if self._stopping.done():
            return
        self._announce_stop()
        self._stopping.set_result(None)
        self._pool.note_stop()
        if self._settings.drain_timeout is not None:
            self._cancel_at = time.monotonic() + self._settings.drain_timeout
        if self._session:
            self._session.leave()

    def _announce_stop(self) -> None:
        """Log what the stop waits for. Python shows a warning even if logging is not configured."""
        name, awaited = self._settings.id, []
        if self._pool.unfinished:
            functions = ", ".join(self._pool.unfinished_functions())
            awaited.append(f"unfinished tasks: {self._pool.unfinished} ({functions})")
        if len(self._pool.answers) and not self.connected:
            awaited.append(f"undelivered results: {len(self._pool.answers)}")
        if not awaited:
            log.info("worker %s is stopping", name)
            return
        timeout = self._settings.drain_timeout
        limit = "none" if timeout is None else f"{timeout:g} s"
        text = "worker %s is stopping, and waits for %s; drain_timeout: %s"
        log.warning(text, name, "; ".join(awaited), limit)

    async def _run(self) -> None:
        self._watchdog = Watchdog(self._settings.stall_timeout, self._pool.describe_current)
        self._timer = self.loop.call_later(_TICK, self._tick)
        try:
            with self._pool.installed(), _interception.watching(self._leave_to_fake):
                await self._health.start()
                await (self._serve_with_processes() if self._pool.processes else self._serve())
        except WorkerError as error:
            log.error("%s", error)  # within `async with`, it may be raised only much later
            raise
        finally:
            self._timer.cancel()
            self._watchdog.close()
            self._health.close()
            await self._pool.close(0 if self._given_up.done() else self._settings.grace)

    async def _serve_with_processes(self) -> None:
        """Register once all processes are ready, and give the tasks back if none is left."""
        processes = self._pool.processes
        assert processes
        processes.broken.add_done_callback(lambda _: self._abandon())
        await asyncio.wait([processes.started, self._stopping], return_when=asyncio.FIRST_COMPLETED)
        await self._serve()
        if processes.broken.done():
            raise WorkerError(processes.broken.result())

    def _leave_to_fake(self) -> None:
        if self._settings.is_intercepted:
            post(self.loop, self.register_again, "a fake intercepts")

    def _abandon(self) -> None:
        self.stop()
        self._cancel_at = 0

    async def _serve(self) -> None:
        redial, refusals, name = Redial(), Refusals(self._proven), f"worker {self._settings.id}"
        unreachable: NoVerdict | None = None  # why the worker is not registered
        awaits_upgrade = False  # the log says so
        while not self._finished():
            # A stopping worker takes no tasks, and may still have results to deliver.
            if self._settings.is_intercepted and not self._stopping.done():
                resolve(self.registered, None)
                await asyncio.wait([self._stopping], timeout=_TICK)
                continue
            session, error = await self._work()
            if session and session.ack:
                unreachable, awaits_upgrade = None, False
            if self._finished():
                break
            unreachable = error
            if _release.is_refusal(error):
                if not awaits_upgrade:
                    log.error("%s", error.message)
                awaits_upgrade = True
                # The next connection may reach a new balancer, in time to claim the tasks there.
                wait = redial.wait_after(None, True) if self._pool.held else math.inf
                await self._pause(min(wait, _UPGRADE_PAUSE))
                continue
            if refusals.is_final(error, accepted=bool(session and session.ack)):
                lost = self._describe_undelivered("the balancer refuses the worker")
                raise WorkerError(f"the balancer refused {name}: {error}{lost}") from error
            if error.code == Code.RESOURCE_EXHAUSTED and not error.reason:
                answers = self._pool.answers  # the claims may be too many for this balancer
                answers.max_message = max(answers.max_message // 2, 64 << 10)
            wait = redial.wait_after(session, self._pool.unfinished > 0)
            level = logging.INFO if session and session.closed_at else logging.WARNING
            address = self._settings.endpoint.address
            log.log(level, "no connection to %s: %s; trying again in %.1f s", address, error, wait)
            await self._pause(wait)
        if self._pool.held:
            why = "the balancer has not acknowledged them in time"
            if unreachable:
                why = f"no connection to {self.address}: {unreachable}"
            raise WorkerError(
                f"{name} did not drain in time: {self._pool.unfinished} handlers still run, "
                f"and {len(self._pool.answers)} answers are not acknowledged"
                + self._describe_undelivered(why)
            )

    async def _pause(self, seconds: float) -> None:
        if self._stopping.done():
            await asyncio.wait([self._given_up], timeout=min(seconds, 1))
        else:
            await asyncio.wait([self._stopping], timeout=seconds)

    def _describe_undelivered(self, why: str) -> str:
        """Return the end of an error's message, if the worker ends with results."""
        count = self._pool.answers.count_results()
        lost = f"the results of {count} finished tasks were not delivered, so these may run again"
        return f"; {lost}: {why}" if count else ""

    async def _work(self) -> tuple[Session | None, NoVerdict]:
        """Run a session, and return why it ended or could not begin."""
        try:
            if self._before_session:
                await self._before_session(self)
            session = Session(
                self._settings, self._pool, self._watchdog, self._health, self._session_changed
            )
        except NoVerdict as error:
            return None, error
        self._session = session
        try:
            session.register(self._run_id, next(self._attempts), leaving=self._stopping.done())
            return session, await asyncio.shield(session.stream.ended)
        finally:
            session.stream.abort("the worker has ended")
            self._session = None
            self._pool.answers.detach()
            self._pool.outputs.detach()
            self._pool.give_back_unstarted()

    def _finished(self) -> bool:
        return self._given_up.done() or self._stopping.done() and not self._pool.held

    def _session_changed(self) -> None:
        assert self._session
        resolve(self.registered, None)
        if self._session.drain and self._session.drain.leave:
            self.stop()
        if self._stopping.done():
            self._session.leave()

    def _tick(self) -> None:
        self._timer = self.loop.call_later(_TICK, self._tick)
        self._watchdog.feed()
        self._pool.cancel_overdue()
        self._pool.log_outliving()
        self._pool.log_deadlock()
        self._pool.outputs.tick()
        if self._session:
            self._session.tick(_TICK)
        if self._stopping.done():
            self._limit_drain(time.monotonic())

    def _limit_drain(self, now: float) -> None:
        if now >= self._cancel_at:
            self._pool.give_back()
            # Many answers take a while to be sent and acknowledged.
            grace = self._settings.grace + len(self._pool.answers) / 1000
            self._cancel_at, self._give_up_at = math.inf, time.monotonic() + grace
        elif self._settings.drain_timeout is None and not self._pool.unfinished:
            self._give_up_at = min(self._give_up_at, now + _DELIVERY_TIMEOUT)
        elif self._settings.drain_timeout is None:
            self._give_up_at = math.inf
        if now >= self._give_up_at:
            resolve(self._given_up, None)
            if self._session:
                self._session.stream.abort("the drain timeout has passed")
