"""Refuses to save a handler's progress while a rollback could still undo its work."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from typing import Any

from asgiref.sync import AsyncToSync, sync_to_async
from django.db import connections

from .. import _unfit
from .._errors import Fail
from .._worker.context import Context
from .._worker.hooks import Next, PlainNext


def watch(ctx: Context, payload: object, call_next: PlainNext) -> Any:
    """A middleware for the thread of a handler's queries."""
    ctx._save_guard = Transactions(connections.all())
    return call_next(ctx, payload)


async def watch_async(ctx: Context, payload: object, call_next: Next) -> Any:
    """Like `watch`, for a handler that runs on the event loop and has no thread of its own."""
    if _runs_for_a_thread():  # such as that of a test, which then runs the handler's queries
        ctx._save_guard = await sync_to_async(lambda: Transactions(connections.all()))()
    else:
        ctx._save_guard = Transactions([])
    return await call_next(ctx, payload)


def _runs_for_a_thread() -> bool:
    """Report whether a thread waits in `async_to_sync` for this coroutine, or for its event loop.

    Only then can a transaction surround the coroutine, and `sync_to_async` runs in that thread.
    """
    if getattr(AsyncToSync.executors, "current", None) is not None:
        return True
    return asyncio.get_running_loop() in AsyncToSync.loop_thread_executors


class Transactions:
    """The transactions that a handler opens. Create it before the call.

    Those that are open by then are the caller's, such as that of a TestCase, and don't count.
    """

    def __init__(self, of_thread: Iterable[Any]) -> None:
        """`of_thread` has the connections of the handler's thread, and is empty without one."""
        self._depths = {each: _depth(each) for each in of_thread}

    def check(self, call: str) -> None:
        """Raise Fail if the handler has a transaction open in this thread."""
        if aliases := self._opened(connections.all(initialized_only=True)):
            message = (
                f"{call} is inside an open transaction on the database {aliases[0]!r}, and would "
                "stay saved after a rollback: open the transaction inside a step's function, "
                "or end it before this call"
            )
            raise _unfit.logged(Fail(message, reason="INVALID_STEP"), message)

    def guard(
        self, call: str, save: Callable[[], Coroutine[Any, Any, Any]]
    ) -> Coroutine[Any, Any, Any]:
        """Return `save()`, which fails before it begins if a transaction is open."""
        self.check(call)
        if not (asyncio._get_running_loop() and self._may_be_open_in_thread()):
            return save()

        async def save_after_check() -> Any:
            # The transaction may be that of a parallel step, which ends before the thread is free.
            await sync_to_async(self.check)(call)
            return await save()

        return save_after_check()

    def _may_be_open_in_thread(self) -> bool:
        return bool(self._opened(self._depths)) if self._depths else _runs_for_a_thread()

    def _opened(self, among: Iterable[Any]) -> list[str]:
        return [each.alias for each in among if _depth(each) > self._depths.get(each, 0)]


def _depth(connection: Any) -> int:
    """Count the `atomic` blocks of a connection. `set_autocommit(False)` counts as one."""
    would_commit = connection.connection is not None and connection.settings_dict["AUTOCOMMIT"]
    is_manual = would_commit and not connection.autocommit
    return len(connection.atomic_blocks) or int(is_manual)
