"""What a retry does to the saves of a fake's task. Callers hold `Tasks.lock`."""

import itertools
import os
import re
from collections.abc import Collection, Iterable

from .._steps.names import derived
from .._text import quote
from ..v1 import task_pb2 as pb
from . import limits
from .tasks import Record, invalid, refusal

_MOST_REPEATS = 100
_TIMEOUT = re.compile(r"~timeout(/[0-9]+)?$")


def rewind(record: Record, from_name: str, *, drop_signal: bool) -> list[str]:
    """Remove a name, all later ones and the clean-ups; or raise why the task can't be retried.

    It returns the steps and children that stay, although a clean-up may have undone them.
    """
    clean_ups = record.clean_ups
    if clean_ups and not (from_name and all(each.done for each in clean_ups)):
        advice = "once they have ended, retry it with from_name, which gives its steps new keys"
        raise refusal(record, "CLEAN_UP_BEGUN", f"has clean-ups: {advice}")
    if not from_name:
        return []
    names = list(record.sizes)
    if from_name not in names and from_name != record.task.failure.step:
        raise refusal(record, "STEP_NOT_FOUND", f"has saved nothing as {quote(from_name)}")
    if drop_signal:
        _drop_signal(record, from_name)
    first = names.index(clean_ups[0].task.child_name) if clean_ups else len(names)
    removed = set(names[names.index(from_name) :] if from_name in names else ())
    removed.update(_timeouts_of({from_name, *removed}, record.sleeps))
    removed.update(each.task.child_name for each in clean_ups)
    for name in removed:
        record.saved_bytes -= record.sizes.pop(name)
        record.steps.pop(name, None)
        record.sleeps.pop(name, None)
        if child := record.children.pop(name, None):
            child.parent = None
    record.inbox.put_back(removed)
    record.revision.journal_outdated = bool(record.journal)
    record.key_seed = os.urandom(16)
    record.begun = []
    steps = {name for name, step in record.steps.items() if step.kind == pb.STEP_KIND_STEP}
    return [name for name in names[first:] if name in steps or name in record.children]


def new_keys(record: Record, from_name: str) -> list[str]:
    """Return the steps and children that have run, and that `rewind` gives other keys."""
    if not from_name:
        return []
    acting = {name for name, step in record.steps.items() if step.kind == pb.STEP_KIND_STEP}
    acting.update(name for name, child in record.children.items() if not child.task.clean_up)
    later = itertools.dropwhile(lambda name: name != from_name, record.sizes)
    names = [name for name in later if name in acting]
    failed = record.task.failure.step
    return [*names, failed] if failed and failed not in record.sizes else names


def ended_ancestors(record: Record) -> list[Record]:
    """Return the tasks that must be retried with a child, its parent first; or raise why not."""
    ancestors = []
    child = record
    while child.parent and child.parent.done and not child.task.detached:
        parent = child.parent
        if child.stays_failed or parent.task.state == pb.TASK_STATE_SUCCEEDED:
            raise refusal(parent, "PARENT_FINISHED", "has gone on without its child")
        if parent.task.failure.reason == "TASK_CANCELLED":
            raise refusal(parent, "PARENT_FINISHED", "was cancelled: retry it first")
        if parent.clean_ups:
            raise refusal(parent, "CLEAN_UP_BEGUN", "has clean-ups: retry it with from_name")
        ancestors.append(parent)
        child = parent
    return ancestors


def _drop_signal(record: Record, name: str) -> None:
    taken = [signal for signal in record.inbox.signals.values() if signal.taken_by == name]
    if not taken or record.steps[name].kind != pb.STEP_KIND_RECEIVE:
        raise refusal(record, "STEP_NOT_FOUND", f"has taken no signal as {quote(name)}")
    record.saved_bytes -= limits.signal_bytes(taken[0])
    record.inbox.delete_taken({name})


def check_repeat(record: Record, names: Collection[str], from_name: str) -> None:
    if len(names) > _MOST_REPEATS:
        raise invalid(
            "INVALID_STEP", f"repeat has {len(names)} names: give at most {_MOST_REPEATS}"
        )
    kept = set(itertools.takewhile(lambda name: name != from_name, record.sizes))
    for name in names:
        if name in kept or name not in (record.task.failure.step, *record.failed_steps):
            raise refusal(record, "STEP_NOT_FOUND", f"has no failed step {quote(name)}")


def repeat(record: Record, everything: bool, names: Collection[str]) -> None:
    """Let the next attempt forget all failures of steps, or those with these names."""
    if record.journal:
        record.revision.repeat_failed |= everything
        record.revision.repeat_steps.extend(names)
    for name, failed in record.failed_steps.items():
        failed.kept &= not (everything or name in names)


def _timeouts_of(names: set[str], sleeps: Iterable[str]) -> set[str]:
    """Return the sleeps that limit the waits of these names. They are saved before the names."""
    suffixes = {found[0] for sleep in sleeps if (found := _TIMEOUT.search(sleep))}
    return {derived(name, suffix) for name in names for suffix in suffixes}.intersection(sleeps)
