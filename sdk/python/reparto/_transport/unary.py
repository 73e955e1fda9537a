"""Unary calls, repeated while no balancer accepts them and copied while one hangs."""

import asyncio
import logging
import time
from typing import Any, Callable, Coroutine, Iterator, TypeVar

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message

from .._errors import Code, NoVerdict
from .._proto.server_info_pb2 import ServerInfo
from .._time import ConnectTimeout, backoff
from .._wait_for import wait_for
from . import release as _release
from . import status as _status
from . import store_refusals as _store_refusals
from .channels import Channels, patiences
from .endpoint import Endpoint

log = logging.getLogger("reparto")

M = TypeVar("M", bound=Message)
_Send = Callable[[], Coroutine[Any, Any, bytes]]

ANSWER_TIMEOUT = 60.0
_WARN_EVERY = 60.0
_TEMPORARY = {"DRAINING", "BLOBS_UNAVAILABLE", "ISSUER_UNREACHABLE"}
#: The calls that may be at two balancers at the same time.
_COPIED = {"CancelTask", "Enqueue", "GetServerInfo", "GetTask", "PrepareDownload", "SendSignal"}
#: Likewise, with the field that says how long the balancer may wait.
_WAITING = {"RunTask": "wait", "WaitTask": "timeout"}


class Unary:
    """Makes calls on one connection, which it opens for the first of them.

    With `checks_release`, it makes no call at a balancer that is older than the SDK.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        connect_timeout: ConnectTimeout,
        *,
        checks_release: bool = True,
        channels: type[Channels] = Channels,
    ) -> None:
        self.endpoint = endpoint
        self.connect_timeout = connect_timeout
        self.channels = channels(endpoint)
        self._warn_at = 0.0
        self._checks_release = checks_release
        self._checked_epoch = -1  # the last epoch of `channels` whose balancer has passed the check
        self._question: asyncio.Task[NoVerdict | None] | None = None
        self._askers = 0  # the calls that wait for it

    async def call(
        self, method: str, request: Message, response: type[M], *, forever: bool = False
    ) -> M:
        """Make a call that is safe to repeat, until the connect timeout passes, or `forever`."""
        began, waits, expired = time.monotonic(), backoff(2), False
        store = _store_refusals.StoreRefusals(self.connect_timeout.seconds)
        while True:
            try:
                return await self.once(method, request, response)
            except NoVerdict as error:
                # A token may expire during a call. The next call reads it again.
                expired_before, expired = expired, error.reason == "TOKEN_EXPIRED"
                if expired and not expired_before:
                    continue
                store_fails = error.reason == _store_refusals.REASON
                if store_fails and (pause := store.next_wait()):
                    await asyncio.sleep(pause)
                    continue
                if not (is_temporary(error) or store_fails and forever):
                    raise
                wait = self.next_wait(waits, error)
                if not forever and time.monotonic() + wait > self.connect_timeout.end(began):
                    raise _status.no_connection(self.endpoint.address, error) from None
                self.log_retry(method, error, began, wait)
            await asyncio.sleep(wait)

    async def once(
        self,
        method: str,
        request: Message,
        response: type[M],
        timeout: float | None = ANSWER_TIMEOUT,
        *,
        before_copy: Callable[[], None] = lambda: None,
    ) -> M:
        """Try a call once. `method` is like "TaskService/GetTask".

        Args:
            before_copy: May change the request before it goes to a second balancer.
        """
        path = f"/reparto.v1.{method}"

        async def check() -> None:
            if method != _release.GET_SERVER_INFO:
                await self.check_release(timeout)

        async def send() -> bytes:
            await check()  # the connection may have ended since this task was created
            return await self.channels.call(path, request.SerializeToString(), timeout)

        async def send_copy() -> bytes:
            await check()
            before_copy()
            return await send()

        await self.channels.move()
        try:
            if (name := method.partition("/")[2]) in _COPIED or name in _WAITING:
                await check()
                field = _WAITING.get(name)
                asked_wait = getattr(request, field).ToNanoseconds() / 1e9 if field else 0
                waits = (each + asked_wait for each in patiences(request.ByteSize()))
                encoded = await self._first_answer(send, send_copy, waits)
            else:
                await _within(timeout, self.channels.ensure_answers())
                encoded = await send()
        except NoVerdict as error:
            raise _status.for_task(error, getattr(request, "task_id", "")) from None
        answer: M = response.FromString(encoded)
        return answer

    def ready_channel(self) -> grpc.Channel | None:
        """Return `Channels.ready` if its balancer has passed `check_release`."""
        channel = self.channels.ready()
        return channel if self._is_checked() else None

    def next_wait(self, waits: Iterator[float], error: NoVerdict) -> float:
        """Return how long to wait before repeating a call after a temporary error."""
        self.connect_timeout.note(error.reason)
        return max(next(waits), min(error.retry_after or 0, 2))

    def log_retry(self, method: str, error: NoVerdict, since: float, wait: float) -> None:
        """Warn now and then after the connect timeout, or a wrong address looks like a hang."""
        level, now = logging.INFO, time.monotonic()
        if now > max(since + self.connect_timeout.seconds, self._warn_at):
            level, self._warn_at = logging.WARNING, now + _WARN_EVERY
        log.log(level, "%s: %s; trying again in %.1f s", method, error, wait)

    def close(self) -> None:
        self.channels.close()

    async def _first_answer(self, send: _Send, send_copy: _Send, waits: Iterator[float]) -> bytes:
        """Keep the first call open beside its copies, since its balancer may only be slow."""
        calls = [asyncio.create_task(send())]
        try:
            if not (await asyncio.wait(calls, timeout=next(waits)))[0]:
                calls.append(asyncio.create_task(self._copy(send_copy, waits)))
                await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
            return next(call for call in calls if call.done()).result()
        finally:
            for call in calls:
                _discard(call)

    async def _copy(self, send: _Send, waits: Iterator[float]) -> bytes:
        while True:
            await self.channels.check()
            replace_at = time.monotonic() + (wait := next(waits))
            try:
                return await wait_for(send(), wait)
            except asyncio.TimeoutError:
                pass
            except NoVerdict as error:
                refused = error.code in (Code.UNAVAILABLE, Code.RESOURCE_EXHAUSTED)
                if not (refused or _status.is_break(error) or _release.is_refusal(error)):
                    raise
                await asyncio.sleep(replace_at - time.monotonic())

    async def check_release(self, timeout: float | None = ANSWER_TIMEOUT) -> None:
        """Raise NoVerdict if the balancer that the next call reaches is too old, or can't be asked.

        After any such error, it is certain that the call was not sent.
        """
        self.channels.notice_reconnect()
        if not self._is_checked():
            await _within(timeout, self._await_check())

    def _is_checked(self) -> bool:
        return self._checked_epoch == self.channels.epoch or not self._checks_release

    async def _await_check(self) -> None:
        """Share one question with the other calls. The last one to leave cancels it."""
        self._askers += 1
        try:
            for _ in range(3):  # the connection may change while the balancer is asked
                if not self._question or self._question.done():
                    self._question = asyncio.create_task(self._ask_release())
                if error := await asyncio.shield(self._question):
                    raise _status.for_task(error, "")
                self.channels.notice_reconnect()
                if self._is_checked():
                    return
        finally:
            self._askers -= 1
            if self._question and not self._askers:
                _discard(self._question)
                self._question = None

    async def _ask_release(self) -> NoVerdict | None:
        """Return the error instead of raising it, since each caller needs a copy."""
        epoch = self.channels.epoch
        try:
            info = await self.once(_release.GET_SERVER_INFO, Empty(), ServerInfo)
        except NoVerdict as error:
            is_hidden = error.code in (Code.UNIMPLEMENTED, Code.PERMISSION_DENIED)  # by a proxy
            if not is_hidden:
                return _status.Unsent.of(error.message) if _status.is_break(error) else error
        else:
            if refusal := _release.refusal(self.endpoint.address, info.features):
                return refusal
        self._checked_epoch = epoch
        return None


async def _within(timeout: float | None, preparation: Coroutine[Any, Any, None]) -> None:
    try:
        await wait_for(preparation, timeout)
    except asyncio.TimeoutError:
        raise _status.Unsent.of("the balancer does not answer") from None


def _discard(task: asyncio.Task[Any]) -> None:
    """Cancel a task, and keep asyncio from logging an error that it may end with."""
    task.cancel()
    task.add_done_callback(lambda _: task.cancelled() or task.exception())


def is_temporary(error: NoVerdict) -> bool:
    """Report whether a call should be repeated without troubling its caller."""
    return _status.is_break(error) or error.reason in _TEMPORARY
