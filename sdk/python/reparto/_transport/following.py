"""Reads the streams of a balancer at the pace of their consumer, and opens them again."""

import asyncio
import contextlib
import itertools
import queue
import threading
import time
from collections.abc import AsyncGenerator, Iterator
from typing import Any, TypeVar

import grpc
from google.protobuf.message import Message

from .._errors import NoVerdict
from .._threads import post, resolve
from .._time import backoff
from . import status as _status
from . import store_refusals as _store_refusals
from .channels import Channels, patiences
from .unary import Unary, is_temporary

M = TypeVar("M", bound=Message)

SILENCE = 45.0  # the balancer sends something every 15 s
_PASSING = {"SEND_BLOCKED", "SLOW_CONSUMER", _store_refusals.REASON}


async def responses(
    unary: Unary, method: str, request: Any, response: type[M]
) -> AsyncGenerator[M, None]:
    """Yield responses until the balancer ends the stream with OK; see `Transport.stream`.

    A request that does not wait for changes gives up after the connect timeout.
    """
    path, forever = f"/reparto.v1.{method}", getattr(request, "follow", True)
    waits, limits, since = backoff(2), patiences(), time.monotonic()
    while True:
        heard = 0
        try:
            await unary.channels.move()
            await unary.check_release()
            silences = itertools.chain([next(limits)], itertools.repeat(SILENCE))
            stream = frames(unary.channels, path, request.SerializeToString(), silences)
            async with contextlib.aclosing(stream):
                async for frame in stream:
                    heard += 1
                    yield response.FromString(frame)
            return
        except NoVerdict as error:
            expired = heard and error.reason == "TOKEN_EXPIRED"
            if not (is_temporary(error) or error.reason in _PASSING or expired):
                raise
            if heard:
                limits = patiences()
            if heard > 1:  # the first response only confirms the stream
                waits, since = backoff(2), time.monotonic()
            wait = unary.next_wait(waits, error)
            if not forever and time.monotonic() + wait > unary.connect_timeout.end(since):
                raise _status.no_connection(unary.endpoint.address, error) from None
            unary.log_retry(method, error, since, wait)
        await asyncio.sleep(wait)


async def frames(
    channels: Channels, path: str, request: bytes, silences: Iterator[float]
) -> AsyncGenerator[bytes, None]:
    """Run one stream. Its thread reads a frame only when one is wanted.

    `silences` has how long to wait for each frame.
    """
    loop = asyncio.get_running_loop()
    wanted: queue.SimpleQueue[asyncio.Future[Any] | None] = queue.SimpleQueue()
    with channels.use() as channel:
        call = channel.unary_stream(path)(request, metadata=channels.endpoint.headers())
        try:
            args = call, wanted
            threading.Thread(None, _read, "reparto-stream", args, daemon=True).start()
            while True:
                wanted.put(arrival := loop.create_future())
                if not (await asyncio.wait([arrival], timeout=next(silences)))[0]:
                    await channels.check()
                    if not arrival.done():
                        raise _status.broken("the balancer does not answer")
                if (frame := arrival.result()) is None:
                    return
                if isinstance(frame, grpc.RpcError):
                    raise channels.error_of(frame, path)
                channels.worked.add(path)
                yield frame
        finally:
            call.cancel()
            wanted.put(None)


def _read(call: Any, wanted: queue.SimpleQueue[asyncio.Future[Any] | None]) -> None:
    while arrival := wanted.get():
        try:
            frame = next(call, None)
        except grpc.RpcError as error:
            frame = error
        post(arrival.get_loop(), resolve, arrival, frame)
