"""What type checkers see of `Worker.task` with a `Function`."""

from collections.abc import Awaitable, Callable, Coroutine
from typing import Protocol, TypeVar, overload

from .context import Context

P = TypeVar("P")
R = TypeVar("R")


class Implements(Protocol[P, R]):
    """The decorator for a handler of a `Function[P, R]`. The first form that fits counts."""

    @overload
    def __call__(  # type: ignore[misc]
        self, handler: Callable[[Context, P], Awaitable[R]], /
    ) -> Callable[[Context, P], Coroutine[None, None, R]]:
        ...

    @overload
    def __call__(  # type: ignore[misc]
        self, handler: Callable[[P], Awaitable[R]], /
    ) -> Callable[[P], Coroutine[None, None, R]]:
        ...

    @overload
    def __call__(  # type: ignore[misc]
        self, handler: Callable[[Context], Awaitable[R]], /
    ) -> Callable[[Context], Coroutine[None, None, R]]:
        ...

    @overload
    def __call__(  # type: ignore[misc]
        self, handler: Callable[[], Awaitable[R]], /
    ) -> Callable[[], Coroutine[None, None, R]]:
        ...

    @overload
    def __call__(self, handler: Callable[[Context, P], R], /) -> Callable[[Context, P], R]:
        ...

    @overload
    def __call__(self, handler: Callable[[P], R], /) -> Callable[[P], R]:  # type: ignore[misc]
        ...

    @overload
    def __call__(self, handler: Callable[[Context], R], /) -> Callable[[Context], R]:
        ...

    @overload
    def __call__(self, handler: Callable[[], R], /) -> Callable[[], R]:
        ...
