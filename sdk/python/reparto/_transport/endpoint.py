"""The balancer's address, and the credentials for it."""

from __future__ import annotations

import copy
import functools
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import Callable, NamedTuple

import grpc

from .. import _keywords
from .._text import shorten
from . import address as _address
from . import aio as _aio
from . import forks as _forks
from . import green as _green
from . import lookup as _lookup
from . import proxy as _proxy
from .credentials import LastGood, clean_token, read_pem, read_token
from .status import Unsent

_CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", -1),
    ("grpc.keepalive_time_ms", 20_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.use_local_subchannel_pool", 1),  # a new channel does not inherit a backoff
    ("grpc.enable_retries", 0),
]
# Despite its name, this is the time for connecting to one address: 20 s by default.
_HURRY = "grpc.min_reconnect_backoff_ms", 2000
_SUSPECT_FOR = 5.0


@_keywords.checked
@dataclass(frozen=True)
class TLS:
    """The PEM files for TLS. They are read again when the SDK reconnects.

    Attributes:
        ca_file: The authorities that may sign the balancer's certificate. None: gRPC's own list.
        cert_file: A client certificate, for mutual TLS.
        key_file: The private key of that certificate.
        server_name: The name in the balancer's certificate. None: the host of the address.
    """

    ca_file: str | os.PathLike[str] | None = None
    cert_file: str | os.PathLike[str] | None = None
    key_file: str | os.PathLike[str] | None = None
    server_name: str | None = None

    def __post_init__(self) -> None:
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError("a client certificate needs both cert_file and key_file")


class ChannelSettings(NamedTuple):
    """What a new channel depends on. A `hurried` one soon tries the next address of a name."""

    certificates: list[bytes | None]
    hurried: bool
    address: str


class Endpoint:
    """Opens channels to one address."""

    def __init__(
        self,
        address: str,
        *,
        tls: TLS | bool = False,
        token: str | Callable[[], str] | None = None,
        token_file: str | os.PathLike[str] | None = None,
        insecure: bool = False,
    ) -> None:
        self.address, secure = _address.parse(address)
        if not isinstance(tls, (TLS, int, type(None))) and tls != "":
            raise TypeError(f"invalid tls of type {type(tls).__name__}: give True or TLS(...)")
        if tls and secure is False:
            raise ValueError("the address is a URL without TLS, but tls is set: write https://")
        self.tls = tls if isinstance(tls, TLS) else TLS() if tls or secure else None
        if token and token_file:
            raise ValueError("both token and token_file are set: give one of them")
        if (token or token_file) and not (self.tls or insecure or _address.is_local(self.address)):
            raise ValueError(
                f"the token would reach {self.address} unencrypted: "
                "pass tls=True, or insecure=True on a private network"
            )
        self._token = LastGood(functools.partial(read_token, token_file)) if token_file else token
        #: The token comes from a function of the program.
        self.calls_for_token = callable(token)
        if token and not callable(token):
            clean_token(token)
        files = (self.tls.ca_file, self.tls.key_file, self.tls.cert_file) if self.tls else ()
        #: Returns the current authorities, private key and certificate.
        self.certificates = LastGood(lambda: [read_pem(path) if path else None for path in files])
        self._suspect_until = 0.0
        self._name = self.address

    def at(self, address: str) -> Endpoint:
        """Return the endpoint for one address of this name, which certificates must still have."""
        one = copy.copy(self)
        one.address = address
        return one

    def open(self, addresses: Sequence[str] = (), library: ModuleType = grpc) -> grpc.Channel:
        """Return a new channel, which the caller must close.

        It tries `addresses` in their order, if there are any, instead of looking up the name.
        `library` is `grpc` or `grpc.aio`.
        """
        _green.prepare()
        _forks.note_connection()
        certificates, hurried, target = self.settings()
        options: list[tuple[str, int | str]] = [*_CHANNEL_OPTIONS, *([_HURRY] if hurried else [])]
        if addresses:
            target = ("ipv6:" if addresses[0].startswith("[") else "ipv4:") + ",".join(addresses)
        # NO_PROXY may have the name, although the SDK has replaced that with its addresses.
        if _proxy.exempts_target(self._name) or _proxy.exempts_target(target):
            options.append(("grpc.enable_http_proxy", 0))
        elif _proxy.applies_to_grpc():
            target = self.address  # grpcio would ask the proxy for the whole list, as one host
        if self.tls and self.tls.server_name:
            options.append(("grpc.default_authority", self.tls.server_name))
            options.append(("grpc.ssl_target_name_override", self.tls.server_name))
        elif target != self._name:
            options.append(("grpc.default_authority", self._name))
            if self.tls:
                options.append(("grpc.ssl_target_name_override", _lookup.split(self._name)[0]))
        if not self.tls:
            return library.insecure_channel(target, options)
        credentials = grpc.ssl_channel_credentials(*certificates)
        return library.secure_channel(target, credentials, options)

    def settings(self) -> ChannelSettings:
        hurried = time.monotonic() < self._suspect_until
        return ChannelSettings(self.certificates(), hurried, self.address)

    def suspect(self) -> None:
        """Record that a balancer hangs, so that the next channels are hurried."""
        self._suspect_until = time.monotonic() + _SUSPECT_FOR

    def headers(self) -> list[tuple[str, str]]:
        """Return the headers with the current token, or raise NoVerdict."""
        if not self._token:
            return []
        try:
            token = clean_token(self._token() if callable(self._token) else self._token)
        except Exception as error:
            raise Unsent.of(f"get the token: {shorten(str(error))}") from error
        return [("authorization", f"Bearer {token}")]


def is_connected(channel: grpc.Channel) -> bool:
    """Report whether a channel has a connection without a GOAWAY. In doubt, return True."""
    return _state_of(channel) in (None, grpc.ChannelConnectivity.READY.value[0])


def failed_to_connect(channel: grpc.Channel) -> bool:
    """Report whether a channel has tried all its addresses in vain. In doubt, return False."""
    return bool(_state_of(channel) == grpc.ChannelConnectivity.TRANSIENT_FAILURE.value[0])


def _state_of(channel: grpc.Channel) -> int | None:
    if isinstance(channel, _aio.Channel):
        return channel.state()
    # The public Channel.subscribe polls in a thread, which crashes if the channel closes.
    try:
        state: int = channel._channel.check_connectivity_state(False)
    except (AttributeError, ValueError):  # another version of grpcio, or closed
        return None
    return state
