"""A worker's middleware and hooks."""

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Union

from .._text import quote
from .context import Context, reporting_stop
from .failure import log_error
from .handler import is_async

Next = Callable[[Context, Any], Awaitable[Any]]
"""The rest of the middleware and then the handler: `await call_next(ctx, payload)`."""

PlainNext = Callable[[Context, Any], Any]
"""Like `Next`, for a middleware that is a plain def: `call_next(ctx, payload)`."""

Middleware = Union[Callable[[Context, Any, Next], Any], Callable[[Context, Any, PlainNext], Any]]
LifeHook = Callable[[], object]
ErrorHook = Callable[[Context, BaseException], object]

_TIME_LIMITS = {"ATTEMPT_TIMEOUT": "the attempt timed out", "DEADLINE": "the task has expired"}


async def _call_here(hook: LifeHook) -> object:
    return hook()


class Life:
    """The hooks for the start and the stop of a worker or a process. `call` calls plain ones."""

    def __init__(self) -> None:
        self.on_start: list[LifeHook] = []
        self.on_stop: list[LifeHook] = []

    def add(self, hook: LifeHook, *, stop: bool = False) -> None:
        _check("hook", hook)
        body = inspect.unwrap(hook)
        if inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body):
            raise TypeError(f"the hook {quote(hook)} is a generator: add a start and a stop hook")
        (self.on_stop if stop else self.on_start).append(hook)

    async def start(self, call: Callable[[LifeHook], Awaitable[object]] = _call_here) -> None:
        """Call the hooks in order, up to the first that raises an exception."""
        for hook in self.on_start:
            if inspect.isawaitable(pending := await call(hook)):
                await pending

    async def stop(self, call: Callable[[LifeHook], Awaitable[object]] = _call_here) -> None:
        """Call all hooks, the last first, and log their exceptions."""
        for hook in reversed(self.on_stop):
            try:
                if inspect.isawaitable(pending := await call(hook)):
                    await pending
            except Exception as error:
                log_error(error, "the stop hook %s failed", quote(hook))


class Hooks:
    def __init__(self) -> None:
        self.middleware: list[Middleware] = []
        self.plain_middleware: list[Middleware] = []
        self.on_error: list[ErrorHook] = []
        #: Those of `on_error` that also get cancellations.
        self.on_cancellation: list[ErrorHook] = []
        #: The SDK's own, for an end that no middleware sees: the handler's process has died, or the
        #: handler ignores its stop.
        self.on_lost: list[ErrorHook] = []
        self.worker = Life()
        self.process = Life()

    def in_processes(self) -> list[list[Any]]:
        """Return the lists of functions that a process calls."""
        life = self.process
        return [self.middleware, self.plain_middleware, self.on_error, life.on_start, life.on_stop]

    def add_middleware(self, middleware: Middleware) -> None:
        _check("middleware", middleware, "ctx", "payload", "call_next")
        (self.middleware if is_async(middleware) else self.plain_middleware).append(middleware)

    def add_error_hook(self, hook: ErrorHook, *, cancellations: bool) -> None:
        _check("error hook", hook, "ctx", "error")
        self.on_error.append(hook)
        if cancellations:
            self.on_cancellation.append(hook)

    def wrap(self, call: Next) -> Next:
        """Put the middleware around a call; the first is the outermost."""
        call = functools.partial(_innermost, call)
        for middleware in reversed(self.middleware):
            call = functools.partial(_through, middleware, call)
        return call

    def wrap_plain(self, call: PlainNext) -> PlainNext:
        """Like `wrap`, for a call in the handler's thread."""
        if self.plain_middleware:
            call = functools.partial(_innermost_plain, call)
        for middleware in reversed(self.plain_middleware):
            call = functools.partial(_through, middleware, call)
        return call

    async def report(self, ctx: Context, error: BaseException) -> None:
        """Call the error hooks. It raises nothing."""
        await _call_all(self.on_error, ctx, error)

    async def report_stop(self, ctx: Context, raised: BaseException | None) -> None:
        """Like `report`, for a time limit or a cancellation. `raised` is the handler's reaction."""
        error = _error_of_stop(ctx, raised)
        hooks = self.on_error if isinstance(error, TimeoutError) else self.on_cancellation
        await _call_all_after_stop(hooks, ctx, error)

    async def report_lost(self, ctx: Context, death: BaseException | None) -> None:
        """Call `on_lost`. Without `death`, the handler ignores its stop."""
        await _call_all_after_stop(self.on_lost, ctx, death or _error_of_stop(ctx, None))


def _error_of_stop(ctx: Context, raised: BaseException | None) -> BaseException:
    message = _TIME_LIMITS.get(ctx._reason or "")
    error = TimeoutError(message) if message else asyncio.CancelledError(ctx._reason)
    error.__cause__ = raised
    return error


async def _call_all_after_stop(hooks: list[ErrorHook], ctx: Context, error: BaseException) -> None:
    before = reporting_stop.set(True)
    try:
        await _call_all(hooks, ctx, error)
    finally:
        reporting_stop.reset(before)


async def _call_all(hooks: list[ErrorHook], ctx: Context, error: BaseException) -> None:
    for hook in hooks:
        try:
            pending = hook(ctx, error)
            if inspect.isawaitable(pending):
                await pending
        except BaseException as own:
            log_error(own, "an error hook failed for task %s of %s", ctx.task_id, ctx.function)


async def _innermost(call: Next, ctx: Context, payload: Any) -> Any:
    """Show middleware a suspension as such, whatever the handler has made of it."""
    try:
        result = await call(ctx, payload)
    except BaseException as error:
        ctx._raise_if_unwound(error)
        raise
    ctx._raise_if_unwound(None)
    return result


def _innermost_plain(call: PlainNext, ctx: Context, payload: Any) -> Any:
    try:
        result = call(ctx, payload)
    except BaseException as error:
        ctx._raise_if_unwound(error)
        raise
    ctx._raise_if_unwound(None)
    return result


def _through(middleware: Middleware, call: Next, ctx: Context, payload: Any) -> Any:
    return middleware(ctx, payload, call)


def _check(what: str, function: Callable[..., object], *parameters: str) -> None:
    try:
        inspect.signature(function).bind(*parameters)
    except TypeError:
        raise TypeError(
            f"invalid {what} {quote(function)}: give a function of ({', '.join(parameters)})"
        ) from None
