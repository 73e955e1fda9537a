"""The rules for tasks that every balancer applies, for callers that have no connection."""

import re
import time
from operator import attrgetter

from .._errors import Code, NoVerdict
from .._text import quote
from ..v1 import task_pb2 as pb
from .after import MAX_DEPENDENCIES

_FUNCTION = re.compile(r"(?!_)[A-Za-z0-9._/-]{1,128}")
_ID = re.compile(r"[A-Za-z0-9._:@-]{1,128}")
_RESERVED_ID = re.compile(
    r".*@finish-.*|[^@]*@\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|-\d\d:\d\d)"
)
_DAY_MS = 86_400_000

_AS_FUNCTION = "give 1 to 128 letters, digits and ._/-, without _ at the start"
_AS_KEY = "give at most 128 bytes, without control characters"


def check(task: pb.EnqueueTask) -> None:
    """Raise NoVerdict for an invalid task. These rules also cover the balancer's own tasks."""
    after, metadata = task.after, task.metadata
    ids = after.task_ids
    size = sum(len(text.encode()) for pair in metadata.items() for text in pair)
    alone = len(ids) == 1 and not (after.always or after.omit_results or task.payload)
    _require(
        task,
        ("function", _FUNCTION.fullmatch(task.function), _AS_FUNCTION),
        ("task_id", _ID.fullmatch(task.task_id), "give 1 to 128 letters, digits and ._:@-"),
        ("priority", 0 <= task.priority <= 5, "give 1 to 5"),
        ("max_attempts", 0 <= task.max_attempts <= 100, "give 1 to 100"),
        ("metadata", len(metadata) <= 64 and size <= 16 << 10, "give up to 64 entries and 16 KiB"),
        ("key", _is_key(task.key), _AS_KEY),
        ("unique", _is_key(task.unique), _AS_KEY),
        ("unique", task.unique or not task.unique_until_start, "unique_until_start needs a value"),
        ("after", len(set(ids)) == len(ids), "give each ID once"),
        ("after", alone or not after.pipe, "pipe needs one ID, no payload and no other option"),
        ("unique", not (task.unique and ids), "a task with after, or a clean-up, can't be unique"),
    )
    if task.HasField("on_finish") and not _FUNCTION.fullmatch(task.on_finish.function):
        message = f"invalid function {quote(task.on_finish.function)}: {_AS_FUNCTION}"
        raise NoVerdict(Code.INVALID_ARGUMENT, "ON_FINISH_FUNCTION", message)


def check_from_client(task: pb.EnqueueTask) -> None:
    """Raise NoVerdict if a task breaks a rule that applies only to the tasks of clients."""
    two_starts = task.delay.ToMilliseconds() and task.HasField("run_at")
    two_ends = task.time_to_live.ToMilliseconds() and task.HasField("expire_time")
    _require(
        task,
        ("task_id", not _RESERVED_ID.fullmatch(task.task_id), "is for schedules and callbacks"),
        ("delay", not two_starts, "give either that or run_at"),
        ("time_to_live", not two_ends, "give either that or expire_at"),
    )


def check_all(task: pb.EnqueueTask) -> None:
    """Apply all rules. The fakes skip the rules below, which existing tests may violate."""
    check(task)
    check_from_client(task)
    ids, backoff = task.after.task_ids, task.backoff
    start = max(time.time() * 1000 + task.delay.ToMilliseconds(), task.run_at.ToMilliseconds())
    expired = task.HasField("expire_time") and task.expire_time.ToMilliseconds() <= start
    _require(
        task,
        ("metadata", "" not in task.metadata, "give each entry a name"),
        ("after", len(ids) <= MAX_DEPENDENCIES, "give at most 10,000 IDs"),
        ("after", all(map(_ID.fullmatch, ids)), "give the IDs of tasks"),
        ("after", task.task_id not in ids, "a task can't wait for itself"),
        ("backoff.initial", backoff.initial.ToMilliseconds() <= _DAY_MS, "give at most 24 hours"),
        ("backoff.maximum", backoff.maximum.ToMilliseconds() <= _DAY_MS, "give at most 24 hours"),
        ("backoff.multiplier", 1 <= (backoff.multiplier or 1) <= 100, "give 1 to 100"),
        ("backoff.jitter", 0 <= backoff.jitter <= 1, "give 0 to 1"),
        ("retention", not 0 < task.retention.ToMilliseconds() < 1000, "give at least 1s"),
        (
            "failed_retention",
            not 0 < task.failed_retention.ToMilliseconds() < 1000,
            "give at least 1s",
        ),
        # A chosen ID may join a task that was stored in time.
        ("expire_time", not (expired and task.fresh_id), "give a time after the task's start"),
    )


def _require(task: pb.EnqueueTask, *rules: tuple[str, object, str]) -> None:
    for field, valid, advice in rules:
        if not valid:
            value = attrgetter(field)(task)
            if hasattr(value, "ToJsonString"):  # a duration or a time
                value = value.ToJsonString()
            message = f"invalid {field} {quote(value)}: {advice}"
            raise NoVerdict(Code.INVALID_ARGUMENT, field.upper().replace(".", "_"), message)


def _is_key(text: str) -> bool:
    return len(text.encode()) <= 128 and not re.search(r"[\0-\x1f\x7f-\x9f]", text)
