"""A fake's answer to SendSignal. Callers hold `Tasks.lock`."""

import re

from .._client import options as _options
from .._errors import Code, NoVerdict
from .._text import quote
from ..v1 import task_pb2 as pb
from . import limits
from .tasks import Tasks, invalid, refusal

_MOST_SIGNALS = 5000


def send(tasks: Tasks, request: pb.SendSignalRequest) -> pb.SendSignalResponse:
    request.signal_id = request.signal_id or _options.new_id()
    _check(request)
    record = tasks.find(request.task_id)
    inbox = record.inbox
    if earlier := inbox.find(request.name, request.signal_id):
        if earlier.value != request.value:
            message = f"the signal {quote(request.signal_id)} exists with another value"
            raise NoVerdict(Code.ALREADY_EXISTS, "SIGNAL_ID_CONFLICT", message)
        return pb.SendSignalResponse(signal_id=request.signal_id, existed=True)
    size = limits.signal_bytes(request)
    if record.task.manual:
        raise refusal(record, "TASK_TAKES_NO_SIGNALS", "is manual: answer it instead")
    if record.done:
        raise refusal(record, "TASK_FINISHED", "has finished")
    if inbox.closed_by:
        raise refusal(record, "INBOX_CLOSED", "has closed its inbox")
    if len(inbox.signals) == _MOST_SIGNALS or record.saved_bytes + size > tasks.max_saved // 2:
        raise refusal(record, "INBOX_FULL", "has no room for another signal")
    inbox.add(request, tasks.moment())
    record.saved_bytes += size
    if record.waits:
        tasks.resume_if_over(record)
    return pb.SendSignalResponse(signal_id=request.signal_id)


def _check(request: pb.SendSignalRequest) -> None:
    for reason, text in {"SIGNAL_NAME": request.name, "SIGNAL_ID": request.signal_id}.items():
        if not 0 < len(text.encode()) <= 128 or re.search(r"[\0-\x1f\x7f-\x9f]", text):
            advice = "give 1 to 128 bytes without control characters"
            raise invalid(reason, f"invalid {reason.lower()} {quote(text)}: {advice}")
    if len(request.value) > limits.MAX_PAYLOAD:
        raise invalid("SIGNAL_VALUE", "the value exceeds 3 MiB, the default --max-payload")
