"""Keeps an attempt from running beside an earlier one that has timed out and can't be stopped."""

from __future__ import annotations

import contextlib

from .._client.info import State, TaskInfo
from .._client.sync import SyncClient
from .._errors import NoVerdict, Snooze

#: Seconds after a timeout from which the balancer reports a handler that has not returned.
_REPORTED_AFTER = 1.1
_LONGEST_WAIT = 3600


def refuse(client: SyncClient, info: TaskInfo, *, unstoppable: bool) -> None:
    """Raise `Snooze` while an attempt that has timed out may still run, at any worker.

    If that attempt returns a value, the task succeeds with it. `unstoppable` means that it is
    likely to run on, so that it is worth a second to find out.
    """
    ends = [each.ended_at for each in info.attempts if each.reason == "ATTEMPT_TIMEOUT"]
    if not ends or not (timed_out := ends[-1]) or not (now := info.attempts[-1].started_at):
        return
    overdue = (now - timed_out).total_seconds()
    wait = Snooze(min(max(overdue / 2, _REPORTED_AFTER), _LONGEST_WAIT))
    if unstoppable and overdue < _REPORTED_AFTER:
        raise wait
    with contextlib.suppress(NoVerdict):  # the worker may lack the right to see the task
        explanation = client.explain(info.id)
        if explanation.stuck or explanation.state is not State.RUNNING:
            raise wait
