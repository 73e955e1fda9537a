"""The public Services."""

from typing import Any, Iterable, Mapping

from .. import _keywords
from .handler import is_async
from .health import CHECK
from .method import Method
from .settings import MAX_SLOTS, check_range
from .worker import Worker, check_function

_RESERVED = "/reparto.", "/grpc.health.", "/grpc.reflection.", "/grpc.channelz."


class Services:
    """Takes the place of a gRPC server, and adds its unary methods to a worker.

    Clients keep their stubs and connect to the balancer::

        add_GreeterServicer_to_server(Greeter(), Services(worker))
        worker.run()

    Servicers may be written for `grpc.server` or `grpc.aio.server`. Deadlines, cancellation,
    metadata and statuses work as there, but the context has no peer. Its callbacks run on the
    worker's event loop, so they must not block. An exception becomes UNKNOWN. When its deadline
    passes, a grpcio client occasionally reports CANCELLED, since the stream is reset just then.

    Reparto repeats no call: if its worker is lost, the client gets UNAVAILABLE. It runs again
    instead if the method's idempotency_level is IDEMPOTENT or NO_SIDE_EFFECTS. That option and
    reflection need the service's _pb2 module: import it if all its messages are in other files.

    If you add a health servicer, the worker calls its `Check` each second, without interceptors.
    The whole worker pauses while the status of "", or that of every service, is NOT_SERVING.

    For a server with streaming methods, use `reparto-worker --forward grpc://HOST:PORT`.

    Args:
        worker: A worker that has not started. It may have other handlers too.
        threads: How many plain `def` methods run at once, in one pool for all of them: 1 to
            65,536, by default the worker's slots. A call that waits for a thread occupies a slot.
        interceptors: All `grpc.ServerInterceptor` or all `grpc.aio.ServerInterceptor`. The first
            is the outermost. They can't redirect a call to another method.

    Attributes:
        unsupported: The full names of the added methods that are not served: streaming ones, and
            those of health, reflection and channelz, which belong to the balancer.

    Raises:
        ValueError: `threads` is out of range.
        TypeError: The interceptors are of both kinds.
    """

    @_keywords.checked
    def __init__(
        self, worker: Worker, *, threads: int | None = None, interceptors: Iterable[Any] = ()
    ) -> None:
        if threads is not None:
            check_range("threads", threads, 1, MAX_SLOTS)
        self.unsupported: list[str] = []
        self._worker = worker
        self._threads = threads
        self._interceptors = tuple(interceptors)
        self._added: dict[str, object] = {}
        if len({is_async(each.intercept_service) for each in self._interceptors}) > 1:
            raise TypeError("some interceptors are async and some are not: use one kind")

    def add_generic_rpc_handlers(self, generic_rpc_handlers: Iterable[Any]) -> None:
        """Add services, from one thread at a time. Generated code calls it.

        Raises:
            TypeError: A handler is not from `grpc.method_handlers_generic_handler`, or a method
                is async and the interceptors are not.
            ValueError: The worker has such a method already, or its name exceeds 128 characters.
            RuntimeError: The worker is running.
        """
        for service in generic_rpc_handlers:
            methods = getattr(service, "_method_handlers", None)  # grpcio has no public list
            if methods is None:
                raise TypeError(
                    f"can't list the methods of {service!r}: "
                    "make it with grpc.method_handlers_generic_handler"
                )
            for function, target in methods.items():
                self._add(function, target)

    def add_registered_method_handlers(
        self, service_name: str, method_handlers: Mapping[str, Any]
    ) -> None:
        """Like `add_generic_rpc_handlers`. Code from newer versions of grpcio calls both."""
        for name, target in method_handlers.items():
            self._add(f"/{service_name}/{name}", target)

    def _add(self, function: str, target: Any) -> None:
        if self._added.get(function) is target:
            return
        if not target.unary_unary or function.startswith(_RESERVED):
            self.unsupported.append(function)
        else:
            check_function(function)
            method = Method(target, self._interceptors, self._threads)
            method.pool_owner = self
            method.find_health_check = lambda: self._added.get(CHECK)
            self._worker._add(function, method)
        self._added[function] = target
