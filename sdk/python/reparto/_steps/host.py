"""What the steps of an attempt need from the worker or the fake that runs it."""

import logging
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Protocol

from .._text import quote
from .._tracing import Tracing
from .._worker.retry_policy import RetryPolicy
from ..v1 import worker_pb2 as pb
from .branches import Branches
from .saves import Answer, refusal, too_old_for

log = logging.getLogger("reparto")

#: All that `Ack.features` may have for this SDK.
FEATURES = frozenset(
    {"signals", "clean-up", "omit-result", "receive-any", "wait-order", "begin-again", "unique"}
)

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
    knows_journals: bool
    #: See `Sink`.
    features: Collection[str]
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

    def require(self, name: str, feature: str, what: str) -> None:
        """Raise Fail unless the balancer has a feature that the call with this name needs."""
        if feature not in self.features:
            raise refusal(f"can't save {quote(name)}", too_old_for(what, feature))

    def note_flaw(self, kind: str, message: str) -> None:
        """Report a mistake in the handler: it fails a fake's check, and is a warning elsewhere."""
        (self.observer.note_flaw if self.observer else self.warn)(kind, message)

    def warn(self, kind: str, message: str) -> None:
        """Warn once for each function and kind."""
        is_rehearsal = self.observer and self.observer.is_rehearsal
        if (self.function, kind) not in _warned and not is_rehearsal:
            _warned.add((self.function, kind))
            log.warning("in a task of %s, %s", self.function, message)
