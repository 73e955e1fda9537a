"""What a balancer with its default settings refuses; sdk/fake-cases.json has the cases."""

import time

from .._backoff import default_maximum
from .._client.rules import check_from_client
from .._errors import Code, NoVerdict
from ..v1 import task_pb2 as pb

MAX_PAYLOAD = 3 << 20
MAX_SAVED = 64 << 20  # the bytes of one task's steps, results of children and signals
NOTE_OVERHEAD = 24  # bytes that each step, sleep and child counts beyond its name and value

_DAY = 86_400.0
_TIME_TO_LIVE, _MAX_TIME_TO_LIVE, _MAX_TIMEOUT = 7 * _DAY, 366 * _DAY, _DAY
_TOO_LARGE = "over 3 MiB need --blobs or a higher --max-payload, and in this fake blobs=True"


def check_new(task: pb.EnqueueTask, submitted: bool, max_payload: int) -> None:
    """Raise NoVerdict for a client's task. The balancer's own may have other IDs."""
    check_from_client(task)
    delay, own = task.delay.ToMilliseconds() / 1000, task.time_to_live.ToMilliseconds() / 1000
    lives = time_to_live(task)
    too_late = lives <= 0 and not task.HasField("age")
    rules = [
        ("PAYLOAD_TOO_LARGE", len(task.payload) > max_payload, _TOO_LARGE),
        ("TIMEOUT", submitted and own > _MAX_TIMEOUT, "give at most 24 hours"),
        ("DELAY", delay > _MAX_TIME_TO_LIVE, "give at most 366 days"),
        ("RUN_AT", task.run_at.seconds > time.time() + _MAX_TIME_TO_LIVE, "is over 366 days ahead"),
        ("TIME_TO_LIVE", own > _MAX_TIME_TO_LIVE, "give at most 366 days"),
        (
            "EXPIRE_TIME",
            too_late or lives > _MAX_TIME_TO_LIVE,
            "give up to 366 days after the start",
        ),
    ]
    for reason, broken, advice in rules:
        if broken:
            raise NoVerdict(Code.INVALID_ARGUMENT, reason, f"{reason.lower()}: {advice}")


def time_to_live(task: pb.EnqueueTask) -> float:
    """Return the seconds from when a new task may first run to its deadline."""
    if not task.HasField("expire_time"):
        return float(task.time_to_live.ToMilliseconds() / 1000 or default_limit(task))
    delayed = time.time() + task.delay.ToMilliseconds() / 1000
    start = max(delayed, task.run_at.ToMilliseconds() / 1000)
    return float(task.expire_time.ToMilliseconds() / 1000 - start)


def default_limit(task: pb.EnqueueTask, submitted: bool = False) -> float:
    """Return the seconds for a task that sets no limit, which leave room for a longer attempt."""
    usual, most = (300, _MAX_TIMEOUT) if submitted else (_TIME_TO_LIVE, _MAX_TIME_TO_LIVE)
    attempt: float = task.attempt_timeout.ToMilliseconds() / 1000
    return usual if attempt < usual else min(usual + attempt, most)


def has_own_limit(task: pb.EnqueueTask) -> bool:
    return bool(task.HasField("time_to_live") or task.HasField("expire_time"))


def moved_time_to_live(end: float) -> float:
    """Return the default time to live of a task whose wait ends so many seconds after its start."""
    return min(end + _TIME_TO_LIVE, _MAX_TIME_TO_LIVE)


def signal_bytes(signal: pb.TaskSignal | pb.SendSignalRequest) -> int:
    return NOTE_OVERHEAD + len(signal.name + signal.signal_id) + len(signal.value)


def backoff(task: pb.EnqueueTask, failed_attempts: int) -> float:
    """Return the seconds before the next attempt, without jitter."""
    initial = task.backoff.initial.ToMilliseconds() / 1000 or 0.1
    longest = task.backoff.maximum.ToMilliseconds() / 1000
    longest = longest or default_maximum(initial, task.backoff.multiplier)
    return float(min(initial * (task.backoff.multiplier or 2) ** (failed_attempts - 1), longest))
