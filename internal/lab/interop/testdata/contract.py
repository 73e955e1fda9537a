"""The contract as a stranger sees it: messages that protoc wrote, methods by
their names, and gRPC's options left as they are."""

import grpc

import error_details_pb2 as rpc
from reparto.v1 import admin_pb2, task_pb2, worker_pb2

TASKS = "reparto.v1.TaskService"
ADMIN = "reparto.v1.AdminService"
WORKERS = "reparto.v1.WorkerService"


def dial(address):
    """A channel with a connection of its own and a short backoff."""
    return grpc.insecure_channel(address, options=[
        ("grpc.use_local_subchannel_pool", 1),
        ("grpc.initial_reconnect_backoff_ms", 100),
        ("grpc.max_reconnect_backoff_ms", 1000),
    ])


def unary(channel, service, name):
    module = {TASKS: task_pb2, ADMIN: admin_pb2}[service]
    return channel.unary_unary(
        f"/{service}/{name}",
        request_serializer=getattr(module, name + "Request").SerializeToString,
        response_deserializer=getattr(module, name + "Response").FromString,
    )


def submit_stream(channel):
    return channel.stream_stream(
        f"/{TASKS}/SubmitStream",
        request_serializer=task_pb2.SubmitStreamRequest.SerializeToString,
        response_deserializer=task_pb2.SubmitStreamResponse.FromString,
    )


def work(channel):
    return channel.stream_stream(
        f"/{WORKERS}/Work",
        request_serializer=worker_pb2.WorkRequest.SerializeToString,
        response_deserializer=worker_pb2.WorkResponse.FromString,
    )


def details(error):
    """What an RpcError carries, as a dictionary."""
    found = {"code": error.code().name, "message": error.details()}
    for key, value in error.trailing_metadata() or ():
        if key != "grpc-status-details-bin":
            continue
        for any_ in rpc.Status.FromString(value).details:
            info, retry, bad = rpc.ErrorInfo(), rpc.RetryInfo(), rpc.BadRequest()
            if any_.Unpack(info):
                found.update(domain=info.domain, reason=info.reason, metadata=dict(info.metadata))
            elif any_.Unpack(retry):
                found["retry_after"] = retry.retry_delay.ToTimedelta().total_seconds()
            elif any_.Unpack(bad):
                found["fields"] = [v.field for v in bad.field_violations]
    return found
