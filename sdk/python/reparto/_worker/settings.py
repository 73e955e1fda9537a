"""The checked arguments of a Worker."""

import re
import secrets
import socket
from dataclasses import dataclass

from .. import _interception
from .._client.options import ClientOptions
from .._processes.limits import Limits
from .._text import quote
from .._tracing import Tracing
from .._transport.blobs import IN_MEMORY
from .._transport.endpoint import Endpoint
from .hooks import Hooks
from .source import Source

MAX_SLOTS = 65536


@dataclass(frozen=True)
class Settings:
    endpoint: Endpoint
    id: str
    slots: int
    prefetch: int
    labels: dict[str, str]
    build: str
    max_payload: int
    drain_timeout: float | None
    stall_timeout: float
    tracing: Tracing | None
    client_address: str
    client_options: ClientOptions
    capture_logs: bool
    hooks: Hooks
    limits: Limits | None  # None: handlers run in this process
    source: Source | None = None  # for the processes
    cleanup_timeout: float = 0.5
    start_timeout: float = 0  # 0: none
    has_default_address: bool = False

    def __post_init__(self) -> None:
        if not re.fullmatch(r"[A-Za-z0-9._:@-]{0,128}", self.id):
            raise ValueError(
                f"invalid id {quote(self.id)}: give up to 128 letters, digits and ._:@-"
            )
        check_range("slots", self.slots, 1, MAX_SLOTS)
        check_range("prefetch", self.prefetch, 0, MAX_SLOTS - self.slots)
        check_range("max_payload", self.max_payload, 0, 2**63 - 1)
        if not all(isinstance(text, str) for pair in self.labels.items() for text in pair):
            raise TypeError(f"invalid labels {quote(self.labels)}: keys and values must be strings")

    @property
    def is_intercepted(self) -> bool:
        """Whether the balancer's tasks would run with the mocks and the database of a unit test."""
        return self.has_default_address and _interception.is_active()

    @property
    def grace(self) -> float:
        """The seconds for which a stopping worker waits for the handlers that it has cancelled."""
        return self.cleanup_timeout + 0.5

    @property
    def capacity(self) -> int:
        return self.slots + self.prefetch

    @property
    def max_in_memory(self) -> int:
        return self.max_payload or IN_MEMORY


def check_range(name: str, value: int, least: int, most: int) -> None:
    if not isinstance(value, int) or not least <= value <= most:
        raise ValueError(
            f"invalid {name} {quote(value)}: give a whole number from {least} to {most}"
        )


def random_id() -> str:
    host = re.sub(r"[^A-Za-z0-9._-]", "", socket.gethostname())[:100] or "worker"
    return f"{host}-{secrets.token_hex(4)}"
