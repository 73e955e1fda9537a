"""Selects a fake's tasks by the conditions of a filter."""

import time

from google.protobuf.timestamp_pb2 import Timestamp

from ..v1 import task_pb2 as pb
from .tasks import Record


def _changed(record: Record) -> int:
    """Return since when a task has been in its state, in nanoseconds."""
    task = record.task
    if task.state == pb.TASK_STATE_QUEUED:
        return record.queued_at
    times = [task.enqueue_time, task.finish_time]
    for attempt in task.attempts[-1:]:
        times += [attempt.start_time, attempt.end_time]
    return max(record.retried_at, *(int(each.ToNanoseconds()) for each in times))


def _was_counted(record: Record, wanted: pb.TaskFilter) -> bool:
    """Report whether a task that meets the other conditions met them at `counted_at` too."""
    if not wanted.HasField("counted_at"):
        return True
    since = _changed(record)
    if not (record.done or wanted.state or wanted.waiting or wanted.worker_id):
        since = max(record.task.enqueue_time.ToNanoseconds(), record.retried_at)
    return bool(since < wanted.counted_at.ToNanoseconds())


def changed_after_count(record: Record, wanted: pb.TaskFilter) -> bool:
    """Report whether a task has entered its state since `counted_at`, if the filter has that."""
    counted_at = int(wanted.counted_at.ToNanoseconds())
    return counted_at > 0 and _changed(record) >= counted_at


def time_of_count(wanted: pb.TaskFilter) -> Timestamp:
    """Return `counted_at` for a dry run: the next microsecond, since a datetime has no less."""
    if wanted.HasField("counted_at"):
        return wanted.counted_at
    moment = Timestamp()
    moment.FromMicroseconds(time.time_ns() // 1000 + 1)
    return moment


def matches(record: Record, wanted: pb.TaskFilter) -> bool:
    task = record.task
    enqueued = task.enqueue_time.ToNanoseconds()
    changed_before = wanted.changed_before.ToNanoseconds()
    unanswered = task.manual and task.state == pb.TASK_STATE_SCHEDULED
    return (
        wanted.state in (0, task.state)
        and wanted.function in ("", task.function)
        and wanted.key in ("", task.key)
        and wanted.owner in ("", task.owner)
        and wanted.reason in ("", task.failure.reason)
        and wanted.error_type in ("", task.failure.reason and (task.failure.error_type or "-"))
        and wanted.error_message in task.failure.message
        and wanted.worker_id in ("", *(attempt.worker_id for attempt in task.attempts[-1:]))
        and task.task_id.startswith(wanted.id_prefix)
        and enqueued >= wanted.enqueued_from.ToNanoseconds()
        and enqueued < (wanted.enqueued_before.ToNanoseconds() or enqueued + 1)
        and (not changed_before or _changed(record) < changed_before)
        and _was_counted(record, wanted)
        and dict(wanted.metadata).items() <= dict(task.metadata).items()
        and (not wanted.after or wanted.after in task.after.task_ids)
        and (task.waiting.open > 0 or unanswered or not wanted.waiting)
        and wanted.parent_id in ("", task.parent_id)
        and not (wanted.no_parent and task.parent_id)
        and (task.manual or not wanted.manual)
    )
