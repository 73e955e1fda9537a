"""Logs the failures of durable tasks that come from the SDK rather than from a handler's own code.

Often no client waits for a durable task, so the failure would go unnoticed. A failure's message may
quote user data, so the log has the reason code and a remedy instead.
"""

import logging

from .._log_limit import LogLimit
from .context import Context
from .handler import Handler

log = logging.getLogger("reparto")

#: How each line of the log about a failed attempt begins.
FAILED = "task %s of %s failed"

REMEDIES = {
    "ATTEMPT_TIMEOUT": "raise attempt_timeout, or divide the work",
    "BLOB_MISSING": "check the blob store, and enqueue the task again",
    "CHILDREN_REORDERED": "compute the list of children inside a step, or sort it",
    "DEPENDENCY_FAILED": "repair the child or the input that has failed, or catch its error",
    "INVALID_PAYLOAD": "make the handler's type read the value, then retry the task if needed",
    "INVALID_STEP": "correct the name or the options of the call",
    "MEMORY_EXCEEDED": "use less memory, or raise the limit of the processes",
    "METADATA_TOO_LARGE": "send less metadata",
    "NOTES_TOO_LARGE": "store large values elsewhere, and save their keys",
    "PANIC": "correct the handler",
    "PAYLOAD_TOO_LARGE": "store the data elsewhere, and pass its key",
    "PAYLOAD_TOO_LARGE_FOR_WORKER": "take the payload as a file, or raise max_payload",
    "PROCESS_DIED": "remove the cause of the crash, or name ProcessDied in retry_on",
    "RESULT_TOO_LARGE": "return less, or give the balancer --blobs or a higher --max-payload",
    "STEP_NAME_REUSED": "in a loop, add the index to the name; after a deploy, roll back",
    "STEP_OUTCOME_CHANGED": "check what both branches have done, then retry the task",
    "STEP_TIMEOUT": "raise the step's timeout, or catch StepTimeout",
    "STEP_VALUE_INVALID": "correct the value or its type",
    "TOO_MANY_STEPS": "call begin_again earlier, or divide the work among children",
    "UNKNOWN_FUNCTION": "deploy a worker with this function, then retry the task if needed",
    "WAIT_TIMEOUT": "raise the wait's timeout, or catch WaitTimeout",
}

_without_handler = LogLimit()


def admit(
    ctx: Context, handler: Handler | None, reason: str, *, final: bool = True, remedy: str = ""
) -> str | None:
    """Count a failure against the log's rate limit, and return the suffix for its log line.

    The suffix has the reason code and a remedy, by default the usual one for that reason. None
    means that the caller must skip the line. Only durable tasks are rate-limited and get a suffix:
    for any other task, return "".
    """
    if not ctx._assignment.takes_saves:
        return ""
    limit = handler.log_limit if handler else _without_handler
    count = limit.admit((ctx.function, reason, final))
    if count is None:
        return None
    remedy = remedy or REMEDIES.get(reason, "correct the call")
    return f'; {reason}: {remedy}; see "reparto get {ctx.task_id}"{count}'


def write(
    ctx: Context, handler: Handler | None, reason: str, text: str, *, final: bool, remedy: str = ""
) -> None:
    """Log the failure of a durable task; ignore other tasks. `text` must not quote user data."""
    if ending := admit(ctx, handler, reason, final=final, remedy=remedy):
        details = outlook(ctx, final) + (text and f": {text}") + ending
        log.warning(f"{FAILED}%s", ctx.task_id, ctx.function, details)


def outlook(ctx: Context, final: bool) -> str:
    return "" if final else f" in attempt {ctx.attempt}; retry requested"
