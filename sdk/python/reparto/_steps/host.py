"""What the steps of an attempt need from the worker or the fake that runs it."""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from .._tracing import Tracing
from .._worker.retry_policy import RetryPolicy
from ..v1 import worker_pb2 as pb
from .branches import Branches
from .saves import Answer

log = logging.getLogger("reparto")

_warned: set[tuple[str, str]] = set()  # functions, with the kinds of their flaws


class Observer(Protocol):
    """Follows an attempt for a fake's `check_replay`. Any thread may call it."""

    #: The pass only checks what the handler would do, and its outcome is void.
    is_rehearsal: bool

    def called(self, kind: str, name: str, value: bytes) -> None:
        """The handler itself has made a call. Only a checkpoint has a value."""

    def begins(self, kind: str, name: str) -> None:
        """All that has led to this call is stored, and its work begins."""

    def suspends(self, waits: list[pb.Suspend]) -> None:
        ...

    def note_flaw(self, kind: str, message: str) -> None:
        ...


@dataclass(slots=True)
class Host:
    function: str
    #: Names the task in the log.
    label: str
    policy: RetryPolicy
    report: Callable[[pb.Progress], None]
    send: Callable[[pb.Save], Answer]
    #: See `Sink.contact`.
    contact: Callable[[], Answer | None]
    #: See `Sink`.
    skips_pauses: bool
    #: The asyncio task of the handler, if it has one.
    main: object
    branches: Branches
    #: When the attempt began, by time.monotonic.
    began: float
    #: Returns the seconds until it times out.
    remaining: Callable[[], float]
    tracing: Tracing | None
    observer: Observer | None

    def note_flaw(self, kind: str, message: str) -> None:
        """Report a mistake in the handler: it fails a fake's check, and is a warning elsewhere."""
        if self.observer:
            self.observer.note_flaw(kind, message)
        else:
            self.warn(kind, message)

    def warn(self, kind: str, message: str, *, again: bool = False) -> None:
        """Warn once for each function and kind, or `again`."""
        is_rehearsal = self.observer and self.observer.is_rehearsal
        if (again or (self.function, kind) not in _warned) and not is_rehearsal:
            _warned.add((self.function, kind))
            log.warning("in a task of %s, %s", self.function, message)
