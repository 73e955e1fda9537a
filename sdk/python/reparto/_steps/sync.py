"""The types of `Context.sync`. Only type checkers import this module."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, NoReturn, Protocol, TypeVar, overload

from .._client.graphs import Step
from .._client.options import EnqueueOptions
from .._function import Async, Function, Plain, Returns
from .._time import Duration
from .children import ChildOptions
from .inbox import Signal, SignalNames
from .retries import StepOptions

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)


class SyncChild(Protocol[R_co]):
    name: str
    id: str

    def result(self, *, timeout: Duration | None = None) -> R_co:
        ...


class SyncSteps(Protocol):
    def step(
        self,
        name: str,
        function: Callable[[], R],
        *,
        returns: object = ...,
        **options: Unpack[StepOptions],
    ) -> R:
        ...

    def checkpoint(self, name: str, value: object, *, returns: object = ...) -> None:
        ...

    def sleep_durably(self, name: str, duration: Duration) -> None:
        ...

    @overload
    def start(
        self, name: str, function: Async[P, R], payload: P, **options: Unpack[ChildOptions]
    ) -> SyncChild[R]:
        ...

    @overload
    def start(
        self, name: str, function: Plain[P, R], payload: P, **options: Unpack[ChildOptions]
    ) -> SyncChild[R]:
        ...

    @overload
    def start(
        self, name: str, function: Step[R] | Function[None, R], **options: Unpack[ChildOptions]
    ) -> SyncChild[R]:
        ...

    @overload
    def start(
        self, name: str, function: str, payload: object = None, **options: Unpack[ChildOptions]
    ) -> SyncChild[bytes]:
        ...

    @overload
    def start(
        self,
        name: str,
        function: str,
        payload: object = None,
        *,
        returns: Returns[R],
        **options: Unpack[ChildOptions],
    ) -> SyncChild[R]:
        ...

    @overload
    def start_all(
        self,
        name: str,
        function: Async[P, R],
        payloads: Iterable[P],
        **options: Unpack[ChildOptions],
    ) -> list[SyncChild[R]]:
        ...

    @overload
    def start_all(
        self,
        name: str,
        function: Plain[P, R],
        payloads: Iterable[P],
        **options: Unpack[ChildOptions],
    ) -> list[SyncChild[R]]:
        ...

    @overload
    def start_all(
        self, name: str, function: Iterable[Step[R]], **options: Unpack[ChildOptions]
    ) -> list[SyncChild[R]]:
        ...

    @overload
    def start_all(
        self, name: str, function: str, payloads: Iterable[object], **options: Unpack[ChildOptions]
    ) -> list[SyncChild[bytes]]:
        ...

    @overload
    def start_all(
        self,
        name: str,
        function: str,
        payloads: Iterable[object],
        *,
        returns: Returns[R],
        **options: Unpack[ChildOptions],
    ) -> list[SyncChild[R]]:
        ...

    @overload
    def call(
        self,
        name: str,
        function: Async[P, R],
        payload: P,
        *,
        timeout: Duration | None = None,
        **options: Unpack[ChildOptions],
    ) -> R:
        ...

    @overload
    def call(
        self,
        name: str,
        function: Plain[P, R],
        payload: P,
        *,
        timeout: Duration | None = None,
        **options: Unpack[ChildOptions],
    ) -> R:
        ...

    @overload
    def call(
        self,
        name: str,
        function: Step[R] | Function[None, R],
        *,
        timeout: Duration | None = None,
        **options: Unpack[ChildOptions],
    ) -> R:
        ...

    @overload
    def call(
        self,
        name: str,
        function: str,
        payload: object = None,
        *,
        timeout: Duration | None = None,
        **options: Unpack[ChildOptions],
    ) -> bytes:
        ...

    @overload
    def call(
        self,
        name: str,
        function: str,
        payload: object = None,
        *,
        returns: Returns[R],
        timeout: Duration | None = None,
        **options: Unpack[ChildOptions],
    ) -> R:
        ...

    def wait_all(
        self, children: Iterable[SyncChild[R]], *, timeout: Duration | None = None
    ) -> list[R]:
        ...

    def wait_any(
        self, name: str, children: Iterable[SyncChild[R]], *, timeout: Duration | None = None
    ) -> SyncChild[R]:
        ...

    @overload
    def on_abort(
        self, name: str, function: Plain[P, Any], payload: P, **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def on_abort(
        self,
        name: str,
        function: Step[Any] | Function[None, Any],
        **options: Unpack[EnqueueOptions],
    ) -> None:
        ...

    @overload
    def on_abort(
        self, name: str, function: str, payload: object = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def receive(self, name: str, signal: str, *, timeout: Duration | None = None) -> bytes:
        ...

    @overload
    def receive(
        self, name: str, signal: str, *, timeout: Duration | None = None, returns: Returns[R]
    ) -> R:
        ...

    @overload
    def receive(self, name: str, signal: SignalNames, *, timeout: Duration | None = None) -> Signal:
        ...

    def begin_again(self, payload: object = None) -> NoReturn:
        ...

    def close_inbox(self, name: str) -> list[Signal]:
        ...
