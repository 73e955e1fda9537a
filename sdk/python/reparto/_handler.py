"""A user's function as a handler: its arguments, its codecs and its failures."""

import asyncio
import functools
import inspect
import logging
import traceback
import types
import typing
from typing import Any, Callable

from . import _codecs
from ._context import Context, clip
from ._errors import Fail, Retry
from ._time import milliseconds
from .v1.task_pb2 import Failure

log = logging.getLogger("reparto")

STOPPING = "WORKER_STOPPING"


class StatusFailure(Fail):
    """A gRPC method has ended with `status`, an encoded google.rpc.Status."""

    def __init__(self, message: str, status: bytes) -> None:
        super().__init__(message, reason="RPC_STATUS")
        self.status = status


class Handler:
    """Inspects a function once, so that calls are cheap. Raises TypeError for an unfit one."""

    def __init__(
        self,
        function: Callable[..., Any],
        codec: _codecs.Codec[Any] | None = None,
        threads: int | None = None,
    ) -> None:
        self.name: str = getattr(function, "__qualname__", repr(function))
        self.threads = threads
        self.pool_owner: object = self  # handlers with the same owner share their threads
        body = _body(function)
        self.is_async = is_async(function)
        if inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body):
            raise TypeError(f"the handler {self.name} is a generator: return one result")
        if threads is not None and self.is_async:
            raise TypeError(f"the handler {self.name} is async: threads= is for a plain def")

        signature = inspect.signature(function)
        takes_context, payload = self._parameters(signature)
        #: Calls the function with those of context and payload that it takes.
        self.call: Callable[[Context, Any], Any] = function
        if not takes_context:
            self.call = (lambda _, value: function(value)) if payload else lambda *_: function()
        elif not payload:
            self.call = lambda ctx, _: function(ctx)

        self.takes: Any = bytes
        if payload:
            self.takes = codec or self._resolve(payload.annotation, body)
        self.takes_file = _codecs.is_file(self.takes)
        self.returns: Any = codec or self._resolve(signature.return_annotation, body)
        self._decode = _codecs.decoder(self.takes)
        self.encode: Callable[[Any], _codecs.Content] = _codecs.encode
        if codec:
            dumps = codec.dumps
            self.encode = lambda value: _codecs.encode(dumps(value))

    def decode(self, payload: bytes) -> Any:
        try:
            return self._decode(payload)
        except Exception as error:
            message = f"invalid payload for {self.name}: {error}"
            raise Fail(message, reason="INVALID_PAYLOAD") from error

    def _parameters(self, signature: inspect.Signature) -> tuple[bool, inspect.Parameter | None]:
        """Return whether the function takes a context, and its parameter for the payload."""
        positional = [p for p in signature.parameters.values() if p.kind < p.VAR_POSITIONAL]
        takes_context = bool(positional) and _is_context(positional[0])
        used = positional[: 1 + takes_context]
        try:
            signature.bind(*used)
        except TypeError:
            raise TypeError(
                f"the handler {self.name}{signature} must take (payload) or "
                "(ctx: Context, payload): put several values into a dataclass"
            ) from None
        return takes_context, used[-1] if len(used) > takes_context else None

    def _resolve(self, annotation: object, body: object) -> Any:
        if annotation is inspect.Parameter.empty:
            return bytes
        holder: Any = types.SimpleNamespace(__annotations__={"value": annotation})
        try:
            return typing.get_type_hints(holder, getattr(body, "__globals__", {}))["value"]
        except NameError as error:
            raise TypeError(
                f"the handler {self.name}: {error}: define or import it at the top of the module"
            ) from None


def is_async(function: object) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(_body(function))


def _body(function: Any) -> Any:
    """Return the function behind decorators, partial functions and callable objects."""
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return _body(function.func)
    return function if inspect.isroutine(function) else function.__call__


def _is_context(parameter: inspect.Parameter) -> bool:
    if parameter.annotation is parameter.empty:
        return parameter.name.lstrip("_") in ("ctx", "context")
    return parameter.annotation in (Context, "Context", "reparto.Context")


def failure_of(error: BaseException, ctx: Context) -> Failure:
    """Return the answer for a handler that raised `error`, and log what was not intended."""
    # A handler that passes on `time_remaining` as a timeout may fail before it is cancelled.
    if reason := ctx.cancel_reason or (not ctx.time_remaining and ctx._timeout_reason()):
        return cancellation(reason)
    if isinstance(error, (Fail, Retry)):
        reason = clip(str(error.reason), 128) or "HANDLER_ERROR"
        failure = Failure(reason=reason, message=_text(error))
        if isinstance(error, Retry):
            failure.retry, failure.retry_after_ms = True, milliseconds(error.after)
        elif isinstance(error, StatusFailure):
            failure.status = error.status
        return failure
    log.error("task %s of %s failed", ctx.task_id, ctx.function, exc_info=error)
    # A program that ends abruptly interrupts all its asyncio tasks, through no fault of theirs.
    interrupted = isinstance(error, (asyncio.CancelledError, KeyboardInterrupt))
    message = "".join(traceback.format_exception_only(type(error), error)).strip()
    return Failure(reason="PANIC", message=clip(message, 8192), retry=interrupted)


def cancellation(reason: str) -> Failure:
    if reason == "ATTEMPT_TIMEOUT":
        return Failure(reason=reason, message="the attempt timed out", retry=True)
    return Failure(reason="CANCELLED", message=f"cancelled: {reason}", retry=reason == STOPPING)


def _text(error: BaseException) -> str:
    try:
        return clip(str(error), 8192)
    except Exception:
        return type(error).__name__
