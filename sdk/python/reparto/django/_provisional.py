"""The IDs of unique tasks that the balancer has not seen yet, and may drop as duplicates."""

from __future__ import annotations

import dataclasses
import weakref
from typing import cast

from .._client.after import normal
from .._client.graphs import Step
from ._call import Call
from ._framework import InvalidTask


class ProvisionalId(str):
    #: The ID of the task that holds the unique value; empty until the balancer has answered.
    original = ""


#: Recognizes an ID that the application passes as plain text. Django's function for the commit
#: keeps an entry alive, so a rollback leaves none behind.
_uncommitted: weakref.WeakValueDictionary[str, ProvisionalId] = weakref.WeakValueDictionary()


def id_for(step: Step[bytes], id: str) -> str:
    """Return the ID for the result of a task that is sent later."""
    if not step.options.get("unique"):
        return id
    provisional = _uncommitted[str(id)] = ProvisionalId(id)
    return provisional


def note_commit(id: str) -> None:
    _uncommitted.pop(id, None)


def dependencies(step: Step[bytes]) -> list[str]:
    """Return the IDs that the task waits for, each provisional one as a ProvisionalId."""
    ids = getattr(step.options.get("after"), "ids", ())
    return [id if isinstance(id, ProvisionalId) else _uncommitted.get(id, id) for id in ids]


def redirect(step: Step[bytes], ids: list[str]) -> tuple[Call, Step[bytes]]:
    """Return the task that waits for the originals, in place of the duplicates among `ids`."""
    originals = {id: getattr(id, "original", "") or id for id in ids}
    call = Call.loads(cast(bytes, step.payload))
    call.replace_dependencies(originals)
    options = step.options.copy()
    distinct = tuple(dict.fromkeys(originals.values()))
    options["after"] = dataclasses.replace(normal(options["after"]), ids=distinct)
    return call, Step(step.function, call.dumps(), **options)


def refuse_in_outbox(ids: list[str]) -> None:
    """The relay deletes the row of a duplicate, and would refuse each row that names its ID."""
    for id in ids:
        if isinstance(id, ProvisionalId):
            raise InvalidTask(
                f"the outbox may drop the unique task {id} as a duplicate, so no follow-up or "
                "signal can name it: give that task an id in place of unique"
            )
