"""How a fake gives a new time to a task that waits only for that."""

import time

from .._client.info import State
from ..v1 import task_pb2 as pb
from . import limits
from .tasks import Record, Tasks, backoffs

_SECOND = 10**9  # nanoseconds


class NewTime:
    """The time of one request."""

    def __init__(
        self, tasks: Tasks, request: pb.RescheduleTaskRequest | pb.RescheduleTasksRequest
    ) -> None:
        now = time.time_ns()
        self._tasks = tasks
        self._at = max(now + request.delay.ToNanoseconds(), request.run_at.ToNanoseconds())
        self._delay_ms = (self._at - now) // 10**6
        self._later = self._at > now
        self._time_to_live = request.time_to_live.ToNanoseconds() / _SECOND

    def obstacle(self, record: Record) -> tuple[str, str] | None:
        """Return the reason and the words with which a balancer refuses the task, if it does."""
        state = record.task.state
        if state == pb.TASK_STATE_QUEUED and not self._later:
            return None
        if state != pb.TASK_STATE_SCHEDULED:
            return "TASK_NOT_SCHEDULED", f"is {State(state).name}"
        if record.task.step_backoff:
            return None
        if record.open or record.waits or not record.delayed:
            return "TASK_WAITING", "waits for more than its time"
        if self._left(record) <= 0:
            return "TASK_EXPIRES_FIRST", "would expire first: give it a new time_to_live too"
        return None

    def give(self, record: Record) -> None:
        """Move a task that has no obstacle."""
        if record.task.step_backoff:
            for wait in backoffs(record.waits).values():
                record.sleeps[wait.sleep_name] = self._tasks.clock + self._delay_ms
                record.ends[wait.sleep_name] = self._tasks.moment(self._delay_ms)
                record.steps[wait.sleep_name].end_time.FromNanoseconds(self._at)
            self._tasks.suspend(record, record.waits)
        elif record.delayed:
            record.time_to_live = self._left(record)
            record.task.run_at.FromNanoseconds(self._at)
            record.delayed = self._later
            self._tasks.queue(record)

    def _left(self, record: Record) -> float:
        """Return the seconds from the new time to the task's deadline."""
        moved = (self._at - record.task.run_at.ToNanoseconds()) / _SECOND
        left = float(self._time_to_live or record.time_to_live - moved)
        if self._time_to_live or limits.has_own_limit(record.request):
            return left
        return max(left, limits.time_to_live(record.request))
