"""Changes a journal before the handler runs; see JOURNAL in worker.proto."""

import itertools
from collections.abc import Iterable, Sequence

from ..v1 import worker_pb2 as pb
from .journal import Journal
from .records import Entry, Event, Kind, key_of, without_value

# A call of these kinds has saved a name if it has ended. A START may be that of an empty list, or
# of a clean-up, which every such retry removes.
_NAMED = Kind.STEP, Kind.SLEEP, Kind.RECEIVE, Kind.CALL


def revise(journal: Journal, task: pb.AssignTask) -> None:
    """Do what an operator's retry has asked for."""
    if task.journal_outdated:
        journal.drop(_outdated(journal.all_entries(), task))
    keys = {key_of(Kind.STEP, name) for name in task.repeat_steps}
    if task.repeat_failed:
        keys.update(entry.key for entry in journal.all_entries() if entry.error is not None)
    keys -= {key_of(Kind.STEP, step.name) for step in task.steps}
    for scope in journal.scopes():
        journal.forget(scope, keys)


def forget_open_loops(journal: Journal, saved: Iterable[str]) -> None:
    """Begin a loop over one name anew: to replay its pauses may use up each attempt's time."""
    finished = {key_of(Kind.STEP, name) for name in saved}
    for scope in journal.scopes():
        tries: dict[str, list[Entry]] = {}
        for entry in journal.entries(scope):
            is_open = entry.then == entry.key and entry.key not in finished
            if entry.failed and is_open and not entry.retried:
                tries.setdefault(entry.key, []).append(entry)
            elif entry.event is not Event.MADE:
                tries.pop(entry.key, None)
        journal.drop(itertools.chain(*tries.values()))


def _outdated(entries: Sequence[Entry], task: pb.AssignTask) -> list[Entry]:
    """Return the entries from the first removed name on, and the failures that led only there."""
    left = _keys(task)
    earlier = list(itertools.takewhile(lambda entry: not _is_removed(entry, left), entries))
    kept: set[Entry] = set()
    followed = False  # by an entry that is kept for its own name
    for entry in reversed(earlier):
        if entry.failed:
            then = without_value(entry.then)
            stays = then in left or followed and (not then or then.startswith(Kind.WAIT))
        else:
            stays = bool(entry.timeout) or entry.key in left or entry.key.startswith(Kind.WAIT)
        if stays and entry.event is not Event.FORGOTTEN:
            kept.add(entry)
            left.add(entry.key)
            followed |= bool(entry.timeout) or not entry.key.startswith(Kind.WAIT)
    return [entry for entry in entries if entry not in kept]


def _is_removed(entry: Entry, left: set[str]) -> bool:
    if entry.timeout:
        return entry.timeout not in left
    has_saved = entry.event is Event.ENDED and not entry.failed and entry.key.startswith(_NAMED)
    return has_saved and entry.key not in left


def _keys(task: pb.AssignTask) -> set[str]:
    """Return the keys of the calls whose names the task still has."""
    kinds = Kind.STEP, Kind.SLEEP, Kind.RECEIVE, Kind.CHECKPOINT
    keys = {key_of(kind, step.name) for step in task.steps for kind in kinds}
    for child in (each.name for each in task.inputs if each.name):
        list_name = child.rpartition("/")[0] + "/"
        keys |= {key_of(Kind.START, child), key_of(Kind.START, list_name), key_of(Kind.CALL, child)}
    return keys
