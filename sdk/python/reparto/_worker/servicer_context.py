"""The `context` argument of a gRPC method; see SERVICES in worker.proto."""

from __future__ import annotations

import contextlib
import logging
import re
import threading
from typing import Any, Callable, Iterator, Mapping, NoReturn

import grpc
from google.protobuf.message import DecodeError

from .. import _unfit
from .._proto.status_pb2 import Status
from .._text import clip
from .._transport.method_metadata import (
    DETAILS,
    HEADER,
    TRAILER,
    Metadata,
    Metadatum,
    decode,
    encode,
    is_printable,
)
from .context import Context
from .failure import StatusFailure

log = logging.getLogger("reparto")

_MAX_BYTES = 16 << 10  # of the response's metadata, and of its status
# Names that the balancer removes from a call, but not from the metadata of Submit.
_NOT_FORWARDED = re.compile(
    r"proxy-authorization|(proxy-)?connection|content-(type|length|encoding)|user-agent|te|host"
    r"|keep-alive|trailer|transfer-encoding|upgrade|(grpc|x-accel)-.*|reparto-(?!principal$).*"
)


class BaseContext:
    """The methods that grpc.ServicerContext and grpc.aio.ServicerContext have in common."""

    def __init__(self, ctx: Context, metadata: tuple[Metadatum, ...]) -> None:
        self._ctx = ctx
        self._metadata = metadata
        self._headers: Metadata | None = None
        self._trailers: Metadata = ()
        self._code: grpc.StatusCode | None = None
        self._details: str | None = None
        self._lock = threading.Lock()
        self._callbacks: list[Callable[[], object]] | None = []  # None after the call

    def invocation_metadata(self) -> tuple[Metadatum, ...]:
        return self._metadata

    def time_remaining(self) -> float:
        return self._ctx.time_remaining

    def set_trailing_metadata(self, trailing_metadata: Metadata | None) -> None:
        self._trailers = tuple(trailing_metadata or ())

    def trailing_metadata(self) -> Metadata:
        return self._trailers

    def set_code(self, code: grpc.StatusCode) -> None:
        self._code = code if isinstance(code, grpc.StatusCode) else grpc.StatusCode.UNKNOWN

    def code(self) -> grpc.StatusCode | None:
        return self._code

    def set_details(self, details: str | bytes) -> None:
        self._details = details.decode(errors="replace") if isinstance(details, bytes) else details

    def peer(self) -> str:
        return "unknown"

    def peer_identities(self) -> None:
        return None

    def peer_identity_key(self) -> None:
        return None

    def auth_context(self) -> dict[str, list[bytes]]:
        return {}

    def set_compression(self, compression: object) -> None:
        """Do nothing: compression ends at the balancer."""

    def disable_next_message_compression(self) -> None:
        """Do nothing: compression ends at the balancer."""

    def add_callback(self, callback: Callable[[], object]) -> bool:
        with self._lock:
            if self._callbacks is not None:
                self._callbacks.append(callback)
                return True
            return not self._has_ended()

    @property
    def _failed(self) -> bool:
        return self._code not in (None, grpc.StatusCode.OK)

    def _fail(self, code: grpc.StatusCode, details: str) -> None:
        """Set an error, but keep the code and the details that the method has set."""
        self._code = self._code if self._failed else code
        self._details = details if self._details is None else self._details

    def _abort(self, code: grpc.StatusCode, details: str) -> NoReturn:
        self.set_code(code)
        self.set_details(details if self._failed else "")
        self._fail(grpc.StatusCode.UNKNOWN, "")
        raise grpc.aio.AbortError(details)

    def _set_headers(self, metadata: Metadata | None) -> None:
        if self._headers is not None:
            raise ValueError("the initial metadata has already been sent")
        self._headers = tuple(metadata or ())

    def _stop(self) -> None:
        """Like `_end`, for a cancellation while the method runs."""
        if self._callbacks:
            self._ctx._noticed = True
        self._end()

    def _has_ended(self) -> bool:
        """Answer the method's own question, by which it may learn of a cancellation."""
        return self._ctx.cancelled or self._callbacks is None

    def _end(self) -> None:
        """Run the callbacks, once: the call has finished or was cancelled."""
        with self._lock:
            callbacks, self._callbacks = self._callbacks, None
        for callback in callbacks or ():
            try:
                callback()
            except Exception:
                log.exception("a callback of %s failed", self._ctx.function)

    def _conclude(self) -> None:
        """Attach headers and trailers to the answer, and raise a status other than OK."""
        entries = [*encode(HEADER, self._headers or ()), *encode(TRAILER, self._trailers)]
        _check_size("response metadata", sum(len(key) + len(value) for key, value in entries))
        self._ctx._result_metadata = dict(entries)
        if self._code and self._failed:
            status = Status()
            with contextlib.suppress(DecodeError, TypeError):
                status = Status.FromString(dict(self._trailers).get(DETAILS, b""))
            status.code, status.message = self._code.value[0], clip(self._details or "", 8192)
            _check_size("status", status.ByteSize())
            raise StatusFailure(status.message, status.SerializeToString())


class SyncContext(BaseContext):
    """The grpc.ServicerContext of a plain def."""

    def is_active(self) -> bool:
        return not self._has_ended()

    def cancel(self) -> None:
        self._code, self._details = grpc.StatusCode.CANCELLED, "CANCELLED"
        self._end()

    def details(self) -> bytes | None:
        return None if self._details is None else self._details.encode()

    def send_initial_metadata(self, initial_metadata: Metadata) -> None:
        self._set_headers(initial_metadata)

    def abort(self, code: grpc.StatusCode, details: str) -> NoReturn:
        self._abort(code, details)

    def abort_with_status(self, status: Any) -> NoReturn:
        self.set_trailing_metadata(status.trailing_metadata)
        self._abort(status.code, status.details)


class AsyncContext(BaseContext):
    """The grpc.aio.ServicerContext of an async def."""

    def done(self) -> bool:
        return self._has_ended()

    def cancelled(self) -> bool:
        return self._ctx.cancelled

    def details(self) -> str:
        return self._details or ""

    def add_done_callback(self, callback: Callable[[AsyncContext], object]) -> None:
        if not self.add_callback(lambda: callback(self)):
            callback(self)

    async def send_initial_metadata(self, initial_metadata: Metadata) -> None:
        self._set_headers(initial_metadata)

    async def abort(
        self, code: grpc.StatusCode, details: str = "", trailing_metadata: Metadata = ()
    ) -> NoReturn:
        self.set_trailing_metadata(trailing_metadata or self._trailers)
        self._abort(code, details or self.details())

    async def abort_with_status(self, status: Any) -> NoReturn:
        await self.abort(status.code, status.details, status.trailing_metadata)


grpc.ServicerContext.register(SyncContext)
grpc.aio.ServicerContext.register(AsyncContext)


def request_metadata(entries: Mapping[str, str]) -> Iterator[Metadatum]:
    """Yield the gRPC metadata in that of a task. Omit invalid entries, which Submit can bring."""
    for entry in decode(HEADER, entries):
        if not _NOT_FORWARDED.fullmatch(entry.key):
            yield entry
    for key in "traceparent", "tracestate":
        if key in entries and is_printable(entries[key]):
            yield Metadatum(key, entries[key])


def _check_size(what: str, size: int) -> None:
    if size > _MAX_BYTES:
        message = f"the {what} has {size} bytes; at most {_MAX_BYTES} are allowed"
        raise _unfit.sdk_fail(message, reason="METADATA_TOO_LARGE")
