"""The channel of `Client.channel`."""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable
from itertools import starmap
from operator import methodcaller
from typing import Any

import grpc

from .. import _call_waits
from .._time import milliseconds
from .._transport import forks as _forks
from .._transport.method_metadata import HEADER, Metadata, encode, is_ordinary
from ..v1 import task_pb2 as pb
from .method_call import Convert, MethodCall
from .plain_calls import PlainCalls, closed
from .submit import Submitter

#: Returns one of a channel's methods, such as the result of its `unary_unary`.
MethodOn = Callable[[grpc.aio.Channel], Any]

_MAX_ENTRIES = 256  # of a call's metadata; the balancer limits the entries of a frame
_MAX_TIMEOUT = 1e8  # seconds; a longer one may not fit its field
# A plain call from this size in bytes. On the stream, the request would delay the small ones.
_LARGE_REQUEST = 256 << 10


class StubChannel(grpc.aio.Channel):  # type: ignore[misc]
    """Sends unary calls on a client's stream, and all others on its plain channel.

    Args:
        client: Stays referenced, since the stream ends when its client is garbage-collected.
        shares_stream: False makes all calls plain ones.
    """

    def __init__(
        self, client: object, submitter: Submitter, plain: PlainCalls, *, shares_stream: bool
    ) -> None:
        self.submitter, self.shares_stream = submitter, shares_stream
        self.loop = asyncio.get_running_loop()
        self.is_closed = False
        self._client, self._plain = client, plain
        self._plain_calls: weakref.WeakSet[Any] = weakref.WeakSet()

    def unary_unary(
        self,
        method: str,
        request_serializer: Convert = None,
        response_deserializer: Convert = None,
        **hints: object,  # newer stubs pass one that only grpcio's own channel can use
    ) -> UnaryMethod:
        return UnaryMethod(self, method, request_serializer, response_deserializer)

    def unary_stream(self, *method: Any, **named: Any) -> Callable[..., Any]:
        return functools.partial(self.call_plain, methodcaller("unary_stream", *method, **named))

    def stream_unary(self, *method: Any, **named: Any) -> Callable[..., Any]:
        return functools.partial(self.call_plain, methodcaller("stream_unary", *method, **named))

    def stream_stream(self, *method: Any, **named: Any) -> Callable[..., Any]:
        return functools.partial(self.call_plain, methodcaller("stream_stream", *method, **named))

    def get_state(self, try_to_connect: bool = False) -> grpc.ChannelConnectivity:
        return self._plain.channel().get_state(try_to_connect)

    async def wait_for_state_change(self, last_observed_state: grpc.ChannelConnectivity) -> None:
        await self._plain.channel().wait_for_state_change(last_observed_state)

    async def channel_ready(self) -> None:
        await self._plain.channel().channel_ready()

    async def close(self, grace: float | None = None) -> None:
        """Cancel this channel's calls, after up to `grace` seconds. The client stays open."""
        if grace and (calls := self._calls()):
            await asyncio.wait([asyncio.create_task(call.code()) for call in calls], timeout=grace)
        self.is_closed = True
        for call in self._calls():
            call.cancel()

    async def __aenter__(self) -> StubChannel:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def call_plain(
        self, method_on: MethodOn, *request: Any, metadata: Metadata | None = None, **options: Any
    ) -> Any:
        """Begin a plain call."""
        if self.is_closed:
            raise closed()
        method = method_on(self._plain.channel())
        call = method(*request, metadata=self._plain.with_token(metadata), **options)
        self._plain_calls.add(call)
        return call

    def _calls(self) -> list[Any]:
        """Return the calls of this channel that have not ended."""
        shared = (call for call in self.submitter.calls() if isinstance(call, MethodCall))
        own = *self._plain_calls, *(call for call in shared if call.method.channel is self)
        return [call for call in own if not call.done()]


class UnaryMethod:
    """The grpc.aio.UnaryUnaryMultiCallable of one method of a stub."""

    def __init__(
        self, channel: StubChannel, name: str, serialize: Convert, deserialize: Convert
    ) -> None:
        self.channel, self.submitter, self.deserialize = channel, channel.submitter, deserialize
        self._name, self._serialize = name, serialize
        self._fields = pb.StreamTask(function=name, method_call=True).SerializeToString()

    def __call__(
        self,
        request: Any,
        *,
        timeout: float | None = None,
        metadata: Metadata | None = None,
        credentials: grpc.CallCredentials | None = None,
        wait_for_ready: bool | None = None,
        compression: grpc.Compression | None = None,
    ) -> grpc.aio.UnaryUnaryCall:
        if credentials or compression:
            raise ValueError(
                "Client.channel can't honour credentials or compression in a unary call: "
                "make this call on a channel of grpc.aio"
            )
        call = self._begin(request, timeout, tuple(metadata or ()), wait_for_ready)
        if end_wait := _call_waits.begin(self._name):
            call.add_done_callback(lambda _: end_wait())
        return call

    def _begin(
        self, request: Any, timeout: float | None, entries: tuple[Any, ...], waits: bool | None
    ) -> Any:
        options = {"metadata": entries, "wait_for_ready": waits}
        payload = self._payload(request) if self._may_share(timeout, entries) else None
        if payload is None:
            return self._call_plain(self._serialize, request, timeout=timeout, **options)
        if len(payload) >= _LARGE_REQUEST:
            return self.call_instead(payload, timeout, options)
        fields = self._fields
        if timeout or entries:
            task = pb.StreamTask(timeout_ms=milliseconds(timeout or 0))
            if entries:
                task.metadata.update(encode(HEADER, entries))
            fields += task.SerializeToString()
        call = MethodCall(self.channel.loop.create_future(), fields, payload, timeout or 0)
        call.method, call.options = self, options
        self.submitter.submit(call)
        return call

    def call_instead(self, payload: bytes, timeout: float | None, options: dict[str, Any]) -> Any:
        return self._call_plain(None, payload, timeout=timeout, **options)

    def _may_share(self, timeout: float | None, entries: tuple[Any, ...]) -> bool:
        """Leave each faulty call to a plain one, so that the error is grpcio's own."""
        if not self.channel.shares_stream:
            return False
        if timeout is not None and not 0 < timeout < _MAX_TIMEOUT:
            return False
        if len(entries) > _MAX_ENTRIES or entries and not all(starmap(is_ordinary, entries)):
            return False
        return not (self.channel.is_closed or _forks.reported) and self.submitter.is_accepting()

    def _payload(self, request: Any) -> bytes | None:
        try:
            payload = self._serialize(request) if self._serialize else request
        except Exception:
            return None
        return payload if isinstance(payload, bytes) else None

    def _call_plain(self, serialize: Convert, request: Any, **options: Any) -> Any:
        method_on = methodcaller("unary_unary", self._name, serialize, self.deserialize)
        return self.channel.call_plain(method_on, request, **options)


grpc.aio.UnaryUnaryMultiCallable.register(UnaryMethod)
