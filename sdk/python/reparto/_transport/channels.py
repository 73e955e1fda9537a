"""The connection for unary calls and watches, which is replaced if its balancer fails."""

import asyncio
import contextlib
import functools
import logging
import time
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from .._errors import Code, NoVerdict
from .._threads import Mailbox, post, resolve
from . import aio as _aio
from . import lookup as _lookup
from . import status as _status
from . import store_refusals as _store_refusals
from .endpoint import Endpoint, failed_to_connect, is_connected

log = logging.getLogger("reparto")

PATIENCE = 3.0  # seconds without an answer, after which a balancer may hang
HEALTH = "/grpc.health.v1.Health/Check"
HEALTHY_FOR = 1.0
_MOVE_PAUSE = 0.2  # the calls that are refused together cause only one new connection


def patiences(sent: int = 0) -> Iterator[float]:
    """Yield how long to wait for each try at an answer to `sent` bytes."""
    wait, transfer = PATIENCE, sent / (1 << 20)
    yield wait + transfer
    while True:
        yield wait + transfer
        wait *= 2


class Channels:
    """Opens a channel for the first call. An earlier one stays open until its calls have ended.

    Attributes:
        epoch: Rises whenever later calls may reach another balancer than earlier ones.
        on_hang: Called when the channel has been replaced because its balancer hangs.
        worked: The paths of the calls that have succeeded.
    """

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.epoch = 0
        self.closed = False
        self.on_hang: Callable[[], None] = lambda: None
        self.worked: set[str] = set()
        self._current: grpc.Channel | None = None
        self._opened_at = 0.0  # of the current channel
        self._calls: Counter[grpc.Channel] = Counter()
        self._settings = endpoint.settings()  # those of the current channel
        self._failed = False
        self._connected = False
        self._check: asyncio.Task[bool] | None = None
        self._healthy_until = 0.0
        self._moves, self._moved_at, self._move_due = 0, -_MOVE_PAUSE, False
        self._addresses: list[str] = []  # of the name, in the order to try; empty: as gRPC does

    @functools.cached_property
    def mailbox(self) -> Mailbox:
        """Wakes the loop for the frames of all streams."""
        return Mailbox(asyncio.get_running_loop())

    @contextlib.contextmanager
    def use(self) -> Iterator[grpc.Channel]:
        """Yield the channel for one call, or raise NoVerdict."""
        if self.closed:
            raise _status.closed()
        moved = self._settings.address != self.endpoint.address
        if moved or self._failed and self._settings != self.endpoint.settings():
            self._retire()
        if self._lags():
            self._retire()
        self._failed = False
        if not self._current:
            self._opened_at = time.monotonic()
            self._settings = self.endpoint.settings()
            self._current = self._open()
        self.notice_reconnect()
        channel = self._current
        self._calls[channel] += 1
        try:
            yield channel
        finally:
            self._calls[channel] -= 1
            self._close_if_unused(channel)

    def ready(self) -> grpc.Channel | None:
        """Return the channel if it works and is to stay. Any thread may call it."""
        channel = self._current
        doubtful = self._failed or self._move_due or self._settings.address != self.endpoint.address
        if channel and self._connected and not doubtful and is_connected(channel):
            return channel
        return None

    async def call(self, path: str, request: bytes, timeout: float | None) -> bytes:
        """Make one unary call, or raise NoVerdict."""
        with self.use() as channel:
            try:
                answer = await self._send(channel, path, request, timeout)
            except grpc.RpcError as rpc:
                raise self.error_of(rpc, path) from None
            self._connected |= channel is self._current
            self.worked.add(path)
            return answer

    def error_of(self, rpc: Any, path: str) -> NoVerdict:
        """Convert the error of a call, and draw the conclusions for the channel."""
        if self.closed:
            return _status.closed()
        error = _status.from_rpc(rpc, self.endpoint.address, path)
        if path in self.worked:
            error = _status.after_success(error)
        self._failed = True
        if _status.is_break(error) or error.code == Code.UNAVAILABLE:
            self.epoch += 1
        if error.reason in (_store_refusals.REASON, "DRAINING"):
            self.leave()
        elif self._addresses and _status.is_break(error):  # the name may have others by now
            self._addresses = []
            self._retire()
        return error

    def leave(self) -> None:
        """Make `move` leave the balancer, which stops or can't use its store."""
        self._move_due |= time.monotonic() >= self._moved_at + _MOVE_PAUSE

    async def move(self) -> None:
        """After `leave`, give later calls a new channel, to the name's next address."""
        if not self._move_due:
            return
        self._move_due, self._moved_at = False, time.monotonic()
        self._moves += 1
        self._addresses = await _lookup.rotated(self.endpoint.address, self._moves)
        self._retire()

    def notice_reconnect(self) -> None:
        """Raise `epoch` if the connection has ended: gRPC makes the next one without a word."""
        if self._connected and not (self._current and is_connected(self._current)):
            self._connected = False
            self.epoch += 1

    def check(self) -> asyncio.Future[bool]:
        """Find out whether the balancer answers. If it does not, later calls get a new channel.

        A proxy learns from the timeout of this call that a balancer hangs.
        """
        if not self._check or self._check.done():
            self._check = asyncio.create_task(self._ask_health())
        return asyncio.shield(self._check)

    async def ensure_answers(self) -> None:
        """Raise an error that allows another try, unless the balancer has just answered."""
        if time.monotonic() > self._healthy_until and not await self.check():
            raise _status.Unsent.of("the balancer does not answer")

    def close(self) -> None:
        self.closed = True
        self._retire()
        for channel in self._calls:
            channel.close()

    def _open(self) -> grpc.Channel:
        return self.endpoint.open(self._addresses)

    async def _send(
        self, channel: grpc.Channel, path: str, request: bytes, timeout: float | None
    ) -> bytes:
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()
        call = channel.unary_unary(path).future(request, timeout, self.endpoint.headers())
        call.add_done_callback(lambda _: post(loop, resolve, done, None))
        try:
            await done
            answer: bytes = call.result()
            return answer
        finally:
            call.cancel()

    async def _ask_health(self) -> bool:
        began, silent = time.monotonic(), False
        try:
            await self.call(HEALTH, b"", PATIENCE)
        except NoVerdict as error:  # at the limit, a proxy may end the call with any code
            silent = _status.is_break(error) and time.monotonic() - began > 0.9 * PATIENCE
        if not silent:
            self._healthy_until = time.monotonic() + HEALTHY_FOR
            return True
        self.endpoint.suspect()
        # A new channel would begin with the first address again.
        if not (self._current and self._settings.hurried and not is_connected(self._current)):
            log.warning("%s does not answer; connecting again", self.endpoint.address)
            self._retire()
            self.on_hang()
        return False

    def _lags(self) -> bool:
        """Report whether a new channel would connect sooner than the current one.

        Calls fail at once on a channel that could not connect. Without a call that waits, gRPC
        polls its next connection only every 5 s.
        """
        if not (self._failed and self._current):
            return False
        is_old = time.monotonic() >= self._opened_at + _MOVE_PAUSE
        return is_old and failed_to_connect(self._current)

    def _retire(self) -> None:
        channel, self._current, self._connected = self._current, None, False
        self.epoch += 1
        self._healthy_until = 0.0
        if channel:
            self._close_if_unused(channel)

    def _close_if_unused(self, channel: grpc.Channel) -> None:
        if channel is not self._current and not self._calls[channel]:
            del self._calls[channel]
            channel.close()


class AioChannels(Channels):
    """Opens channels of grpc.aio. Use it only on a loop that `aio.claim` has accepted."""

    def _open(self) -> _aio.Channel:
        return _aio.Channel(self.endpoint.open(self._addresses, grpc.aio))

    async def _send(
        self, channel: _aio.Channel, path: str, request: bytes, timeout: float | None
    ) -> bytes:
        return await channel.call(path, request, timeout, self.endpoint.headers())
