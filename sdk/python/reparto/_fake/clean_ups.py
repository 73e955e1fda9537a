"""Makes the fake balancer's bulk operations, such as a cancel by filter, skip clean-up tasks.

A clean-up undoes the work of a failed workflow, as a refund does. Callers must hold `Tasks.lock`.
"""

from ..v1 import task_pb2 as pb
from .tasks import Record

_SETTLED = (pb.TASK_STATE_SUCCEEDED, pb.TASK_STATE_CANCELLED)


def is_spared(record: Record, conditions: pb.TaskFilter) -> bool:
    """Report whether a bulk operation, such as a cancel or delete by filter, must skip a task.

    A clean-up task, such as a refund, undoes the work of a failed workflow, and must not be lost by
    accident. So bulk operations skip a clean-up and its descendants. Each of these tasks is skipped
    until it has finished and the clean-up has succeeded or been cancelled. A caller can include
    these tasks by naming the clean-up's function in the filter.
    """
    clean_up: Record | None = record
    while clean_up and not clean_up.task.clean_up:
        clean_up = clean_up.parent
    if not clean_up or clean_up.task.function == conditions.function:
        return False
    return not record.done or clean_up.task.state not in _SETTLED


def is_needed(record: Record) -> bool:
    """Report whether a finished workflow must be kept until its clean-up tasks finish too."""
    return record.done and not all(each.done for each in record.clean_ups)
