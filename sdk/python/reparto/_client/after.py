"""What a task waits for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from .. import _keywords
from .._text import quote
from ..v1 import task_pb2 as pb

#: The most IDs that a balancer accepts in `after`.
MAX_DEPENDENCIES = 10_000


@_keywords.checked
@dataclass(frozen=True)
class After:
    """The enqueued tasks that must finish before another one runs: its dependencies.

    The handler gets their outcomes as `Context.inputs`. If one does not succeed, the task is
    cancelled with DEPENDENCY_FAILED. The task's time to live includes the wait.

    Attributes:
        ids: Up to 10,000 tasks of the same owner that are stored, or that this client is storing.
        always: Run when all have ended, also if some did not succeed.
        pipe: The result of the only dependency is the payload, so any worker can run the task.
        omit_results: The inputs have no results.
    """

    ids: str | Sequence[str] = ()
    always: bool = False
    pipe: bool = False
    omit_results: bool = False


def normal(after: After | str | Sequence[str] | None) -> After:
    """Return an After with a tuple of IDs. Raise TypeError for any other value."""
    if not isinstance(after, After):
        after = After(() if after is None else after)
    ids = (after.ids,) if isinstance(after.ids, str) else after.ids
    if not isinstance(ids, Sequence) or not all(isinstance(id, str) for id in ids):
        raise TypeError(f"invalid after {quote(ids)}: give an ID, a list of IDs or After(...)")
    return After(tuple(ids), after.always, after.pipe, after.omit_results)


def message(after: After | str | Sequence[str] | None) -> pb.After | None:
    """Convert the option. A task with an empty list waits for nothing."""
    if after is None:
        return None
    after = normal(after)
    if not after.ids and not after.pipe:
        return None
    return pb.After(
        task_ids=after.ids, always=after.always, pipe=after.pipe, omit_results=after.omit_results
    )
