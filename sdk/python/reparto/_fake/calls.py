"""A fake's answers to the unary calls of TaskService, under their names in the contract."""

import itertools
from collections import Counter
from collections.abc import Callable
from typing import Any

from .._client.info import State
from .._errors import NoVerdict
from ..v1 import task_pb2 as pb
from . import clean_ups, signals
from .conditions import changed_after_count, matches, time_of_count
from .new_time import NewTime
from .retry_plan import Plan
from .rewind import check_rewind, ended_ancestors, rewind
from .tasks import RETRYABLE, Record, Tasks, invalid, refusal


class TaskService:
    def __init__(self, tasks: Tasks) -> None:
        self._tasks = tasks

    def GetTask(self, request: pb.GetTaskRequest) -> pb.GetTaskResponse:
        response = pb.GetTaskResponse(task=(record := self._tasks.find(request.task_id)).task)
        response.task.payload = record.payload
        for state, count in Counter(each.task.state for each in record.children.values()).items():
            response.task.children.add(state=state, tasks=count)
        response.task.steps.extend(record.steps.values() if request.steps else ())
        response.task.failed_steps.extend(record.failed_steps.values() if request.steps else ())
        response.task.signals.extend(record.inbox.signals.values() if request.steps else ())
        if request.view != pb.TASK_VIEW_FULL:
            for each in itertools.chain(response.task.steps, response.task.signals):
                each.ClearField("value")
        response.task.unread_signals = record.inbox.unread
        response.task.awaited_signals.extend({w.signal: None for w in record.waits if w.signal})
        response.task.MergeFrom(pb.Task(running_step=_running_step(record)))
        return response

    def SendSignal(self, request: pb.SendSignalRequest) -> pb.SendSignalResponse:
        return signals.send(self._tasks, request)

    def AnswerTask(self, request: pb.AnswerTaskRequest) -> pb.AnswerTaskResponse:
        task = (record := self._tasks.find(request.task_id)).task
        state = pb.TASK_STATE_FAILED if request.failure.reason else pb.TASK_STATE_SUCCEEDED
        if len(request.result) > self._tasks.max_payload:
            raise invalid("RESULT_TOO_LARGE", "the result exceeds 3 MiB, the default --max-payload")
        if not task.manual:
            raise refusal(record, "TASK_NOT_MANUAL", "is not manual")
        if record.done:
            if (task.state, task.result, task.failure) != (state, request.result, request.failure):
                raise refusal(record, "TASK_FINISHED", "has another outcome")
        elif record.open or record.delayed:
            raise refusal(record, "TASK_WAITING", "waits for other tasks or for its time")
        else:
            task.result, task.attempt = request.result, task.attempt + 1
            task.result_json_string = request.result_json_string
            task.attempts.add(attempt=task.attempt, failure=request.failure)
            self._tasks.finish(record, state, request.failure)
        return pb.AnswerTaskResponse(task=task)

    def CancelTask(self, request: pb.CancelTaskRequest) -> pb.CancelTaskResponse:
        self._tasks.cancel(record := self._tasks.find(request.task_id))
        return pb.CancelTaskResponse(task=record.task)

    def RetryTask(self, request: pb.RetryTaskRequest) -> pb.RetryTaskResponse:
        return self.RepairTask(pb.RepairTaskRequest(retry=request)).retry

    def RepairTask(self, repair: pb.RepairTaskRequest) -> pb.RepairTaskResponse:
        request = repair.retry
        record = self._tasks.find(request.task_id)
        if not _is_retryable(record) and not request.include_dependents:
            raise _wrong_state(record)
        effects, ancestors = pb.RetryPlan(), []
        if _is_retryable(record):
            if request.from_name or request.repeat_failed or request.repeat_steps:
                ancestors = ended_ancestors(record)
            check_rewind(record, request)
            plan = Plan(record, request)
            effects = plan.effects
            if not repair.dry_run:
                rewind(record, request, plan)
        dependents = self._retry_graph(ancestors[-1] if ancestors else record, repair)
        response = pb.RetryTaskResponse(
            task=record.task,
            dependents=dependents,
            plan=effects if repair.dry_run or record.task.has_saves or effects.ByteSize() else None,
            maybe_undone=effects.maybe_undone,
            new_keys=effects.new_keys,
            kept_children=effects.kept_children,
            retried_ancestors=[each.task.task_id for each in ancestors],
        )
        response.task.failed_steps.extend(record.failed_steps.values())
        return pb.RepairTaskResponse(retry=response)

    def _retry_graph(
        self, top: Record, repair: pb.RepairTaskRequest
    ) -> pb.RetriedDependents | None:
        includes = repair.retry.include_dependents
        if repair.dry_run or not _is_retryable(top):
            retried = [top, *self._tasks.dependencies_of([top])]
        else:
            retried = self._tasks.retry(top)
        cancelled = self._tasks.cancelled_by(retried)
        included = self._included(retried) if includes else []
        if not repair.dry_run:
            self._retry_each(included)
        foreseen = set(included) if repair.dry_run else set()
        left = [d.task.task_id for d in cancelled if _is_retryable(d) and d not in foreseen]
        causes = {each for dependent in cancelled for each in dependent.dependencies}
        roots = sorted(each.task.task_id for each in causes.intersection(retried))
        continue_ids = left if includes else roots
        counts = pb.RetriedDependents(
            retried=len(cancelled) - len(left), left=len(left), continue_task_ids=continue_ids
        )
        return counts if cancelled else None

    def RescheduleTask(self, request: pb.RescheduleTaskRequest) -> pb.RescheduleTaskResponse:
        to, record = NewTime(self._tasks, request), self._tasks.find(request.task_id)
        if obstacle := to.obstacle(record):
            raise refusal(record, *obstacle)
        to.give(record)
        return pb.RescheduleTaskResponse(task=record.task)

    def DeleteTask(self, request: pb.DeleteTaskRequest) -> pb.DeleteTaskResponse:
        if not (record := self._tasks.find(request.task_id)).done:
            raise _wrong_state(record)
        self._delete(record)
        return pb.DeleteTaskResponse()

    def ListTasks(self, request: pb.ListTasksRequest) -> pb.ListTasksResponse:
        conditions = pb.TaskFilter(state=request.state, function=request.function)
        conditions.MergeFrom(request.filter)
        tasks = [record.task for record in self._select(conditions)]
        if request.order == pb.TASK_ORDER_ENQUEUED:
            tasks.sort(key=lambda task: -int(task.enqueue_time.ToNanoseconds()))
        if request.order == pb.TASK_ORDER_FINISHED:
            tasks = [task for task in tasks if task.HasField("finish_time")]
            tasks.sort(key=lambda task: -int(task.finish_time.ToNanoseconds()))
        response = pb.ListTasksResponse(tasks=tasks)
        for task in response.tasks:
            for name in "metadata", "attempts":
                task.ClearField(name)
            if request.previews:
                task.payload_preview = self._tasks.stored[task.task_id].payload[:128]
        return response

    def CancelTasks(self, request: pb.CancelTasksRequest) -> pb.CancelTasksResponse:
        counts = self._remove(request, lambda record: not record.done, self._tasks.cancel)
        return pb.CancelTasksResponse(**counts)

    def RetryTasks(self, request: pb.RetryTasksRequest) -> pb.RetryTasksResponse:
        def was_counted(record: Record) -> bool:
            needed = [record, *self._tasks.dependencies_of([record])]
            return not any(changed_after_count(each, request.filter) for each in needed)

        selected = list(filter(_is_retryable, self._select(request.filter)))
        independent = (r for r in selected if not r.task.parent_id or r.task.detached)
        matched = [record for record in independent if record.can_continue and was_counted(record)]
        retried = matched + self._tasks.dependencies_of(matched)
        included = self._included(retried) if request.include_dependents else []
        included = list(filter(was_counted, included))
        chosen = set(matched)
        response = pb.RetryTasksResponse(
            refused=len(selected) - len(matched),
            dependencies=len(self._tasks.dependencies_of(matched + included)),
            dependents=pb.RetriedDependents(
                retried=len(included), left=len(self._tasks.cancelled_by(retried)) - len(included)
            ),
            **self._bulk(request, chosen.__contains__, lambda record: self._retry_each([record])),
        )
        if not request.dry_run:
            self._retry_each(included)
        return response

    def RescheduleTasks(self, request: pb.RescheduleTasksRequest) -> pb.RescheduleTasksResponse:
        def selects(record: Record) -> bool:
            is_retry = record.task.failed_attempts > 0 or record.task.step_backoff
            wanted = is_retry or not request.retries_only
            wanted = wanted and not changed_after_count(record, request.filter)
            return wanted and record.task.state == pb.TASK_STATE_SCHEDULED

        def stays(record: Record) -> bool:
            if request.HasField("time_to_live") and clean_ups.is_spared(record, request.filter):
                return True
            return bool(to.obstacle(record))

        to = NewTime(self._tasks, request)
        refused = [r for r in self._select(request.filter) if selects(r) and stays(r)]
        counts = self._bulk(request, lambda r: selects(r) and not stays(r), to.give)
        return pb.RescheduleTasksResponse(refused=len(refused), **counts)

    def DeleteTasks(self, request: pb.DeleteTasksRequest) -> pb.DeleteTasksResponse:
        needed = set(filter(clean_ups.is_needed, self._select(request.filter)))
        counts = self._remove(request, lambda r: r.done and r not in needed, self._delete)
        return pb.DeleteTasksResponse(needed=len(needed), **counts)

    def ListFailureReasons(
        self, request: pb.ListFailureReasonsRequest
    ) -> pb.ListFailureReasonsResponse:
        """Return a group for each task, since the client adds up equal groups."""
        if request.filter.state not in (0, pb.TASK_STATE_FAILED):
            raise invalid("FILTER", "invalid state: give FAILED, or none")
        response = pb.ListFailureReasonsResponse()
        for task in (record.task for record in self._select(request.filter)):
            if task.state == pb.TASK_STATE_FAILED:
                response.reasons.add(
                    function=task.function,
                    reason=task.failure.reason,
                    error_type=task.failure.error_type or "-",
                    tasks=1,
                    last_time=task.finish_time,
                    last_task_id=task.task_id,
                    last_message=task.failure.message,
                )
        return response

    def ExplainTask(self, request: pb.ExplainTaskRequest) -> pb.ExplainTaskResponse:
        task = (record := self._tasks.find(request.task_id)).task
        waiting = [each.task.task_id for each in record.dependencies if each in record.open]
        waiting += [record.children[name].task.task_id for name in sorted(record.awaited)]
        how = "it needs an answer" if task.manual else "the fake runs it in wait or drain"
        if record in self._tasks.listeners:
            how = "it waits for a signal"
        hint = "." if record.done or record.ctx else f"; {how}."
        return pb.ExplainTaskResponse(
            task_id=task.task_id,
            state=task.state,
            explanation=f"The task is {State(task.state).name}{hint}",
            run_at=task.run_at if record.delayed else None,
            waiting=None if record.done else pb.Waiting(open=len(waiting), task_ids=waiting[:100]),
            cause=task.cause,
            running_step=_running_step(record),
            waits_for=["signal"] * (record in self._tasks.listeners),
        )

    def _included(self, retried: list[Record]) -> list[Record]:
        """Return their cancelled dependents that need no other task that was cancelled by hand."""
        own = set(retried)
        return [
            dependent
            for dependent in self._tasks.cancelled_by(retried)
            if all(
                each in own or each.task.failure.reason != "TASK_CANCELLED"
                for each in self._tasks.dependencies_of([dependent])
            )
        ]

    def _retry_each(self, records: list[Record]) -> None:
        for record in filter(_is_retryable, records):  # the retry of another may have reached it
            self._tasks.retry(record)

    def _delete(self, record: Record) -> None:
        del self._tasks.stored[record.task.task_id]

    def _select(self, conditions: pb.TaskFilter) -> list[Record]:
        found = [r for r in self._tasks.stored.values() if matches(r, conditions)]
        return sorted(found, key=lambda record: record.task.task_id, reverse=True)

    def _remove(
        self, request: Any, applies: Callable[[Record], bool], change: Callable[[Record], None]
    ) -> dict[str, Any]:
        selected = filter(applies, self._select(request.filter))
        spared = {record for record in selected if clean_ups.is_spared(record, request.filter)}
        counts = self._bulk(request, lambda r: applies(r) and r not in spared, change)
        return {**counts, "clean_ups": len(spared)}

    def _bulk(
        self, request: Any, applies: Callable[[Record], bool], change: Callable[[Record], None]
    ) -> dict[str, Any]:
        if all(field.name == "counted_at" for field, _ in request.filter.ListFields()):
            raise invalid("FILTER", "the filter is empty: give at least one condition")
        matched, changed = list(filter(applies, self._select(request.filter))), 0
        for record in () if request.dry_run else matched:
            if applies(record):  # the change of another task may have reached it
                change(record)
                changed += 1
        counted_at = time_of_count(request.filter) if request.dry_run else None
        return {"matched": len(matched), "changed": changed, "counted_at": counted_at}


def _running_step(record: Record) -> pb.StepTry | None:
    if not (step := record.ctx and record.ctx._running_step()):
        return None
    return pb.StepTry(name=step.name, try_number=step.try_number, last_error=step.last_error)


def _is_retryable(record: Record) -> bool:
    return record.task.state in RETRYABLE


def _wrong_state(record: Record) -> NoVerdict:
    return refusal(record, "TASK_NOT_FINISHED", f"is {State(record.task.state).name}")
