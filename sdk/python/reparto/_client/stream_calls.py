"""Makes the calls of StreamCall. Each has a gRPC stream of its own, so none stalls another."""

import asyncio
import contextlib
import math
import time
from collections.abc import Iterator

from .._errors import Code, NoVerdict
from .._json_string import of_result
from .._time import backoff, milliseconds
from .._transport import status as _status
from .._transport.channels import HEALTH, HEALTHY_FOR, PATIENCE
from .._transport.frames import SILENCE, frames
from .._transport.unary import ANSWER_TIMEOUT, Unary
from ..v1 import task_pb2 as pb
from .info import failure_in
from .stream_reading import Deliver
from .submit import EXPIRY_GRACE

_PATH = "/reparto.v1.TaskService/StreamCall"
_SLOWEST_LINK = 16 << 10  # bytes a second; the balancer is silent until it has the whole request


class StreamCalls:
    def __init__(self, unary: Unary) -> None:
        self._unary, self._channels = unary, unary.channels
        self._answered_until = 0.0  # by time.monotonic

    async def call(self, request: pb.SubmitRequest, idempotent: bool, deliver: Deliver) -> bytes:
        """Submit a task until it has an outcome, or must not be submitted again."""
        waits, since = backoff(2), time.monotonic()
        deadline = since + (request.timeout.ToMilliseconds() / 1000 or math.inf)
        pieces = 0

        async def count(arrived: list[bytes]) -> None:
            nonlocal pieces
            pieces += len(arrived)
            await deliver(arrived)

        while True:
            began = time.monotonic()
            try:
                await self._find_balancer()
                await self._unary.check_release(_time_to_answer(deadline))
                return await self._try(request, deadline, count)
            except NoVerdict as error:
                if _status.is_break(error) or error.reason == "DRAINING":
                    self._answered_until = 0.0
                now = time.monotonic()
                if final := _final_error(error, pieces, idempotent, now >= deadline):
                    raise final from None
                if error.reason or _status.may_have_arrived(error):
                    since += now - began  # the time with a balancer does not count
                wait = self._unary.next_wait(waits, error)
                if now + wait > min(self._unary.connect_timeout.end(since), deadline):
                    raise _status.no_connection(self._unary.endpoint.address, error) from None
            await asyncio.sleep(wait)

    async def _find_balancer(self) -> None:
        """Raise `Unsent` unless a balancer has just answered.

        If the task itself met a proxy without a balancer, or a balancer that hangs, nobody could
        tell whether it has run.
        """
        await self._channels.move()
        if (began := time.monotonic()) < self._answered_until:
            return
        try:
            await self._channels.call(HEALTH, b"", PATIENCE)
        except NoVerdict as error:  # after a refusal, the call itself reports what is wrong
            if _status.is_break(error):
                if time.monotonic() - began > 0.9 * PATIENCE:
                    await self._channels.check()
                raise _status.Unsent.of(error.message) from None
        self._answered_until = time.monotonic() + HEALTHY_FOR

    async def _try(self, request: pb.SubmitRequest, deadline: float, deliver: Deliver) -> bytes:
        if deadline != math.inf:
            request.timeout.FromMilliseconds(milliseconds(max(0.001, deadline - time.monotonic())))
        encoded = request.SerializeToString()
        stream = frames(self._channels, _PATH, encoded, _limits(len(encoded), deadline))
        async with contextlib.aclosing(stream):
            async for arrived in stream:
                responses = [pb.StreamCallResponse.FromString(frame) for frame in arrived]
                if pieces := [piece.data for each in responses for piece in each.pieces]:
                    await deliver(pieces)
                last = responses[-1]  # nothing follows an outcome
                if last.outcome.HasField("failure"):
                    raise failure_in(last.outcome)
                if last.HasField("outcome"):
                    return of_result(last.outcome.result, last.outcome.result_json_string)
        raise _status.broken("the stream has ended without an outcome")


def _time_to_answer(deadline: float) -> float:
    return min(ANSWER_TIMEOUT, max(0.001, deadline - time.monotonic()))


def _limits(sent: int, deadline: float) -> Iterator[float]:
    """Yield how long to wait for each response. The time that the loop takes does not count."""
    silence = SILENCE + sent / _SLOWEST_LINK
    while True:
        yield min(silence, max(0, deadline - time.monotonic()) + EXPIRY_GRACE)
        silence = SILENCE


def _final_error(error: NoVerdict, pieces: int, idempotent: bool, late: bool) -> NoVerdict | None:
    """Return the caller's error after a try; None if the task may be submitted again."""
    arrived = pieces > 0 or _status.may_have_arrived(error)
    if arrived and late and _status.is_break(error):
        return _status.unanswered()
    if pieces:
        message = f"the answer is incomplete: the connection broke after piece {pieces} ({error})"
        return error if error.reason else NoVerdict(Code.DATA_LOSS, "STREAM_BROKEN", message)
    if arrived and not idempotent:
        return _status.fate_unknown(error)
    if _status.is_break(error) or _status.may_move(error, idempotent):
        return None
    if _status.is_too_large(error):
        return NoVerdict(Code.INVALID_ARGUMENT, "PAYLOAD_TOO_LARGE", error.message)
    return error
