"""Reports to the hooks each attempt that a time limit or a cancellation has ended."""

import asyncio
import contextlib
import contextvars
from collections.abc import Iterator

from .._threads import resolve
from .context import Context, current
from .hooks import Hooks

_HANDLER_GRACE = 5.0  # seconds for a stopped handler to end, so that the report has its traceback
_HOOK_GRACE = 5.0  # seconds for the last reports of a worker that ends


class StopReports:
    """Reports each stop once, also if its handler never returns. Only the event loop uses it.

    A report holds no slot and delays no answer, since the balancer has ended the attempt already.
    """

    def __init__(self, hooks: Hooks, variables: contextvars.Context, *, kills: bool) -> None:
        """`kills` means that handlers run in processes, so that each of them ends."""
        self._hooks, self._variables = hooks, variables
        self._grace = None if kills else _HANDLER_GRACE
        #: For each stopped handler that still runs, the future of what it raises.
        self._ends: dict[Context, asyncio.Future[BaseException | None]] = {}
        self._failed: set[Context] = set()
        self._reports: set[asyncio.Task[None]] = set()

    def note_stop(self, ctx: Context) -> None:
        has_hooks = self._hooks.on_error or self._hooks.on_lost
        has_own_error = ctx._exit is not None or ctx in self._failed
        if not has_hooks or has_own_error or ctx in self._ends:
            return
        end = self._ends[ctx] = asyncio.Future()
        report = self._variables.run(lambda: asyncio.Task(self._report(ctx, end)))
        self._reports.add(report)
        report.add_done_callback(self._reports.discard)

    def note_end(self, ctx: Context, error: BaseException | None) -> None:
        """Call it when the handler of a stopped attempt has raised `error`, or has returned."""
        self.note_stop(ctx)
        if ctx in self._ends:
            resolve(self._ends.pop(ctx), error)

    @contextlib.contextmanager
    def ignoring(self, ctx: Context) -> Iterator[None]:
        """Ignore a stop during the block, in which the hooks get the attempt's own error."""
        self._failed.add(ctx)
        try:
            yield
        finally:
            self._failed.remove(ctx)

    async def close(self) -> None:
        for end in self._ends.values():
            resolve(end, None)
        if self._reports:
            await asyncio.wait(self._reports, timeout=_HOOK_GRACE)
        for report in self._reports:
            report.cancel()

    async def _report(self, ctx: Context, end: asyncio.Future[BaseException | None]) -> None:
        current.set(ctx)
        ended, _ = await asyncio.wait([end], timeout=self._grace)
        if not ended:
            await self._hooks.report_lost(ctx, None)
        await self._hooks.report_stop(ctx, end.result() if ended else None)
