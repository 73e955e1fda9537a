"""The named features of a balancer, which ignores the fields that it does not know."""

from collections.abc import Collection

from ._errors import Code, NoVerdict
from ._server_info_pb2 import ServerInfo
from .v1 import task_pb2 as pb

_OPTIONS = {
    "after": "the option after",
    "blobs": "a payload in the blob store",
    "callbacks": "the option on_finish",
    "failed-retention": "the option failed_retention",
    "keys": "the option key",
}

#: What the last release without announcements has. Also assumed if a balancer can't be asked.
UNANNOUNCED = frozenset({"blobs", "callbacks", "keys"})


def needed_by(task: pb.EnqueueTask | pb.SubmitRequest) -> tuple[str, ...]:
    callback = isinstance(task, pb.EnqueueTask) and task.HasField("on_finish")
    used = {"blobs": task.payload_ref, "callbacks": callback, "keys": task.key}
    used["after"] = isinstance(task, pb.EnqueueTask) and task.HasField("after")
    used["failed-retention"] = isinstance(task, pb.EnqueueTask) and task.failed_retention.ByteSize()
    return tuple(feature for feature, value in used.items() if value)


def of_server(info: ServerInfo) -> Collection[str]:
    return set(info.features) or (UNANNOUNCED if info.contract_versions else ())


def of_stream(limits: pb.ClientLimits) -> Collection[str]:
    return set(limits.features) or (UNANNOUNCED if limits.heartbeat_interval_ms > 0 else ())


def missing(address: str, feature: str) -> NoVerdict:
    message = (
        f'the balancer at {address} is too old for {_OPTIONS[feature]} (feature "{feature}"): '
        "update the balancer, or leave the option out"
    )
    return NoVerdict(Code.UNIMPLEMENTED, "FEATURE_MISSING", message, metadata={"feature": feature})
