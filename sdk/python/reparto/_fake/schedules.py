"""A fake's answers to the calls of ScheduleService. It has no clock, so only triggers run."""

import re
from datetime import datetime, timedelta

from .._client.rules import check
from .._errors import Code, NoVerdict
from .._text import quote
from ..v1 import schedule_pb2 as pb
from ..v1 import task_pb2
from .tasks import Tasks, invalid


class ScheduleService:
    def __init__(self, tasks: Tasks) -> None:
        self._tasks = tasks
        self._schedules: dict[str, pb.Schedule] = {}
        #: By ID, the `runs_left` of the last put without a version, and of a later one with it.
        self._limits: dict[str, tuple[int, ...]] = {}
        self._triggers: dict[tuple[str, str], pb.ScheduleRun] = {}
        self._last_trigger = datetime.min

    def PutSchedule(self, request: pb.PutScheduleRequest) -> pb.PutScheduleResponse:
        new = request.schedule
        if not re.fullmatch(r"[A-Za-z0-9._:-]{1,96}", new.schedule_id):
            raise invalid("SCHEDULE_ID", f"invalid id {quote(new.schedule_id)}")
        if not new.cron and not new.every.seconds:
            raise invalid("CRON", "the schedule has no times: give cron or every")
        check(_task_of(new, ""))
        old = self._schedules.get(new.schedule_id, pb.Schedule())
        if request.if_version not in (0, old.version or -1):
            message = f"the schedule has the version {old.version}"
            raise NoVerdict(Code.ABORTED, "SCHEDULE_CHANGED", message)
        if old.paused and not request.resume:
            new.note = (new.paused and new.note) or old.note or new.note
            new.paused = True
        if new.HasField("runs_left"):
            self._recount(old, new, renews=request.if_version != 0)
        new.version = old.version + 1
        new.last_runs.extend(old.last_runs)
        self._schedules[new.schedule_id] = new
        return pb.PutScheduleResponse(schedule=new)

    def GetSchedule(self, request: pb.GetScheduleRequest) -> pb.GetScheduleResponse:
        return pb.GetScheduleResponse(schedule=self._find(request.schedule_id))

    def ListSchedules(self, request: pb.ListSchedulesRequest) -> pb.ListSchedulesResponse:
        response = pb.ListSchedulesResponse(schedules=map(self._find, sorted(self._schedules)))
        for schedule in response.schedules:
            schedule.task.payload = b""
        return response

    def DeleteSchedule(self, request: pb.DeleteScheduleRequest) -> pb.DeleteScheduleResponse:
        del self._schedules[self._find(request.schedule_id).schedule_id]
        return pb.DeleteScheduleResponse()

    def PauseSchedule(self, request: pb.PauseScheduleRequest) -> pb.PauseScheduleResponse:
        return pb.PauseScheduleResponse(schedule=self._set(request.schedule_id, request.note, True))

    def ResumeSchedule(self, request: pb.ResumeScheduleRequest) -> pb.ResumeScheduleResponse:
        schedule = self._set(request.schedule_id, request.note, False)
        return pb.ResumeScheduleResponse(schedule=schedule)

    def TriggerSchedule(self, request: pb.TriggerScheduleRequest) -> pb.TriggerScheduleResponse:
        schedule, key = self._find(request.schedule_id), (request.schedule_id, request.request_id)
        if key not in self._triggers:
            run = pb.ScheduleRun(cause=pb.RUN_CAUSE_MANUAL, status=pb.RUN_STATUS_ENQUEUED)
            run.enqueue_time.GetCurrentTime()
            distinct = self._last_trigger + timedelta(milliseconds=1)
            now = self._last_trigger = max(run.enqueue_time.ToDatetime(), distinct)
            run.scheduled_time.FromDatetime(now)
            task = _task_of(schedule, now.isoformat(timespec="milliseconds") + "Z")
            if self._tasks.original(task):
                run.status = pb.RUN_STATUS_SKIPPED_OVERLAP
            else:
                run.task_id = self._tasks.add(task).task.task_id
            schedule.last_runs.insert(0, run)
            del schedule.last_runs[20:]
            self._triggers[key] = run
        return pb.TriggerScheduleResponse(run=self._triggers[key])

    def _recount(self, old: pb.Schedule, new: pb.Schedule, *, renews: bool) -> None:
        """Don't raise the count for a put that repeats the times and a limit."""
        id, limit = new.schedule_id, new.runs_left
        continues = old.HasField("runs_left") and _times_of(old) == _times_of(new)
        if continues and renews:
            self._limits[id] = self._limits[id][0], limit
        elif continues and limit in self._limits[id]:
            self._limits[id] = limit, *self._limits[id][1:]
            new.runs_left = min(limit, old.runs_left)
        else:
            self._limits[id] = (limit,)

    def _find(self, id: str) -> pb.Schedule:
        if id not in self._schedules:
            message = f"there is no schedule {quote(id)}"
            raise NoVerdict(Code.NOT_FOUND, "SCHEDULE_NOT_FOUND", message)
        return self._schedules[id]

    def _set(self, id: str, note: str, paused: bool) -> pb.Schedule:
        schedule = self._find(id)
        schedule.paused, schedule.note = paused, note or schedule.note
        schedule.version += 1
        return schedule


def _times_of(s: pb.Schedule) -> tuple[object, ...]:
    return list(s.cron), s.every, s.offset, s.time_zone, s.start_time, s.end_time


def _task_of(schedule: pb.Schedule, time: str) -> task_pb2.EnqueueTask:
    task = task_pb2.EnqueueTask(task_id=f"{schedule.schedule_id}@{time}")
    task.MergeFrom(schedule.task)
    task.metadata.update({"reparto-schedule": schedule.schedule_id, "reparto-scheduled-time": time})
    return task
