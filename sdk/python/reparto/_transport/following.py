"""Reads the streams of a balancer at the pace of their consumer, and opens them again."""

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncGenerator
from typing import Any, TypeVar

from google.protobuf.message import Message

from .._errors import NoVerdict
from .._time import backoff
from . import status as _status
from . import store_refusals as _store_refusals
from .channels import patiences
from .frames import SILENCE, frames
from .unary import Unary, is_temporary

M = TypeVar("M", bound=Message)

_PASSING = {"SEND_BLOCKED", "SLOW_CONSUMER", _store_refusals.REASON}


async def responses(
    unary: Unary, method: str, request: Any, response: type[M]
) -> AsyncGenerator[list[M], None]:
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
                async for arrived in stream:
                    heard += len(arrived)
                    yield [response.FromString(frame) for frame in arrived]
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
