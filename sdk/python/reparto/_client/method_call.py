"""A unary call of a grpc.aio stub, on the SubmitStream; see StreamTask.method_call."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Protocol

import grpc

from .._errors import Code, NoVerdict, TaskFateUnknown
from .._proto.status_pb2 import Status
from .._transport.method_metadata import DETAILS, HEADER, TRAILER, decode
from ..v1 import task_pb2 as pb
from .submit import Call, Submitter

Convert = Callable[[Any], Any] | None

_CODES = {code.value[0]: code for code in grpc.StatusCode}


def _ended_with(code: Code, message: str) -> pb.StreamOutcome:
    return pb.StreamOutcome(status=Status(code=code, message=message).SerializeToString())


_CANCELLED = _ended_with(Code.CANCELLED, "Locally cancelled by application!")  # grpcio's words


def rpc_error(code: Code, message: str) -> grpc.aio.AioRpcError:
    """Return grpc.aio's error for a call that has no answer from the balancer."""
    return _error_of(_ended_with(code, message))


def _error_of(outcome: pb.StreamOutcome) -> grpc.aio.AioRpcError:
    """Return the status and the metadata of an outcome, which may be OK, as an AioRpcError."""
    status = Status.FromString(outcome.status)
    headers = grpc.aio.Metadata(*decode(HEADER, outcome.metadata))
    trailers = grpc.aio.Metadata(*decode(TRAILER, outcome.metadata))
    if status.details:
        trailers.add(DETAILS, outcome.status)
    code = _CODES.get(status.code, grpc.StatusCode.UNKNOWN)
    return grpc.aio.AioRpcError(code, headers, trailers, status.message, "")


class Method(Protocol):
    """What a call needs of the stub's method that has begun it."""

    submitter: Submitter
    deserialize: Convert

    @property
    def channel(self) -> grpc.aio.Channel:
        ...

    def call_instead(self, payload: bytes, timeout: float | None, options: dict[str, Any]) -> Any:
        """Begin a plain call in place of one that the stream has not started."""


class MethodCall(Call):
    """The grpc.aio.UnaryUnaryCall that a stub returns.

    `result` is done once the submitter has finished with the call, and never has an exception. If
    the stream has not started the call, `_plain` has taken its place by then.
    """

    is_method = True
    expiry_grace = 0.0
    method: Method
    #: The metadata and wait_for_ready, in case of a plain call.
    options: dict[str, Any]
    _outcome = pb.StreamOutcome()  # the submitter sets only `result` if there is nothing else
    _plain: Any = None

    def answer(self, outcome: pb.StreamOutcome) -> None:
        if outcome.needs_plain_call:
            self._call_plain()
        else:
            self._outcome = outcome
        self.result.set_result(outcome.result)

    def fail(self, error: NoVerdict) -> None:
        if self.result.done():
            return
        if error.reason == "CLIENT_CLOSED":
            self.result.cancel()
        elif isinstance(error, TaskFateUnknown):
            self.answer(_ended_with(error.code, error.message))
        else:  # the submitter's other errors mean that the call has not started
            self.answer(pb.StreamOutcome(needs_plain_call=True))

    def __await__(self) -> Generator[Any, None, Any]:
        try:
            response = yield from self.result
        except asyncio.CancelledError:
            self.method.submitter.cancel(self)
            if self._plain is not None:
                self._plain.cancel()
            raise
        if self._plain is not None:
            return (yield from self._plain.__await__())
        if self._outcome.status:
            raise _error_of(self._outcome)
        try:
            return self.method.deserialize(response) if self.method.deserialize else response
        except Exception as error:
            raise rpc_error(Code.INTERNAL, "Exception deserializing response!") from error

    def cancel(self) -> bool:
        if self._plain is not None:
            return bool(self._plain.cancel())
        if self.result.done():
            return False
        self.method.submitter.cancel(self)
        return self.result.cancel()

    def cancelled(self) -> bool:
        return self.result.cancelled() if self._plain is None else bool(self._plain.cancelled())

    def done(self) -> bool:
        return self.result.done() if self._plain is None else bool(self._plain.done())

    def time_remaining(self) -> float | None:
        return None if self.deadline == math.inf else max(0.0, self.deadline - time.monotonic())

    def add_done_callback(self, callback: Callable[[MethodCall], object]) -> None:
        def notify(_: object) -> None:
            if self.done():  # not at once: an exception would end the stream of all calls
                self.result.get_loop().call_soon(callback, self)
            else:
                self._plain.add_done_callback(notify)

        self.result.add_done_callback(notify)

    def initial_metadata(self) -> Coroutine[Any, Any, grpc.aio.Metadata]:
        return _read(self, "initial_metadata")

    def trailing_metadata(self) -> Coroutine[Any, Any, grpc.aio.Metadata]:
        return _read(self, "trailing_metadata")

    def code(self) -> Coroutine[Any, Any, grpc.StatusCode]:
        return _read(self, "code")

    def details(self) -> Coroutine[Any, Any, str]:
        return _read(self, "details")

    def debug_error_string(self) -> Coroutine[Any, Any, str]:
        return _read(self, "debug_error_string")

    def wait_for_connection(self) -> Coroutine[Any, Any, None]:
        return _wait(self)

    def _call_plain(self) -> None:
        try:
            timeout = self.time_remaining()
            self._plain = self.method.call_instead(self.payload, timeout, self.options)
        except grpc.RpcError as error:
            self._outcome = _ended_with(Code(error.code().value[0]), error.details())


grpc.aio.UnaryUnaryCall.register(MethodCall)


# These coroutines are not methods. Any channel of grpc.aio fails to close while an asyncio task
# runs one whose `self` is a call from another library.
async def _read(call: MethodCall, name: str) -> Any:
    """Return a part of the call's end. Cancelling the wait does not cancel the call."""
    await asyncio.wait([call.result])
    if call._plain is not None:
        return await getattr(call._plain, name)()
    return getattr(_error_of(_CANCELLED if call.cancelled() else call._outcome), name)()


async def _wait(call: MethodCall) -> None:
    await call
