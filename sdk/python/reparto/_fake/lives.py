"""Lets a fake's task begin again. Callers hold `Tasks.lock`."""

import os

from .. import _json_string
from ..v1 import task_pb2 as pb
from ..v1 import worker_pb2
from . import limits
from .tasks import Record, Tasks


def begin_again(tasks: Tasks, record: Record, request: worker_pb2.BeginAgain) -> worker_pb2.Saved:
    if len(request.payload) > limits.MAX_PAYLOAD:
        message = f"the payload may have at most {limits.MAX_PAYLOAD} bytes (--max-payload)"
        return worker_pb2.Saved(error=pb.Error(reason="PAYLOAD_TOO_LARGE", message=message))
    _end_children(tasks, record)
    record.inbox.put_back(set(request.undelivered))
    record.inbox.delete_taken(record.steps)
    record.saved_bytes = sum(map(limits.signal_bytes, record.inbox.signals.values()))
    record.sizes, record.steps, record.children, record.failed_steps = {}, {}, {}, {}
    record.sleeps, record.ends, record.failure_places = {}, {}, {}
    record.journal, record.journal_bytes = [], 0
    record.steps_overlapped = False
    record.key_seed, record.later_payload = os.urandom(16), request.payload
    record.task.metadata.pop(_json_string.KEY, None)
    if request.payload_mark:
        record.task.metadata[_json_string.KEY] = request.payload_mark
    if not limits.has_own_limit(record.request):
        record.time_to_live, record.skipped = limits.time_to_live(record.request), 0
    record.task.has_saves, record.task.failed_attempts = True, 0
    record.task.begun_again += 1
    record.task.begin_again_time.GetCurrentTime()
    return worker_pb2.Saved()


def _end_children(tasks: Tasks, record: Record) -> None:
    for child in record.children.values():
        child.parent = None
        if not child.done and (child.task.clean_up or not child.task.detached):
            reason = "PARENT_SUCCEEDED" if child.task.clean_up else "PARENT_FINISHED"
            child.stop(reason)
            failure = pb.Failure(reason=reason, message="its parent has begun again")
            tasks.finish(child, pb.TASK_STATE_CANCELLED, failure)
