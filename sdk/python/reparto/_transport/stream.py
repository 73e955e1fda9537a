"""A bidirectional gRPC stream for an event loop.

It uses grpcio's threads instead of grpc.aio, for two reasons: heartbeats continue while the loop
is blocked, and grpc.aio does not work reliably with several loops in one process.
"""

import asyncio
import contextlib
import logging
import queue
import threading
from typing import Any, Callable, Iterator, Sequence

import grpc
from google.protobuf.message import DecodeError

from .._errors import NoVerdict
from .._proto.server_info_pb2 import ServerInfo
from .._threads import post, resolve
from . import release as _release
from . import standing as _standing
from . import status as _status
from .endpoint import Endpoint, is_connected

log = logging.getLogger("reparto")

_FRAME_BYTES = 1 << 20
_FRAME_ITEMS = 256
_QUESTION_TIMEOUT = 5.0


class Alone(bytes):
    """A frame with so many entries that a stream must not join it with others."""


class Stream:
    """One stream on a connection of its own.

    `receive` is called on the loop, with each encoded frame. `heartbeat` is called on the
    writer's thread when the stream is idle, and returns a frame to send, or None.

    With `asks_first`, it ends before it has sent anything if GetServerInfo shows that the balancer
    is too old. It asks on the stream's own connection, and so reaches the same balancer.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        method: str,
        receive: Callable[[bytes], None],
        heartbeat: Callable[[], bytes | None],
        addresses: Sequence[str] = (),
        *,
        asks_first: bool = False,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._receive = receive
        self._heartbeat = heartbeat
        self._idle: float | None = None
        self._max_items, self._max_bytes = _FRAME_ITEMS, _FRAME_BYTES
        self._outbox: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._target = endpoint.address, method
        self._ping = False
        self._aborted: NoVerdict | None = None

        #: Queues an encoded frame with at most one task or result. It never blocks.
        self.send: Callable[[bytes], None] = self._outbox.put
        #: Gets the reason why the stream ended, after its last frame. Don't cancel it.
        self.ended: asyncio.Future[NoVerdict] = self._loop.create_future()
        #: Seconds without a frame from the balancer. The stream's owner counts them up.
        self.silence = 0.0
        #: When the frame that is being received was read.
        self.read_at = _standing.now()

        self._headers = endpoint.headers()
        self._channel = endpoint.open(addresses)
        self._call = self._ask() if asks_first else self._open()
        threading.Thread(None, self._read, "reparto-stream", [asks_first], daemon=True).start()

    def configure(self, *, max_items: int, max_bytes: int, idle: float) -> None:
        """Apply the balancer's limits for a frame, and the seconds until a heartbeat. 0: none."""
        self._max_items = min(max_items or _FRAME_ITEMS, _FRAME_ITEMS)
        self._max_bytes = min(max_bytes or _FRAME_BYTES, _FRAME_BYTES)
        self._idle = min(idle, 3600) or None
        self.send(b"")  # wakes the writer

    def ping(self) -> None:
        """Send an empty frame."""
        self._ping = True
        self.send(b"")

    def close_send(self) -> None:
        """Close this side after the frames that are queued."""
        self._outbox.put(None)

    def abort(self, why: str) -> None:
        """End the stream at once."""
        self.fail(_status.broken(why))

    def fail(self, error: NoVerdict) -> None:
        """End the stream at once, with this error."""
        self._aborted = self._aborted or error
        self._call.cancel()

    def unsent(self) -> set[bytes | None]:
        """Return the frames that certainly were not sent. The stream must have ended."""
        frames = set()
        with contextlib.suppress(queue.Empty):
            while True:
                frames.add(self._outbox.get_nowait())
        self.close_send()  # again, since the writer may not have seen it
        return frames

    def going_away(self) -> bool:
        """Report whether the connection has received a GOAWAY, or is lost."""
        return not is_connected(self._channel)

    def _write(self) -> Iterator[bytes]:
        """Join the frames that are queued. While the loop holds the GIL, they accumulate."""
        take, queued = self._outbox.get, self._outbox.qsize
        while True:
            try:
                item = take(timeout=self._idle)
            except queue.Empty:
                if (beat := self._heartbeat()) is not None:
                    yield beat
                continue
            if item is None:
                return
            batch, room = [item], self._room_beside(item)
            for _ in range(min(queued(), self._max_items - 1)):
                if (item := take()) is None:
                    break
                room -= len(item)
                if room < 0 or type(item) is Alone:
                    if any(batch):
                        yield b"".join(batch)
                    batch, room = [], self._room_beside(item)
                batch.append(item)
            if frame := b"".join(batch):
                yield frame
            if self._ping:
                self._ping = False
                yield b""
            if item is None:
                return

    def _room_beside(self, item: bytes) -> int:
        return 0 if type(item) is Alone else self._max_bytes - len(item)

    def _ask(self) -> Any:
        ask = self._channel.unary_unary(f"/reparto.v1.{_release.GET_SERVER_INFO}")
        return ask.future(b"", _QUESTION_TIMEOUT, self._headers)

    def _open(self) -> Any:
        return self._channel.stream_stream(self._target[1])(self._write(), metadata=self._headers)

    def _open_after_answer(self) -> NoVerdict | None:
        """Return why the stream stays closed. It reports an error better than the question does."""
        with contextlib.suppress(grpc.RpcError, grpc.FutureCancelledError, DecodeError):
            info = ServerInfo.FromString(self._call.result())
            if refusal := _release.refusal(self._target[0], info.features):
                return refusal
        if self._aborted:
            return self._aborted
        self._call = self._open()
        if self._aborted:  # `fail` may have cancelled only the question
            self._call.cancel()
        return None

    def _read(self, has_asked: bool) -> None:
        error = _status.broken("the balancer ended the stream")
        try:
            if has_asked and (refusal := self._open_after_answer()):
                error = refusal
                return
            for frame in self._call:
                post(self._loop, self._deliver, frame, _standing.now())
        except grpc.RpcError as rpc:
            error = _status.from_rpc(rpc, *self._target)
        finally:
            self.close_send()
            self._channel.close()
            post(self._loop, self._end, error)

    def _deliver(self, frame: bytes, read_at: _standing.Moment) -> None:
        if self._aborted:
            return
        self.silence, self.read_at = 0.0, read_at
        try:
            self._receive(frame)
        except Exception as error:
            log.debug("invalid frame", exc_info=True)
            self.abort(f"invalid frame from the balancer: {error}")

    def _end(self, error: NoVerdict) -> None:
        resolve(self.ended, self._aborted or error)
