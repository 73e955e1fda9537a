"""The items that a client reads from a task's output."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator, Iterable
from dataclasses import dataclass
from typing import Any, Literal, TypeVar

from . import _codecs
from ._codecs import Codec
from ._info import Progress
from ._text import quote
from ._transport import Transport
from .v1 import task_pb2 as pb

T = TypeVar("T")

OutputKind = Literal["data", "log", "progress"]

_KINDS = {
    "data": pb.OUTPUT_KIND_DATA,
    "log": pb.OUTPUT_KIND_LOG,
    "progress": pb.OUTPUT_KIND_PROGRESS,
}


@dataclass(frozen=True)
class OutputItem:
    """One item of a task's output.

    Attributes:
        kind: "data", "log" or "progress". A "marker" has no content: it reports `restarted` or
            `skipped` at the end of the output, where no other item follows.
        position: Pass it as `after` to continue behind this item.
        attempt: The attempt that has sent it.
        data: What the handler has emitted; see `text` and `value`.
        log: A line of the handler's log.
        progress: What the handler has reported.
        restarted: A later attempt begins here: discard what you have built from earlier items.
        skipped: How many items, of any kind, are missing before this one.
    """

    kind: OutputKind | Literal["marker"]
    position: str
    attempt: int
    data: bytes = b""
    log: str = ""
    progress: Progress | None = None
    restarted: bool = False
    skipped: int = 0

    @property
    def text(self) -> str:
        """The data as UTF-8, the log line, or the message of the progress."""
        return self.progress.message if self.progress else self.log or self.data.decode()

    def value(self, kind: type[T] | Codec[T]) -> T:
        """Return the data as a type or by a `Codec`, like a result."""
        value: T = _codecs.decoder(kind)(self.data)
        return value


def request_for(id: str, after: str, kinds: Iterable[str], follow: bool) -> pb.ReadOutputRequest:
    request = pb.ReadOutputRequest(task_id=id, after=after, follow=follow)
    for kind in [kinds] if isinstance(kinds, str) else kinds:
        if kind not in _KINDS:
            raise ValueError(f'invalid kind {quote(kind)}: give "data", "log" or "progress"')
        request.kinds.append(_KINDS[kind])
    return request


async def read(
    transport: Transport, request: pb.ReadOutputRequest
) -> AsyncGenerator[OutputItem, None]:
    restarted, skipped = False, 0  # for the next item
    stream = transport.stream("TaskService/ReadOutput", request, pb.ReadOutputResponse)
    async with contextlib.aclosing(stream):
        async for response in stream:
            request.after = response.position or request.after
            restarted, skipped = restarted or response.restarted, skipped + response.skipped
            for item in response.items:
                if kind := item.WhichOneof("content"):  # a newer balancer may have other kinds
                    yield _item(kind, item, restarted, skipped)
                    restarted, skipped = False, 0
            if response.HasField("task"):
                break
    if restarted or skipped:
        attempt = int(request.after.partition(":")[0] or 0)
        yield OutputItem("marker", request.after, attempt, restarted=restarted, skipped=skipped)


def _item(kind: Any, item: pb.OutputItem, restarted: bool, skipped: int) -> OutputItem:
    position = f"{item.attempt}:{item.number}"
    progress = Progress(item.progress.percent, item.progress.message)
    content = item.data, item.log, progress if kind == "progress" else None
    return OutputItem(kind, position, item.attempt, *content, restarted, skipped)
