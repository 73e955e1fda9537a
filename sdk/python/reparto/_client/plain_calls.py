"""The plain gRPC calls of a client's stubs."""

from __future__ import annotations

import grpc

from .._errors import NoVerdict
from .._transport import forks as _forks
from .._transport.endpoint import Endpoint
from .._transport.method_metadata import Metadata
from .method_call import rpc_error

_OWN_TOKEN = "reparto-authorization"


class PlainCalls:
    """Opens a channel of grpc.aio when it is first needed."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        # The last one is current. The calls of a channel never end if it is garbage-collected.
        self._channels: list[grpc.aio.Channel] = []
        self._certificates: list[bytes | None] = []  # of the current channel
        self._closed = False

    def channel(self) -> grpc.aio.Channel:
        _forks.refuse_fork()
        if self._closed:
            raise closed()
        if not self._channels or self._needs_new_certificates():
            self._certificates = self._endpoint.certificates()
            self._channels.append(self._endpoint.open(library=grpc.aio))
        return self._channels[-1]

    def with_token(self, metadata: Metadata | None) -> grpc.aio.Metadata:
        """Add the client's token. It does not replace an authorization for the service."""
        entries = grpc.aio.Metadata(*metadata or ())
        try:
            for name, token in () if _OWN_TOKEN in entries else self._endpoint.headers():
                entries.add(_OWN_TOKEN if name in entries else name, token)
        except NoVerdict as error:
            raise rpc_error(error.code, error.message) from error
        return entries

    async def close(self) -> None:
        self._closed = True
        for channel in self._channels:
            await channel.close()

    def _needs_new_certificates(self) -> bool:
        has_failed = self._channels[-1].get_state() is grpc.ChannelConnectivity.TRANSIENT_FAILURE
        return has_failed and self._certificates != self._endpoint.certificates()


def closed() -> grpc.aio.UsageError:
    return grpc.aio.UsageError("Channel is closed.")
