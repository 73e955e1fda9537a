"""The options and the state of a schedule, and their messages."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict, get_args
from zoneinfo import ZoneInfo

from .. import _retention_mark
from .._switches import is_on
from .._text import quote
from .._time import Duration
from ..v1 import schedule_pb2 as pb
from ..v1 import task_pb2
from . import graphs as _graphs
from .graphs import AnyStep
from .info import State, time_of
from .options import duration, timestamp

Overlap = Literal["skip", "queue_one", "queue-one", "cancel_running", "cancel-running", "allow"]
CatchUp = Literal["last", "none", "all"]

_MAX_PAYLOAD = 3 << 20


class Timing(TypedDict, total=False):
    """The keyword arguments that give a schedule its times, the ticks."""

    cron: str | Sequence[str] | None
    """Up to 16 expressions, such as "30 2 * * mon-fri" or "@daily"."""
    every: Duration | None
    """A tick at each multiple of this time since 1970, plus `offset`. Whole seconds."""
    offset: Duration | None
    """Shifts the ticks of `every`. Whole seconds, less than `every`."""
    from_start: bool
    """The first tick of `every` is at `start`. It replaces `offset`."""
    time_zone: str | ZoneInfo | None
    """That of `cron`, such as "America/New_York". Default: UTC."""
    start: datetime | None
    """There are no ticks before this time."""
    end: datetime | None
    """There are no ticks after this time."""
    jitter: Duration | None
    """Delays each run by less than this time."""


class ScheduleOptions(Timing, total=False):
    """The keyword arguments of `Schedules.put`."""

    overlap: Overlap | None
    """What happens to a run while an earlier one has no outcome. Default: "skip".

    With "queue-one" it waits, and further ones are skipped; "cancel-running" cancels the earlier
    one; "allow" runs both. You may write "_" or "-" within a name. `ScheduleInfo.overlap` always
    has "_".
    """
    catch_up: CatchUp | None
    """Which missed ticks run: the "last" (default), "none", or "all" of the newest 100."""
    catch_up_window: Duration | None
    """Older ticks are never caught up. Default: 24 h."""
    paused: bool
    """The schedule has no ticks until it is resumed."""
    note: str | None
    """For people; at most 1024 bytes."""
    pause_after_failures: int | None
    """The schedule pauses when so many tasks in a row have failed or expired. Default: never."""
    runs_left: int | None
    """How many more ticks may enqueue a task. Default: no limit.

    A put with the same times and the same limit keeps the count; one with `if_version` renews it.
    """
    resume: bool
    """Also end a pause, unless `paused` is set. By default a paused schedule stays so."""
    if_version: int | None
    """Fail with SCHEDULE_CHANGED unless the schedule has this version; -1: unless it is new."""


@dataclass(frozen=True)
class ScheduleRun:
    """A tick, a trigger or a backfilled tick.

    Attributes:
        cause: "tick", "backfill" or "manual".
        status: "enqueued", "waiting", or `skipped_` and why, as RunStatus in schedule.proto.
        task_id: None if the run was skipped.
        task_state: The final state of the task, once the schedule has seen it.
        skipped: How many runs in a row were skipped for this reason.
    """

    scheduled_time: datetime | None
    cause: str
    status: str
    task_id: str | None
    task_state: State | None
    enqueued_at: datetime | None
    skipped: int
    message: str


@dataclass(frozen=True)
class ScheduleInfo:
    """A schedule at one moment, with the fields of `ScheduleOptions`. Times are in UTC.

    Attributes:
        payload: Empty in a list, and if you may not see it (`content_withheld`).
        next_times: The next 5 ticks; none if the schedule is paused or has ended.
        last_runs: The last 20, newest first.
        version: Rises when the schedule is put, paused or resumed.
        from_file: It is in the balancer's file, so calls can't change it.
        waiting_runs: How many runs wait for their turn.
        failures: How many tasks in a row have failed.
        problem: Why the balancer can't enqueue the next run at the moment.
    """

    id: str
    function: str
    payload: bytes
    content_withheld: bool
    key: str
    metadata: dict[str, str]
    cron: tuple[str, ...]
    every: timedelta | None
    offset: timedelta
    time_zone: str
    start: datetime | None
    end: datetime | None
    jitter: timedelta
    overlap: str
    catch_up: str
    catch_up_window: timedelta | None
    paused: bool
    note: str
    pause_after_failures: int
    runs_left: int | None
    next_times: tuple[datetime, ...]
    last_runs: tuple[ScheduleRun, ...]
    version: int
    owner: str
    from_file: bool
    waiting_runs: int
    failures: int
    paused_by_failures: bool
    problem: str
    unique: str = ""
    unique_until_start: bool = False


def timing_message(timing: Timing) -> pb.Schedule:
    cron, zone = timing.get("cron") or (), timing.get("time_zone")
    if zone is not None and not isinstance(zone := getattr(zone, "key", zone), str):
        raise TypeError(f'invalid time_zone {quote(zone)}: give a name such as "UTC"')
    schedule = pb.Schedule(
        cron=[cron] if isinstance(cron, str) else cron,
        every=duration("every", timing.get("every")),
        offset=duration("offset", timing.get("offset")),
        time_zone=zone,
        start_time=timestamp("start", timing.get("start")),
        end_time=timestamp("end", timing.get("end")),
        jitter=duration("jitter", timing.get("jitter")),
    )
    if is_on("from_start", timing.get("from_start")):
        if not schedule.every.seconds or not timing.get("start") or timing.get("offset"):
            raise ValueError("from_start needs start and every, and no offset")
        first = schedule.start_time.seconds + bool(schedule.start_time.nanos)  # not before start
        schedule.offset.seconds = first % schedule.every.seconds
    return schedule


def put_request(id: str, task: AnyStep, options: ScheduleOptions) -> pb.PutScheduleRequest:
    schedule = pb.Schedule(
        schedule_id=id,
        task=_task(task),
        overlap=overlap_value(options.get("overlap")),
        catch_up=_choice("catch_up", options.get("catch_up"), CatchUp),
        catch_up_window=duration("catch_up_window", options.get("catch_up_window")),
        paused=is_on("paused", options.get("paused")),
        note=options.get("note"),
        pause_after_failures=options.get("pause_after_failures"),
        runs_left=options.get("runs_left"),
    )
    schedule.MergeFrom(timing_message(options))
    resume = is_on("resume", options.get("resume"))
    version = options.get("if_version")
    return pb.PutScheduleRequest(schedule=schedule, if_version=version, resume=resume)


def overlap_value(overlap: Overlap | None) -> str | None:
    return _choice("overlap", overlap, Overlap)


def _choice(name: str, value: str | None, choices: Any) -> str | None:
    if value is not None and value not in get_args(choices):
        raise ValueError(f"invalid {name} {quote(value)}: give one of {get_args(choices)}")
    return value and f"{name}_{value}".upper().replace("-", "_")


def _task(given: AnyStep) -> task_pb2.EnqueueTask:
    step = _graphs.single(given)
    for name in "id", "delay", "run_at", "expire_at", "after":
        if step.options.get(name):
            raise ValueError(f"the task of a schedule can't have the option {name}: leave it out")
    task, content = _graphs.task_of(step)
    task.task_id, task.fresh_id = "", False
    task.payload = content if isinstance(content, bytes) else content.read(_MAX_PAYLOAD + 1)
    if len(task.payload) > _MAX_PAYLOAD:
        raise ValueError("the payload of the schedule exceeds 3 MiB: pass a reference to the data")
    return task


def info_of(s: pb.Schedule) -> ScheduleInfo:
    return ScheduleInfo(
        id=s.schedule_id,
        function=s.task.function,
        payload=s.task.payload or s.task.text.encode(),
        content_withheld=s.content_withheld,
        key=s.task.key,
        unique=s.task.unique,
        unique_until_start=s.task.unique_until_start,
        metadata={k: v for k, v in s.task.metadata.items() if k != _retention_mark.KEY},
        cron=tuple(s.cron),
        every=s.every.ToTimedelta() or None,
        offset=s.offset.ToTimedelta(),
        time_zone=s.time_zone,
        start=time_of(s.start_time),
        end=time_of(s.end_time),
        jitter=s.jitter.ToTimedelta(),
        overlap=_name(pb.Overlap, "OVERLAP_", s.overlap or pb.OVERLAP_SKIP),
        catch_up=_name(pb.CatchUp, "CATCH_UP_", s.catch_up or pb.CATCH_UP_LAST),
        catch_up_window=s.catch_up_window.ToTimedelta() or None,
        paused=s.paused,
        note=s.note,
        pause_after_failures=s.pause_after_failures,
        runs_left=s.runs_left if s.HasField("runs_left") else None,
        next_times=times_of(s.next_times),
        last_runs=tuple(map(run_of, s.last_runs)),
        version=s.version,
        owner=s.owner,
        from_file=s.from_file,
        waiting_runs=s.waiting_runs,
        failures=s.failures,
        paused_by_failures=s.paused_by_failures,
        problem=s.problem,
    )


def times_of(times: Any) -> tuple[datetime, ...]:
    return tuple(filter(None, map(time_of, times)))


def run_of(run: pb.ScheduleRun) -> ScheduleRun:
    return ScheduleRun(
        scheduled_time=time_of(run.scheduled_time),
        cause=_name(pb.RunCause, "RUN_CAUSE_", run.cause),
        status=_name(pb.RunStatus, "RUN_STATUS_", run.status),
        task_id=run.task_id or None,
        task_state=State(run.task_state) if run.task_state else None,
        enqueued_at=time_of(run.enqueue_time),
        skipped=run.skipped,
        message=run.message,
    )


def _name(enum: Any, prefix: str, value: Any) -> str:
    name: str = enum.Name(value) if value in enum.values() else "UNKNOWN"
    return name.removeprefix(prefix).lower()
