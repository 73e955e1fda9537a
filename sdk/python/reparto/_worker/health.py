"""Asks the health servicers of `Services` whether the worker should get calls."""

import asyncio
import logging
from collections.abc import Mapping
from typing import Any, cast

from google.protobuf.wrappers_pb2 import Int32Value, StringValue

from .._threads import Threads, resolve
from .context import Context
from .handler import Handler, is_async
from .method import Method
from .servicer_context import AsyncContext, SyncContext

log = logging.getLogger("reparto")

CHECK = "/grpc.health.v1.Health/Check"

_INTERVAL = 1.0
_TIMEOUT = 5.0
_NOT_SERVING = 2  # of HealthCheckResponse.status


class _Call:
    """The part of a task's Context that a servicer's context reads."""

    function, time_remaining, cancelled = CHECK, _TIMEOUT, False


class Health:
    """Asks each second. `is_paused` is true while a servicer says NOT_SERVING.

    That is the status of its whole server, or of every service beside it. No other status or
    error pauses the worker. A late answer leaves the last verdict in place.
    """

    def __init__(self, handlers: Mapping[str, Handler]) -> None:
        self.is_paused = False
        self._services: dict[Any, set[str]] = {}  # by the grpc.RpcMethodHandler of Check
        for function, handler in handlers.items():
            if isinstance(handler, Method) and (check := handler.find_health_check()):
                self._services.setdefault(check, set()).add(function.split("/")[1])
        self._threads = Threads("health", 1)
        self._known: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Begin to ask, and wait for the first verdict."""
        if self._services:
            self._task = asyncio.create_task(self._watch(), name="reparto-health")
            await asyncio.wait([self._known], timeout=_TIMEOUT)

    def close(self) -> None:
        if self._task:
            self._task.cancel()
        self._threads.close()

    async def _watch(self) -> None:
        while True:
            is_down = any([await self._is_down(*each) for each in self._services.items()])
            if is_down and not self.is_paused:
                log.warning("the health service says NOT_SERVING, so the worker takes no tasks")
            elif self.is_paused and not is_down:
                log.info("the worker is healthy, and takes tasks again")
            self.is_paused = is_down
            resolve(self._known, None)
            await asyncio.sleep(_INTERVAL)

    async def _is_down(self, check: Any, services: set[str]) -> bool:
        if await self._says_not_serving(check, ""):
            return True
        for service in services:
            if not await self._says_not_serving(check, service):
                return False
        return True

    async def _says_not_serving(self, check: Any, service: str) -> bool:
        # These two wrappers have the encoding of the request and the response.
        request, call = StringValue(value=service).SerializeToString(), cast(Context, _Call())
        try:
            if check.request_deserializer:
                request = check.request_deserializer(request)
            if is_async(check.unary_unary):
                response = await check.unary_unary(request, AsyncContext(call, ()))
            else:
                context = SyncContext(call, ())
                response = await self._threads.run(check.unary_unary, request, context)
            if check.response_serializer:
                response = check.response_serializer(response)
            return bool(Int32Value.FromString(response).value == _NOT_SERVING)
        except Exception as error:  # for example, NOT_FOUND for a service without a status
            log.debug("the health service has no status for %r: %r", service, error)
            return False
