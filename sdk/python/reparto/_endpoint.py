"""The balancer's address, and the credentials for it."""

from __future__ import annotations

import ipaddress
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Callable

import grpc

from ._status import broken

_CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", -1),
    ("grpc.keepalive_time_ms", 20_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.use_local_subchannel_pool", 1),  # a new channel does not inherit a backoff
    ("grpc.enable_retries", 0),
]

_connected = False
_forked = False


def _after_fork() -> None:
    global _forked
    _forked = _connected


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_after_fork)


def refuse_fork() -> None:
    """Raise RuntimeError if a parent process has connected; gRPC could hang in this one."""
    if _forked:
        raise RuntimeError(
            "this process was forked after reparto had connected, and gRPC does not survive a "
            'fork: connect only after forking, or use multiprocessing.get_context("spawn")'
        )


@dataclass(frozen=True)
class TLS:
    """The PEM files for TLS. They are read again when the SDK reconnects.

    Attributes:
        ca_file: The authorities that may sign the balancer's certificate. None: gRPC's own list.
        cert_file: A client certificate, for mutual TLS.
        key_file: The private key of that certificate.
    """

    ca_file: str | os.PathLike[str] | None = None
    cert_file: str | os.PathLike[str] | None = None
    key_file: str | os.PathLike[str] | None = None

    def __post_init__(self) -> None:
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError("a client certificate needs both cert_file and key_file")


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
        if not address or address.startswith(("http://", "https://")):
            raise ValueError(f'invalid address {address!r}: give host and port: "localhost:9090"')
        if token and token_file:
            raise ValueError("both token and token_file are set: give one of them")
        if (token or token_file) and not (tls or insecure or _is_local(address)):
            raise ValueError(
                f"the token would reach {address} unencrypted: "
                "pass tls=True, or insecure=True on a private network"
            )
        self.address = address
        self.tls = TLS() if tls is True else tls or None
        self._token = Path(token_file).read_text if token_file else token
        # Report mistakes now. Later, a file may be unusable just because it is being replaced.
        self._read_certificates()
        if not callable(token):
            self._read_token()

    def open(self) -> grpc.Channel:
        """Return a new channel, which the caller must close."""
        global _connected
        refuse_fork()
        _connected = True
        if not self.tls:
            return grpc.insecure_channel(self.address, _CHANNEL_OPTIONS)
        credentials = grpc.ssl_channel_credentials(*self.certificates())
        return grpc.secure_channel(self.address, credentials, _CHANNEL_OPTIONS)

    def certificates(self) -> list[bytes | None]:
        """Return the current contents of the TLS files, or raise NoVerdict."""
        try:
            return self._read_certificates()
        except (OSError, ValueError) as error:
            raise broken(f"read the TLS files: {error}") from error

    def headers(self) -> list[tuple[str, str]]:
        """Return the headers with the current token, or raise NoVerdict."""
        try:
            token = self._read_token()
        except Exception as error:
            raise broken(f"get the token: {error}") from error
        return [("authorization", f"Bearer {token}")] if token else []

    def _read_token(self) -> str:
        if not self._token:
            return ""
        token = (self._token() if callable(self._token) else self._token).strip()
        if not re.fullmatch(r"[!-~]+", token):
            raise ValueError("invalid token: give printable ASCII characters without spaces")
        return token

    def _read_certificates(self) -> list[bytes | None]:
        if not self.tls:
            return []
        paths = self.tls.ca_file, self.tls.key_file, self.tls.cert_file
        return [_read_pem(path) if path else None for path in paths]


def _read_pem(path: str | os.PathLike[str]) -> bytes:
    content = Path(path).read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{path} has no certificate or key: give a PEM file")
    return content


def _is_local(address: str) -> bool:
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or address.startswith("unix:")
