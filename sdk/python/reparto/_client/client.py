"""The public Client."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from .._switches import is_on
from .calls import _Calls
from .environment import DEFAULT_ADDRESS
from .options import ClientOptions
from .stub_channel import StubChannel
from .sync import SyncClient

if TYPE_CHECKING:
    import grpc
    from typing_extensions import Unpack

log = logging.getLogger("reparto")


class Client(_Calls):
    """Submits tasks to a balancer, from asyncio. `Client.sync` makes one for other code.

    Make one client and share it: any number of coroutines may call it at once, and their tasks
    travel together. It connects at its first call, belongs to the event loop of that call until
    that is closed, and reconnects by itself. End it with `async with` or `close`.

    Args:
        address: Host and port of the balancer, as "host:9090", ":9090" or "http://host:9090".
            "https://" selects TLS. Without an address, REPARTO_BALANCER and the command line's
            variables for the token and for TLS apply.
        **options: tls, token, token_file, insecure, connect_timeout, tracer_provider,
            middleware; see `ClientOptions`.

    Raises:
        ValueError: An argument is invalid.
        OSError: A file can't be read.

    Clients
    -------

    A client or worker without an address reads `REPARTO_BALANCER` when you make it. If the variable
    is not set yet, the client reads it at its first request, and the worker at each start.
    `async with client:` opens a closed client again.

    gRPC sends connections through the HTTP proxy in `grpc_proxy`, `https_proxy` or `http_proxy`,
    and large payloads use the last two. As in Go, `localhost`, loopback addresses and the entries
    of `NO_PROXY` or `no_proxy` are reached directly. An entry is `*`, a network such as
    `10.0.0.0/8`, or an address or a domain with an optional port. For gRPC, `no_grpc_proxy`
    replaces both lists.

    Files
    -----

    If the balancer has a blob store, files from 256 KiB on go there, and so do other payloads that
    are too large for a message. Files arrive in `TMPDIR`, and their SHA-256 is checked before you
    get them. To get such a large result from `submit`, pass `returns=BinaryIO`.
    """

    _has_warned_of_stubs = False

    @staticmethod
    def sync(address: str = DEFAULT_ADDRESS, **options: Unpack[ClientOptions]) -> SyncClient:
        """Return a client whose methods block, and which any number of threads may share."""
        return SyncClient(address, **options)

    def channel(self, *, shared_token: bool = False) -> grpc.aio.Channel:
        """Return a channel for the generated stubs of gRPC services that run as workers.

        Its unary calls share the stream of `submit`, so many concurrent calls cost less than on a
        plain channel. Each has the statuses, metadata and deadline of a plain call, and starts at
        most once. Streaming methods make plain calls. So does any unary call that would not be the
        same on the stream, that has a request of 256 KiB or more, or that finds no stream open,
        such as the first.

        Call it in the client's event loop. Closing the client closes the channel.

        A lone call costs a little more than a plain one. Plain calls use a second connection, with
        the client's address, TLS and token. Errors are `grpc.aio.AioRpcError`, and a broken
        connection gives UNAVAILABLE. Closing the channel cancels its calls.

        - A unary call with `credentials` or `compression` raises ValueError. The channel has no
          interceptors, and the client's middleware does not see its calls.
        - If the balancer hangs, a call ends up to 0.1 s after its deadline.
        - A response that can't be parsed gives INTERNAL, where `grpc.aio` returns None.
        - `Client.sync` has no channel. For blocking stubs, use `grpc.insecure_channel` or
          `grpc.secure_channel`.

        Args:
            shared_token: If the client's `token` is a function, all calls are plain ones, so that
                each has the token of its own caller. The client logs that once. Pass True if the
                function returns the same identity for all callers: then the calls share the stream,
                and the token with which it was opened.

        Raises:
            NotImplementedError: The client is a fake, or a fake intercepts its calls.
        """
        if self._stand_in:
            raise NotImplementedError(
                "a fake has no channel for gRPC stubs: use reparto.testing.balancer"
            )
        connection = self._connect()
        shares = is_on("shared_token", shared_token) or not self._endpoint.calls_for_token
        if not shares and not self._has_warned_of_stubs:
            self._has_warned_of_stubs = True
            log.warning(
                "stubs on Client.channel make plain calls, since the client's token is a function: "
                "if it returns the same identity for all callers, pass shared_token=True"
            )
        return StubChannel(self, connection.submitter, connection.plain_calls, shares_stream=shares)

    async def __aenter__(self) -> Client:
        self._reopen()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
