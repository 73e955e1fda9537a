"""Marks a `failed_retention` that is the SDK's default, so that a longer one of the balancer wins.

See EnqueueTask.failed_retention in task.proto.
"""

from .v1.task_pb2 import EnqueueTask

#: The entry of the metadata.
KEY = "reparto-default-failed-retention"

# An outbox counts the mark towards its limits of 64 entries and 16 KiB. Up to these sizes, metadata
# has room for the mark, and for the trace context and the mark of a JSON string.
_MAX_ENTRIES = 60
_MAX_BYTES = 15 << 10


class DefaultRetention(float):
    """The seconds of a `failed_retention` that the program has not named."""

    __slots__ = ()


WEEK = DefaultRetention(7 * 24 * 3600)


def add_to(task: EnqueueTask) -> None:
    """Mark the task's `failed_retention`, if its metadata has room."""
    size = sum(len(text.encode()) for pair in task.metadata.items() for text in pair)
    if len(task.metadata) <= _MAX_ENTRIES and size <= _MAX_BYTES:
        task.metadata[KEY] = str(task.failed_retention.seconds)
