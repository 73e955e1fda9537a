"""What a retry does to the saves of a fake's task. Callers hold `Tasks.lock`."""

import itertools
import os
import re
from collections.abc import Collection, Iterable

from .._steps.names import derived
from .._text import quote
from ..v1 import task_pb2 as pb
from . import limits
from .retry_plan import FROM_END, Plan
from .tasks import RETRYABLE, Record, invalid, refusal

_MOST_REPEATS = 100
_TIMEOUT = re.compile(r"~timeout(/[0-9]+)?$")


def check_rewind(record: Record, request: pb.RetryTaskRequest) -> None:
    """Raise why the task can't be retried with these options."""
    name, clean_ups = request.from_name, record.clean_ups
    _check_repeat(record, request.repeat_steps, name)
    if clean_ups and not (name and all(each.done for each in clean_ups)):
        advice = "once they have ended, retry it with from_name; dry_run shows what that repeats"
        raise refusal(record, "CLEAN_UP_BEGUN", f"has clean-ups: {advice}")
    if name and name not in record.sizes and name not in (record.task.failure.step, FROM_END):
        raise refusal(record, "STEP_NOT_FOUND", f"has saved nothing as {quote(name)}")
    if request.drop_signal:
        _taken_signal(record, name)


def rewind(record: Record, request: pb.RetryTaskRequest, plan: Plan) -> None:
    """Forget the names and failures of a plan, and the clean-ups."""
    forgotten = record.failed_steps.keys() & plan.effects.forgotten_failures
    for name in forgotten:
        record.failed_steps[name].kept = False
    children = _failed_children(record).intersection(request.repeat_steps)
    for name in children:  # it counts as failed after the parent's last step
        record.children[name].seq = max(record.children[name].seq, record.saved_seq + 1)
    if record.journal:
        record.revision.repeat_failed |= request.repeat_failed
        record.revision.repeat_steps.extend(sorted(set(request.repeat_steps) - children))
        record.revision.repeat_steps.extend(forgotten & {request.from_name})
    if not request.from_name:
        return
    if request.drop_signal:
        record.saved_bytes -= limits.signal_bytes(_taken_signal(record, request.from_name))
        record.inbox.delete_taken({request.from_name})
    timeouts = _timeouts_of({request.from_name, *plan.removed}, record.sleeps)
    clean_ups = (each.task.child_name for each in record.clean_ups)
    _remove(record, {*plan.removed, *timeouts, *clean_ups})
    if plan.cuts_journal and record.journal:
        record.revision.journal_outdated = True
        del record.revision.steps[:], record.revision.inputs[:]
        for name in plan.anchors:
            record.revision.steps.add(name=name)
            record.revision.inputs.add(name=name)
    record.key_seed = os.urandom(16)
    record.begun = []


def _remove(record: Record, removed: set[str]) -> None:
    left = list(itertools.accumulate((name not in removed for name in record.sizes), initial=0))
    record.failure_places = {name: left[place] for name, place in record.failure_places.items()}
    for name in removed:
        record.saved_bytes -= record.sizes.pop(name)
        record.steps.pop(name, None)
        record.sleeps.pop(name, None)
        if child := record.children.pop(name, None):
            child.parent = None
    record.inbox.put_back(removed)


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


def _taken_signal(record: Record, name: str) -> pb.TaskSignal:
    taken = [signal for signal in record.inbox.signals.values() if signal.taken_by == name]
    if not taken or record.steps[name].kind != pb.STEP_KIND_RECEIVE:
        raise refusal(record, "STEP_NOT_FOUND", f"has taken no signal as {quote(name)}")
    return taken[0]


def _check_repeat(record: Record, names: Collection[str], from_name: str) -> None:
    if len(names) > _MOST_REPEATS:
        raise invalid(
            "INVALID_STEP", f"repeat has {len(names)} names: give at most {_MOST_REPEATS}"
        )
    kept = set(itertools.takewhile(lambda name: name != from_name, record.sizes))
    for name in sorted(set(names) - _failed_children(record)):
        if name in kept or name not in (record.task.failure.step, *record.failed_steps):
            raise refusal(record, "STEP_NOT_FOUND", f"has no failed step {quote(name)}")


def _failed_children(record: Record) -> set[str]:
    tasks = (child.task for child in record.children.values())
    return {task.child_name for task in tasks if task.state in RETRYABLE and not task.clean_up}


def _timeouts_of(names: set[str], sleeps: Iterable[str]) -> set[str]:
    """Return the sleeps that limit the waits of these names. They are saved before the names."""
    suffixes = {found[0] for sleep in sleeps if (found := _TIMEOUT.search(sleep))}
    return {derived(name, suffix) for name in names for suffix in suffixes}.intersection(sleeps)
