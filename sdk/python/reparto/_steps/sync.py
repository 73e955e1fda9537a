"""The types of `Context.sync`. Only type checkers import this module."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Protocol, TypeVar, overload

from .._function import Async, Function, Plain, Returns
from .._graphs import Step
from .._time import Duration
from .children import ChildOptions

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)


class SyncChild(Protocol[R_co]):
    name: str
    id: str

    def result(self) -> R_co:
        ...


class SyncSteps(Protocol):
    def step(self, name: str, function: Callable[[], R], *, returns: object = ...) -> R:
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
        self, name: str, function: Async[P, R], payload: P, **options: Unpack[ChildOptions]
    ) -> R:
        ...

    @overload
    def call(
        self, name: str, function: Plain[P, R], payload: P, **options: Unpack[ChildOptions]
    ) -> R:
        ...

    @overload
    def call(
        self, name: str, function: Step[R] | Function[None, R], **options: Unpack[ChildOptions]
    ) -> R:
        ...

    @overload
    def call(
        self, name: str, function: str, payload: object = None, **options: Unpack[ChildOptions]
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
        **options: Unpack[ChildOptions],
    ) -> R:
        ...

    def wait_all(self, children: Iterable[SyncChild[R]]) -> list[R]:
        ...

    def wait_any(self, name: str, children: Iterable[SyncChild[R]]) -> SyncChild[R]:
        ...
