"""A worker's middleware and error hooks."""

import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from ._context import Context
from ._failure import log_error
from ._handler import is_async
from ._text import quote

Next = Callable[[Context, Any], Awaitable[Any]]
"""The rest of the middleware and then the handler: `await call_next(ctx, payload)`."""

Middleware = Callable[[Context, Any, Next], Awaitable[Any]]
ErrorHook = Callable[[Context, BaseException], object]


class Hooks:
    def __init__(self) -> None:
        self.middleware: list[Middleware] = []
        self.on_error: list[ErrorHook] = []

    def add_middleware(self, middleware: Middleware) -> None:
        _check("middleware", middleware, "ctx", "payload", "call_next")
        if not is_async(middleware):
            raise TypeError(
                f"the middleware {quote(middleware)} is not async: "
                "write an async def, which serves plain handlers too"
            )
        self.middleware.append(middleware)

    def add_error_hook(self, hook: ErrorHook) -> None:
        _check("error hook", hook, "ctx", "error")
        self.on_error.append(hook)

    def wrap(self, call: Next) -> Next:
        """Put the middleware around a call; the first is the outermost."""
        for middleware in reversed(self.middleware):
            call = functools.partial(_through, middleware, call)
        return call

    async def report(self, ctx: Context, error: BaseException) -> None:
        """Call the error hooks. It raises nothing."""
        for hook in self.on_error:
            try:
                if inspect.isawaitable(pending := hook(ctx, error)):
                    await pending
            except BaseException as own:
                log_error(own, "an error hook failed for task %s of %s", ctx.task_id, ctx.function)


def _through(middleware: Middleware, call: Next, ctx: Context, payload: Any) -> Awaitable[Any]:
    return middleware(ctx, payload, call)


def _check(what: str, function: Callable[..., object], *parameters: str) -> None:
    try:
        inspect.signature(function).bind(*parameters)
    except TypeError:
        raise TypeError(
            f"invalid {what} {quote(function)}: give a function of ({', '.join(parameters)})"
        ) from None
