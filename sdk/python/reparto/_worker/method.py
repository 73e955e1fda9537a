"""A unary gRPC method as a handler."""

import contextvars
import functools
import logging
from typing import Any, Callable, Iterable, NamedTuple, Sequence

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool

from .._transport.method_metadata import Metadatum
from ..v1.worker_pb2 import Register
from .context import Context
from .failure import log_error
from .handler import Handler, InThread, is_async
from .servicer_context import AsyncContext, BaseContext, SyncContext, request_metadata

log = logging.getLogger("reparto")

_MAX_DESCRIPTOR_BYTES = 1 << 20
_MAX_DESCRIPTOR_FILES = 1024


class CallDetails(NamedTuple):
    """A grpc.HandlerCallDetails."""

    method: str
    invocation_metadata: tuple[Metadatum, ...]


class Method(Handler):
    """Serves a grpc.RpcMethodHandler. Call `serve` instead of `call`.

    It always has a thread pool, since an interceptor may replace an async def by a plain one.
    """

    def __init__(self, target: Any, interceptors: Sequence[Any], threads: int | None) -> None:
        super().__init__(lambda payload: payload, threads=threads)
        self.name = getattr(target.unary_unary, "__qualname__", repr(target.unary_unary))
        self.function = target.unary_unary
        # Returns the grpc.RpcMethodHandler of Health/Check beside this method, or None.
        self.find_health_check: Callable[[], Any] = lambda: None
        self._blocking = any(not is_async(each.intercept_service) for each in interceptors)
        if self._blocking and is_async(target.unary_unary):
            raise TypeError(f"the method {self.name} is async: use grpc.aio.ServerInterceptor")

        async def find(details: CallDetails) -> Any:
            return target

        self._find: Callable[[CallDetails], Any] = (lambda _: target) if self._blocking else find
        for interceptor in reversed(interceptors):
            self._find = functools.partial(interceptor.intercept_service, self._find)

    async def serve(self, ctx: Context, payload: bytes, in_thread: InThread) -> bytes:
        """Return the response. Raise StatusFailure with the codes of a grpc.Server."""
        metadata = tuple(request_metadata(ctx.metadata))
        details, response = CallDetails(ctx.function, metadata), b""
        context: BaseContext = SyncContext(ctx, metadata)
        if self._blocking:  # the method sees the variables that interceptors set
            in_thread = functools.partial(in_thread, contextvars.copy_context().run)
        try:
            target = await (
                in_thread(self._find, details) if self._blocking else self._find(details)
            )
            if target is None or not target.unary_unary:
                context._abort(grpc.StatusCode.UNIMPLEMENTED, "Method not found!")
            call = functools.partial(in_thread, target.unary_unary)
            if is_async(target.unary_unary):
                call, context = target.unary_unary, AsyncContext(ctx, metadata)
            ctx.raise_if_cancelled()
            ctx._on_cancel = context._stop
            request = _convert(target.request_deserializer, payload, context, "decode the request")
            value = await call(request, context)
            if not (context._failed or ctx._is_void()):
                response = _convert(
                    target.response_serializer, value, context, "encode the response"
                )
        except Exception as error:
            if not (isinstance(error, grpc.aio.AbortError) or ctx._reason):
                log_error(error, "call %s of %s failed", ctx.task_id, ctx.function)
            context._fail(grpc.StatusCode.UNKNOWN, f"Exception calling application: {error}")
        finally:
            ctx._on_cancel = None
            context._end()
        ctx._raise_if_void()  # a method that stops early expects its response to be dropped
        context._conclude()
        return response


def _convert(
    codec: Callable[[Any], Any] | None, value: Any, context: BaseContext, what: str
) -> Any:
    try:
        return codec(value) if codec else value
    except Exception as error:
        log_error(error, "can't %s of %s", what, context._ctx.function)
        context._abort(grpc.StatusCode.INTERNAL, f"the service can't {what}")


def describe(functions: Iterable[str], register: Register, max_message: int) -> None:
    """Add descriptors and repeatable functions, for the methods that protobuf knows."""
    files: dict[str, Any] = {}
    for function in functions:
        service, _, name = function.rpartition("/")
        if not service.startswith("/"):
            continue
        try:
            found = descriptor_pool.Default().FindServiceByName(service[1:])
            if found.methods_by_name[name].GetOptions().idempotency_level:
                register.repeatable_functions.append(function)
        except KeyError:
            continue
        _add_file(found.file, files)
    encoded = descriptor_pb2.FileDescriptorSet(file=files.values()).SerializeToString()
    max_bytes = min(_MAX_DESCRIPTOR_BYTES, max_message // 4)
    if len(encoded) > max_bytes or len(files) > _MAX_DESCRIPTOR_FILES:
        log.warning("the descriptors are too large; the balancer's reflection omits the services")
    else:
        register.descriptors = encoded


def _add_file(file: Any, files: dict[str, Any]) -> None:
    """Add a file after all that it imports."""
    if file.name not in files:
        for dependency in file.dependencies:
            _add_file(dependency, files)
        files[file.name] = descriptor_pb2.FileDescriptorProto.FromString(file.serialized_pb)
