"""Runs the usual task of a plain handler without an asyncio task that waits for its thread."""

import asyncio
import contextvars
import functools
import inspect
import sys
from collections.abc import Callable, Mapping
from typing import Any

from .context import Context
from .executor import Executor, call_in_thread
from .handler import Handler, await_returned
from .method import Method
from .settings import Settings


class Handover:
    """Queues each call for the next free thread, so a slow one delays no other.

    `resume` gets the context after the call, or after `withdraw`. Only the loop uses this class.
    """

    def __init__(
        self,
        settings: Settings,
        handlers: Mapping[str, Handler],
        executor: Executor,
        resume: Callable[[Context], None],
    ) -> None:
        #: What the calls have returned or raised, until `result`.
        self.outcomes: dict[Context, tuple[Any, BaseException | None]] = {}
        self._pending: set[Context] = set()
        self._resume = resume
        self._max_payload = settings.max_payload or sys.maxsize
        self._targets = {
            handler: (executor.threads_of(handler), settings.hooks.wrap_plain(handler.call))
            for handler in handlers.values()
            if executor.direct and _is_usual(handler)
        }

    def begin(self, handler: Handler, ctx: Context) -> bool:
        """Report whether a thread will call the handler, with the current context variables."""
        if ctx in self.outcomes or ctx._reason or not (target := self._targets.get(handler)):
            return False
        if ctx._standing and not ctx._standing.sure():
            return False  # it waits on the loop, without a thread
        task, (threads, call) = ctx._assignment, target
        payload, variables = task.payload, contextvars.copy_context()
        if task.inputs or len(payload) > self._max_payload or task.HasField("payload_download"):
            return False
        try:
            value = payload if handler.takes_bytes else variables.run(handler.decode, payload, task)
            work = functools.partial(variables.run, call_in_thread, ctx, call, ctx, value)
            threads.submit(work, functools.partial(self._returned, ctx))
        except BaseException as error:
            self.outcomes[ctx] = None, error
            return False
        self._pending.add(ctx)
        return True

    def withdraw(self, ctx: Context) -> None:
        """Resume a cancelled task that still waits for a thread."""
        self._returned(ctx, None, asyncio.CancelledError(ctx._reason))

    async def result(self, ctx: Context) -> Any:
        result, error = self.outcomes.pop(ctx)
        if error is not None:
            raise error
        if type(result) is not bytes and inspect.isawaitable(result):
            result = await await_returned(ctx, result)
        if ctx._reason and ctx._is_void() and hasattr(result, "read") and hasattr(result, "close"):
            result.close()
        return result

    def _returned(self, ctx: Context, result: Any, error: BaseException | None) -> None:
        if ctx in self._pending:
            self._pending.remove(ctx)
            self.outcomes[ctx] = result, error
            self._resume(ctx)


def _is_usual(handler: Handler) -> bool:
    special = isinstance(handler, Method) or handler.is_async or handler.wraps_async
    return not special and not handler.takes_file
