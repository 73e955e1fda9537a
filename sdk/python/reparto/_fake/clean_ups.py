"""What a bulk call of a fake leaves alone, so that clean-ups run. Callers hold `Tasks.lock`."""

from ..v1 import task_pb2 as pb
from .tasks import Record

_SETTLED = (pb.TASK_STATE_SUCCEEDED, pb.TASK_STATE_CANCELLED)


def is_spared(record: Record, conditions: pb.TaskFilter) -> bool:
    """Report whether a task belongs to an owed clean-up whose function the filter lacks."""
    clean_up: Record | None = record
    while clean_up and not clean_up.task.clean_up:
        clean_up = clean_up.parent
    if not clean_up or clean_up.task.function == conditions.function:
        return False
    return not record.done or clean_up.task.state not in _SETTLED


def is_needed(record: Record) -> bool:
    """Report whether a run has ended, and one of its clean-ups has not."""
    return record.done and not all(each.done for each in record.clean_ups)
