"""A call whose answer comes piece by piece, as its caller sees it."""

from __future__ import annotations

import codecs
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Iterator
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from .. import _codecs
from .._codecs import Codec
from .._errors import NoVerdict
from .output_items import unfinished
from .stream_reading import Reading

R = TypeVar("R")
T = TypeVar("T")


@dataclass(frozen=True)
class Piece:
    """What one `emit` of the handler has sent.

    Attributes:
        data: Up to 16 KiB; see `text` and `value`.
    """

    data: bytes
    _begun: bytes = field(default=b"", repr=False, compare=False)  # by earlier pieces

    @property
    def text(self) -> str:
        """The data as UTF-8. A character that spans pieces is in the text of the last of them."""
        return codecs.getincrementaldecoder("utf-8")().decode(self._begun + self.data)

    def value(self, kind: type[T] | Codec[T]) -> T:
        """Return the data as a type or by a `Codec`, like a result."""
        value: T = _codecs.decoder(kind)(self.data)
        return value


class _Pieces:
    """The pieces that have arrived, and that the loop has not taken yet."""

    def __init__(self) -> None:
        self.waiting: deque[bytes] = deque()
        self._begun = b""

    def take(self) -> Piece:
        piece = Piece(self.waiting.popleft(), self._begun)
        self._begun = unfinished(self._begun + piece.data[-3:])
        return piece


class _Loop:
    """The iterator of a `Stream`. Only its loop refers to it, so `break` deletes it."""

    def __init__(self, reading: Reading) -> None:
        self._reading, self._pieces = reading, _Pieces()

    def __aiter__(self) -> _Loop:
        return self

    async def __anext__(self) -> Piece:
        if self._reading.has_ended or not self._pieces.waiting:
            self._pieces.waiting = deque(await self._reading.next())
        if not self._pieces.waiting:
            raise StopAsyncIteration
        return self._pieces.take()

    def __del__(self) -> None:
        self._reading.leave()


class Stream(Generic[R]):
    """The answer of `Client.stream`: loop over it once, with `async for`, and then await `result`.

    Leaving the loop cancels the task, and so do `aclose` and the end of an `async with`.

    Streams
    -------

    Don't await `client.stream`: loop over it with `async for`, or with `for` on a blocking client,
    and then ask for `result()`. A piece has `data`, `value(kind)` and `text`, in which a character
    that spans pieces comes whole with the last of them. A file as the payload is refused.

    `break`, an exception and the cancellation of your asyncio task all cancel the call. If you keep
    the iterator in a variable, use `async with` or `with` on the stream.

    On the first event loop of your main thread, streams use `grpc.aio`, with a connection of their
    own. On other loops, with a blocking client and under gevent, each open stream has a thread, and
    a piece costs about twice as much. If you use `grpc.aio` yourself, do so on that first loop, or
    grpcio may log harmless errors.
    """

    def __init__(self, reading: Reading, decode: Callable[[bytes], R]) -> None:
        self._reading, self._decode = reading, decode

    def __aiter__(self) -> AsyncIterator[Piece]:
        self._reading.claim()
        return _Loop(self._reading)

    async def result(self) -> R:
        """Return the result after the loop, or raise the error that has ended the loop.

        Without a loop, it runs the task and drops the pieces.

        Raises:
            NoVerdict: With reason CANCELLED if the loop was left before its end.
            RuntimeError: The loop still runs.
            ValueError: The result is not of the expected type.
        """
        if self._reading.is_unread:
            async for _ in self:
                pass
        return self._decode(self._reading.result())

    async def aclose(self) -> None:
        """Cancel the task, unless the answer is complete."""
        self._reading.leave()
        await self._reading.wait_closed()

    async def __aenter__(self) -> Stream[R]:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()


class SyncStream(Generic[R]):
    """The answer of `SyncClient.stream`: loop over it once, and then call `result`.

    Leaving the loop cancels the task, and so do `close` and the end of a `with`.
    """

    def __init__(
        self, stream: Stream[R], block: Callable[[Callable[[], Coroutine[Any, Any, Any]]], Any]
    ) -> None:
        self._reading, self._decode, self._block = stream._reading, stream._decode, block

    def __iter__(self) -> Iterator[Piece]:
        self._reading.claim()
        return self._loop()

    def result(self) -> R:
        """Return the result after the loop; see `Stream.result`."""
        if self._reading.is_unread:
            for _ in self:
                pass
        return self._decode(self._reading.result())

    def close(self) -> None:
        """Cancel the task, unless the answer is complete. Any thread may call it."""
        self._reading.leave()

    def __enter__(self) -> SyncStream[R]:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _loop(self) -> Generator[Piece, None, None]:
        pieces = _Pieces()
        try:
            while arrived := self._block(self._reading.next):
                pieces.waiting = deque(arrived)
                while pieces.waiting and not self._reading.has_ended:
                    yield pieces.take()
        except NoVerdict as error:  # a closed client does not reach `next`
            self._reading.end(error)
            raise
        finally:
            self._reading.leave()
