"""Sends a signal to a task once the caller's transactions have committed."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from typing import Any, Protocol

from .. import _codecs
from .._client import options as _options
from .._errors import Code, NoVerdict
from . import _commit


class Receiver(Protocol):
    """The `TaskResult` that gets a signal."""

    @property
    def id(self) -> str:
        ...

    def _arrived(self) -> Any:
        ...


#: The first signal that waits for a commit, by thread and task ID. Only Django keeps an entry
#: alive, so a rollback removes it.
_deferred: weakref.WeakValueDictionary[tuple[int, str], Callable[[set[str]], None]]
_deferred = weakref.WeakValueDictionary()


def send_on_commit(result: Receiver, signal: str, value: object, id: str) -> None:
    """Refuse an invalid signal now, while the transaction can roll back, and send it later."""
    request = _options.signal_request(result.id, signal, _codecs.encode(value), id)
    key = threading.get_ident(), str(result.id)

    def send(unsent: set[str]) -> None:
        _deferred.pop(key, None)
        if result.id in unsent:  # its ID may be that of another task
            message = f"the task of the signal {signal!r} was not enqueued"
            raise NoVerdict(Code.NOT_FOUND, "TASK_NOT_FOUND", message, task_id=result.id)
        # The commit has given a unique task the ID of its original.
        result._arrived().client.send(result.id, signal, request.value, id=id)

    _deferred.setdefault(key, send)
    _commit.after(_commit.open_transactions(), send, f"the signal {signal!r} of task {result.id}")


def refuse_wait(task_id: str) -> None:
    """Raise RuntimeError if a wait could last for ever, since it holds back the task's signal."""
    if (threading.get_ident(), task_id) in _deferred:
        raise RuntimeError(
            f"the signal for task {task_id} is sent when the open transaction commits: "
            "wait after the commit, or send it at once with the backend's client.send"
        )
