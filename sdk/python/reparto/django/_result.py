"""Django's TaskResult, from what a balancer knows."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import pkgutil
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any, cast

from django.conf import settings
from django.utils import timezone

from .._client.info import Attempt, State, TaskInfo
from .._client.outbox import outbox_signal
from .._client.output_items import OutputItem
from .._errors import RepartoError
from .._json_string import of_result
from .._time import Duration, seconds_left
from . import _commit, _provisional, _signals
from ._call import Call
from ._framework import SUCCESSFUL, Status, base, extra_result_fields, normalize_json

#: An attempt that ends for one of these reasons has not failed.
_NO_ERROR = "", "SNOOZED", "SUSPENDED", "CANCELLED"


class TaskError(base.TaskError):
    @property
    def exception_class(self) -> type[BaseException]:
        """Unlike Django's, it finds a class within a class, such as `Order.DoesNotExist`."""
        with contextlib.suppress(ImportError, AttributeError, ValueError):
            found = pkgutil.resolve_name(self.exception_class_path)
            if isinstance(found, type) and issubclass(found, BaseException):
                return found
        return cast(type[BaseException], super().exception_class)  # for its errors


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class TaskResult(base.TaskResult):
    """Django's result, with further methods. They block, also while the task is in the outbox."""

    _uncommitted: bool = dataclasses.field(init=False, default=False, repr=False, compare=False)

    def __eq__(self, other: object) -> bool:
        """Of the tasks, compare only the functions: what `using` has set is not read back."""
        if not isinstance(other, TaskResult):
            return NotImplemented
        names = [each.name for each in dataclasses.fields(base.TaskResult) if each.name != "task"]
        same_task = self.task.func == other.task.func
        return same_task and all(getattr(self, name) == getattr(other, name) for name in names)

    def wait(self, timeout: Duration | None = None) -> Any:
        """Wait for the task, refresh this result, and return the task's return value.

        Raises:
            TaskFailed, NoVerdict, TimeoutError: As in `Client.wait`.
            RuntimeError: The task, or a signal for it, waits for the caller's transaction.
        """
        _signals.refuse_wait(self.id)
        end = None if timeout is None else time.monotonic() + seconds_left("timeout", timeout)
        backend = self._arrived(end)
        backend._expect(self.id)
        left = None if end is None else max(end - time.monotonic(), 0.001)
        try:
            value = backend.client.wait(self.id, timeout=left)
        except RepartoError:
            self.refresh()
            raise
        self.refresh()
        return json.loads(value)

    def output(self, **options: Any) -> Iterator[OutputItem]:
        """Yield the task's data, log lines and progress; see `Client.output`."""
        backend = self._arrived()
        if options.get("follow", True):
            backend._expect(self.id)
        yield from backend.client.output(self.id, **options)

    def info(self) -> TaskInfo:
        """Return what the balancer knows, such as the task's progress; see `Client.get`."""
        info: TaskInfo = self._arrived().client.get(self.id)
        return info

    def cancel(self) -> None:
        """Cancel the task, unless it has finished, and refresh this result."""
        self._arrived().client.cancel(self.id)
        self.refresh()

    def answer(self, value: Any = None, *, fail: str | None = None, message: str = "") -> None:
        """Give a manual task its return value, and refresh this result; see `Client.answer`.

        It is sent at once, also inside a transaction, so that the caller sees a refusal.

        Args:
            fail, message: As in `Client.answer`.
        """
        encoded = of_result(json.dumps(normalize_json(value)).encode(), True)
        result = None if fail and value is None else encoded
        self._arrived().client.answer(self.id, result, fail=fail, message=message)
        self.refresh()

    def send(self, signal: str, value: Any = None, *, id: str = "") -> None:
        """Send the task a signal; see `Client.send`.

        Like a task, it is sent when the current transaction commits if the backend has `outbox` or
        `enqueue_on_commit`. Otherwise it is sent at once.

        Args:
            id: As in `Client.send`.
        """
        backend = self.task.get_backend()
        if outbox := backend._outbox:
            _provisional.refuse_in_outbox([self.id])
            outbox.execute(outbox_signal(self.id, signal, value, id=id))
        elif backend._waits_for_commit and _commit.open_transactions():
            _signals.send_on_commit(self, signal, value, id)
        else:
            self._arrived().client.send(self.id, signal, value, id=id)

    def _arrived(self, end: float | None = None) -> Any:
        """Return the backend, once the balancer has the task."""
        if self._uncommitted:
            raise RuntimeError(
                f"task {self.id} is not committed: its transaction is open or rolled back"
            )
        backend = self.task.get_backend()
        backend._wait_for_arrival(self.id, end)
        return backend


def new(task: base.Task, id: str, call: Call, enqueued_at: datetime | None) -> TaskResult:
    """`enqueued_at` counts only if the call has no time."""
    fields: dict[str, Any] = dict.fromkeys(["started_at", "last_attempted_at", "finished_at"])
    fields |= {"task": task, "id": id, "args": call.args, "kwargs": call.kwargs}
    fields |= {"backend": task.backend, "status": Status.READY, "errors": [], "worker_ids": []}
    fields["enqueued_at"] = local(call.time() or enqueued_at)
    return TaskResult(**fields, **extra_result_fields())


def update(result: TaskResult, **fields: Any) -> None:
    """Change the frozen result, as Django's own backends do."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def update_from(result: TaskResult, info: TaskInfo) -> None:
    """Set everything but the return value."""
    attempts = info.attempts
    errors = [_error_of(each) for each in attempts if each.reason not in _NO_ERROR]
    if info.error and not (errors and info.state is State.FAILED):
        errors.append(_own_error(info.error))
    statuses = {State.SUCCEEDED: SUCCESSFUL, State.RUNNING: Status.RUNNING}
    update(
        result,
        status=Status.FAILED if info.error else statuses.get(info.state, Status.READY),
        enqueued_at=result.enqueued_at or local(info.enqueued_at),
        started_at=local(attempts[0].started_at) if attempts else None,
        last_attempted_at=local(attempts[-1].started_at) if attempts else None,
        finished_at=local(info.finished_at),
        worker_ids=[each.worker_id for each in attempts],
        errors=errors,
    )
    keep_times_in_order(result)


def keep_times_in_order(result: TaskResult) -> None:
    """The sender's clock may be ahead of the others."""
    if later := result.started_at or result.finished_at:
        update(result, enqueued_at=min(result.enqueued_at or later, later))


def refuse(result: TaskResult, error: RepartoError) -> None:
    update(result, status=Status.FAILED, errors=[*result.errors, _own_error(error)])


def _own_error(error: RepartoError) -> TaskError:
    return TaskError(exception_class_path=f"reparto.{type(error).__name__}", traceback=f"{error}\n")


def _error_of(attempt: Attempt) -> TaskError:
    path, summary = attempt.error_type, f"{attempt.reason}: {attempt.message}"
    if not path:
        path, text = "reparto.TaskFailed", f"{attempt.stack}\n{summary}".lstrip()
    else:
        path, text = path if "." in path else f"builtins.{path}", attempt.stack or summary
    return TaskError(exception_class_path=path, traceback=f"{text}\n")


def local(moment: datetime | None) -> Any:
    """Return a time that can be compared with `timezone.now()`."""
    if moment and not settings.USE_TZ and timezone.is_aware(moment):
        return timezone.make_naive(moment, timezone.get_default_timezone())
    return moment
