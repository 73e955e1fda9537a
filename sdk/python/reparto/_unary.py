"""Unary calls, repeated while no balancer accepts them."""

import asyncio
import logging
import time
from typing import TypeVar

import grpc
from google.protobuf.message import Message

from . import _status
from ._endpoint import Endpoint
from ._errors import NoVerdict
from ._threads import post, resolve
from ._time import backoff

log = logging.getLogger("reparto")

M = TypeVar("M", bound=Message)

_ANSWER_TIMEOUT = 60.0
_WARN_EVERY = 60.0
_TEMPORARY = {"DRAINING", "BLOBS_UNAVAILABLE", "ISSUER_UNREACHABLE"}


class Unary:
    """Makes calls on one connection, which it opens for the first of them."""

    def __init__(self, endpoint: Endpoint, connect_timeout: float) -> None:
        self.endpoint = endpoint
        self.connect_timeout = connect_timeout
        self._channels: list[grpc.Channel] = []  # earlier ones may still have calls
        self._certificates: list[bytes | None] = []
        self._failed = False
        self._closed = False
        self._warn_at = 0.0

    async def call(
        self, method: str, request: Message, response: type[M], *, forever: bool = False
    ) -> M:
        """Make a call that is safe to repeat, until the connect timeout passes, or `forever`."""
        give_up = time.monotonic() + self.connect_timeout
        waits, expired = backoff(2), False
        while True:
            try:
                return await self.once(method, request, response)
            except NoVerdict as error:
                # A token may expire during a call. The next call reads it again.
                expired_before, expired = expired, error.reason == "TOKEN_EXPIRED"
                if expired and not expired_before:
                    continue
                if not is_temporary(error):
                    raise
                wait = max(next(waits), min(error.retry_after or 0, 2))
                if not forever and time.monotonic() + wait > give_up:
                    raise _status.no_connection(self.endpoint.address, error) from None
                level, now = logging.INFO, time.monotonic()
                if now > max(give_up, self._warn_at):  # otherwise a wrong address looks like a hang
                    level, self._warn_at = logging.WARNING, now + _WARN_EVERY
                log.log(level, "%s: %s; trying again in %.1f s", method, error, wait)
            await asyncio.sleep(wait)

    async def once(
        self,
        method: str,
        request: Message,
        response: type[M],
        timeout: float | None = _ANSWER_TIMEOUT,
    ) -> M:
        """Make a call once. `method` is like "TaskService/GetTask"."""
        if self._closed:
            raise _status.closed()
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()
        stub = self._channel().unary_unary(f"/reparto.v1.{method}")
        call = stub.future(request.SerializeToString(), timeout, self.endpoint.headers())
        call.add_done_callback(lambda _: post(loop, resolve, done, None))
        try:
            await done
            answer: M = response.FromString(call.result())
            return answer
        except grpc.RpcError as rpc:
            self._failed = True
            error = _status.closed() if self._closed else _status.from_rpc(rpc)
            raise _status.for_task(error, getattr(request, "task_id", "")) from None
        finally:
            call.cancel()

    def close(self) -> None:
        self._closed = True
        while self._channels:
            self._channels.pop().close()

    def _channel(self) -> grpc.Channel:
        if self._failed or not self._channels:
            certificates = self.endpoint.certificates()
            if not self._channels or certificates != self._certificates:
                self._channels.append(self.endpoint.open())
            self._certificates, self._failed = certificates, False
        return self._channels[-1]


def is_temporary(error: NoVerdict) -> bool:
    """Report whether a call should be repeated without troubling its caller."""
    return _status.is_break(error) or error.reason in _TEMPORARY
