"""Converts the errors of gRPC and of the contract to exceptions, and classifies them."""

import contextlib
import copy

import grpc
from google.protobuf.message import DecodeError

from .._errors import Code, NoVerdict, TaskFateUnknown
from .._proto.status_pb2 import ErrorInfo, RetryInfo, Status
from .._text import shorten
from ..v1 import task_pb2

_FINAL = {Code.INVALID_ARGUMENT, Code.UNAUTHENTICATED, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED}
_HTTP_404 = "status: 404"  # gRPC keeps only the text of an HTTP status
_ABOVE_MAX_MESSAGE = "received message larger than max"  # from the balancer's gRPC library
_WRONG_PORT = ": give the balancer's gRPC port, not its HTTP port"


class Unsent(NoVerdict):
    """A break after which it is certain that no balancer has received the call."""

    @classmethod
    def of(cls, message: str) -> NoVerdict:
        return cls(Code.UNAVAILABLE, "", message)


def from_rpc(rpc: grpc.RpcError, address: str, path: str) -> NoVerdict:
    """Convert the error of a call. `path` is like "/reparto.v1.TaskService/GetTask"."""
    info, retry = ErrorInfo(), RetryInfo()
    trailers = dict(iter(rpc.trailing_metadata() or ()))  # grpc.aio's only look like a mapping
    encoded = trailers.get("grpc-status-details-bin", b"")
    with contextlib.suppress(DecodeError):  # code and message are still of use
        for detail in Status.FromString(encoded).details:
            if detail.type_url.endswith("/google.rpc.ErrorInfo"):
                info.ParseFromString(detail.value)
            elif detail.type_url.endswith("/google.rpc.RetryInfo"):
                retry.ParseFromString(detail.value)
    code, message = Code(rpc.code().value[0]), shorten(rpc.details() or "", 8192)
    unknown = message.startswith(("unknown method", "unknown service"))
    if code == Code.UNIMPLEMENTED and unknown and info.domain != "reparto":
        return missing_call(address, path)
    if not info.reason and _HTTP_404 in message:
        message += _WRONG_PORT
    if not info.reason and _ABOVE_MAX_MESSAGE in message:
        message += ": to send a larger payload, raise the balancer's --max-payload"
    return NoVerdict(
        code,
        info.reason if info.domain == "reparto" else "",
        message,
        retry_after=retry.retry_delay.ToNanoseconds() / 1e9 or None,
        metadata=info.metadata,
    )


def missing_call(address: str, path: str) -> NoVerdict:
    call = path.rpartition("/")[2]
    message = f"the balancer at {address} does not have the call {call}: update the balancer"
    return NoVerdict(Code.UNIMPLEMENTED, "FEATURE_MISSING", message, metadata={"method": path})


def after_success(error: NoVerdict) -> NoVerdict:
    """Convert the error of a call that has worked: a proxy without a balancer may answer 404."""
    if error.code == Code.UNIMPLEMENTED and not error.reason and _HTTP_404 in error.message:
        return Unsent.of(error.message.removesuffix(_WRONG_PORT))
    return error


def from_message(error: task_pb2.Error, task_id: str) -> NoVerdict:
    return NoVerdict(
        Code(error.code),
        error.reason,
        error.message,
        retry_after=error.retry_after_ms / 1000 or None,
        task_id=task_id,
        metadata=error.metadata,
    )


def for_task(error: NoVerdict, task_id: str) -> NoVerdict:
    """Copy an error that affects several tasks: each caller needs a traceback of its own."""
    own = copy.copy(error)
    own.task_id = task_id
    return own


def broken(message: str) -> NoVerdict:
    return NoVerdict(Code.UNAVAILABLE, "", message)


def closed() -> NoVerdict:
    return NoVerdict(Code.CANCELLED, "CLIENT_CLOSED", "the client is closed")


def no_connection(address: str, last: NoVerdict | None) -> NoVerdict:
    message = f"no balancer at {address} accepted the call in time ({last or 'no answer'})"
    return NoVerdict(Code.UNAVAILABLE, "NO_CONNECTION", message)


def fate_unknown(cause: NoVerdict) -> TaskFateUnknown:
    message = f"the task may or may not have reached a worker ({cause})"
    return TaskFateUnknown(Code.UNAVAILABLE, "FATE_UNKNOWN", message)


def unanswered() -> TaskFateUnknown:
    message = "the task's timeout has passed without an answer: it may have run"
    return TaskFateUnknown(Code.DEADLINE_EXCEEDED, "TASK_EXPIRED", message)


def is_final(error: NoVerdict, accepted: bool) -> bool:
    """Report whether a client's next stream would end with the same error."""
    if accepted and error.code == Code.UNAUTHENTICATED:
        return False  # the token has expired meanwhile, and there may be a new one
    return error.code in _FINAL


def is_break(error: NoVerdict) -> bool:
    """Report whether the error comes from the network or a proxy, not from the balancer."""
    codes = (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED, Code.INTERNAL, Code.UNKNOWN)
    return not error.reason and error.code in codes


def is_too_large(error: NoVerdict) -> bool:
    """Report whether gRPC has refused a request for its size, before the balancer saw it."""
    return not error.reason and _ABOVE_MAX_MESSAGE in error.message


def may_move(error: NoVerdict, idempotent: bool) -> bool:
    """Report whether a stopping balancer has refused a task that the next one may run."""
    return error.reason == "DRAINING" and (idempotent or error.metadata.get("attempts", "0") == "0")


def may_have_arrived(error: NoVerdict) -> bool:
    """Report whether the balancer may have received a unary call that got no answer."""
    # gRPC has only its message to say that there was no connection. If that changes, callers get
    # the more careful error.
    unconnected = error.message.startswith(("failed to connect", "DNS resolution"))
    return is_break(error) and not unconnected and not isinstance(error, Unsent)
