"""Reports failed tasks to Sentry, with sentry-sdk 2 or later.

For example::

    sentry_sdk.init(dsn=...)
    reparto.sentry.install(worker)
"""

from __future__ import annotations

import contextlib
import contextvars
import hashlib
import logging
from collections.abc import Iterator
from typing import Any

import sentry_sdk
from sentry_sdk.scope import add_global_event_processor
from sentry_sdk.utils import event_from_exception

from ._errors import ProcessDied
from ._processes.relay import RelayedOutputs
from ._worker.context import Context, current_context, reporting_stop
from ._worker.failure import ends_task, failure_of
from ._worker.failure_log import FAILED
from ._worker.hooks import Next
from ._worker.worker import Worker

__all__ = ["install"]

#: Versions before 2.2 lack this function. There, each call returns a different value.
_last_event_id = getattr(sentry_sdk, "last_event_id", object)

#: The attempt whose error the middleware has seen.
_seen: contextvars.ContextVar[Context] = contextvars.ContextVar("reparto.sentry")


def install(worker: Worker) -> None:
    """Give each attempt a scope of its own, and send one event for each task that fails.

    An attempt that another follows is no event, and neither is a snooze, a suspension or a
    cancellation. With processes, call this and `sentry_sdk.init` at the top level of a module.
    """
    hooks = worker._settings.hooks
    if not any(isinstance(each, _Reporter) for each in hooks.middleware):
        worker.on_error((reporter := _Reporter(worker)).on_error)
        hooks.on_lost.append(reporter.on_lost)
        hooks.middleware.insert(0, reporter)  # the other middleware may set a user


class _Reporter:
    def __init__(self, worker: Worker) -> None:
        self._handlers = worker._handlers

    async def __call__(self, ctx: Context, payload: object, call_next: Next) -> object:
        with _scope(ctx):
            try:
                result = await call_next(ctx, payload)
                counts = ctx._is_awaited() and not ctx._is_void()
                if ctx._reason == "ATTEMPT_TIMEOUT" and not counts:
                    self._report(ctx, TimeoutError("the attempt timed out"))
                return result
            except BaseException as error:
                ctx._settle(error)  # the handler may only run again
                _seen.set(ctx)
                self._report(ctx, ctx._exit or error)
                raise

    def on_error(self, ctx: Context, error: BaseException) -> None:
        """Report what middleware can't see: an invalid payload or result, or a dead process."""
        if _seen.get(None) is not ctx and not reporting_stop.get():
            with _scope(ctx):
                self._report(ctx, error)

    def on_lost(self, ctx: Context, error: BaseException) -> None:
        """Report a process that was killed after its timeout."""
        if ctx._reason and isinstance(error, ProcessDied):
            with _scope(ctx):
                self._report(ctx, error)

    def _report(self, ctx: Context, error: BaseException) -> None:
        failure = failure_of(error, ctx, self._handlers.get(ctx.function), quiet=True)
        if failure.reason != "CANCELLED" and ends_task(failure, ctx):
            options = sentry_sdk.get_client().options
            event, hint = event_from_exception(
                error, options, {"type": "reparto", "handled": False}
            )
            # A child and its parent may both report an attempt. Sentry keeps one event of an ID.
            attempt = f"{ctx.task_id} {ctx.attempt} {ctx._assignment.token}"
            event["event_id"] = hashlib.sha256(attempt.encode()).hexdigest()[:32]
            tags = {"reparto.reason": failure.reason}
            if failure.step:
                tags["reparto.step"] = failure.step
            sentry_sdk.capture_event(event, hint, tags=tags)


@contextlib.contextmanager
def _scope(ctx: Context) -> Iterator[None]:
    """A child sends an attempt's events before it answers, since the next task may end it."""
    with sentry_sdk.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_new_propagation_context()
        scope.set_transaction_name(ctx.function, source="task")
        scope.set_tag("reparto.function", ctx.function)
        scope.set_tag("reparto.task_id", ctx.task_id)
        scope.set_tag("reparto.attempt", ctx.attempt)
        if ctx.key:
            scope.set_tag("reparto.key", ctx.key)
        earlier = _last_event_id()
        try:
            yield
        finally:
            if isinstance(ctx._sink, RelayedOutputs) and _last_event_id() != earlier:
                sentry_sdk.flush()  # a child has no other task that this could delay


def _without_repeats(event: Any, hint: Any) -> Any:
    """Sentry makes an event of each logged error, also of those that `_Reporter` decides on."""
    record: logging.LogRecord | None = hint.get("log_record")
    if record is None:
        return event
    of_worker = record.name == "reparto" and str(record.msg).startswith(FAILED)
    of_django = record.name in ("django.tasks", "django_tasks") and current_context()
    return None if of_worker or of_django else event


add_global_event_processor(_without_repeats)
