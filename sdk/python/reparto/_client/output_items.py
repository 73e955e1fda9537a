"""The items that a client reads from a task's output."""

from __future__ import annotations

import codecs
import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal, TypeVar

from .. import _codecs
from .._codecs import Codec
from .._text import quote
from ..v1 import task_pb2 as pb
from .info import Progress
from .transport import Pages, Transport

T = TypeVar("T")

_Decoder = codecs.getincrementaldecoder("utf-8")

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
        kind: "data", "log" or "progress". A "marker" has no content: it reports `restarted`,
            `restarted_step` or `skipped` where no other item follows.
        position: Pass it as `after` to continue behind this item.
        attempt: The attempt that has sent it.
        data: What the handler has emitted; see `text` and `value`.
        log: A line of the handler's log.
        progress: What the handler has reported.
        restarted: A later attempt begins here: discard what you have built from earlier items.
        skipped: How many items, of any kind, are missing before this one.
        step: The innermost step whose function has emitted the data; empty outside steps.
        restarted_step: This step runs again: discard what you have built from its earlier items.
    """

    kind: OutputKind | Literal["marker"]
    position: str
    attempt: int
    data: bytes = b""
    log: str = ""
    progress: Progress | None = None
    restarted: bool = False
    skipped: int = 0
    _begun: bytes = field(default=b"", repr=False, compare=False)  # by earlier data
    step: str = ""
    restarted_step: str = ""

    @property
    def text(self) -> str:
        """The data as UTF-8, the log line, or the message of the progress.

        A character that spans items of data is in the text of the last of them.
        """
        if self.progress:
            return self.progress.message
        return self.log or _Decoder().decode(self._begun + self.data)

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


async def read(transport: Transport, request: pb.ReadOutputRequest) -> Pages[OutputItem]:
    reader = _Reader(request)
    stream = transport.stream("TaskService/ReadOutput", request, pb.ReadOutputResponse)
    async with contextlib.aclosing(stream):
        async for responses in stream:
            if items := [item for response in responses for item in reader.items_of(response)]:
                yield items
            if responses[-1].HasField("task"):
                break
    if reader.gap != _Gap():
        yield [reader.gap.marker(request.after)]


class _Reader:
    """Converts responses in their order, and keeps the position in `request`."""

    def __init__(self, request: pb.ReadOutputRequest) -> None:
        self.gap = _Gap()  # before the next item
        self._request = request
        self._begun: dict[str, bytes] = {}  # by step: the part of a character that its data ends in

    def items_of(self, response: pb.ReadOutputResponse) -> Iterator[OutputItem]:
        request, begun = self._request, self._begun
        if self.gap.step and response.restarted_step not in ("", self.gap.step):
            yield self.gap.marker(request.after)
            self.gap = _Gap()
        request.after = response.position or request.after
        self.gap.add(response)
        if response.restarted or response.skipped:
            begun.clear()
        if response.restarted_step:
            begun.pop(response.restarted_step, None)
        for item in response.items:
            if kind := item.WhichOneof("content"):  # a newer balancer may have other kinds
                before = begun.get(item.step, b"")
                yield _item(kind, item, self.gap, before if kind == "data" else b"")
                self.gap = _Gap()
                begun[item.step] = unfinished(before + item.data[-3:])


@dataclass
class _Gap:
    """What a reader must learn between two items."""

    restarted: bool = False
    step: str = ""  # that is restarted
    skipped: int = 0

    def add(self, response: pb.ReadOutputResponse) -> None:
        self.restarted |= response.restarted
        self.step = response.restarted_step or self.step
        self.skipped += response.skipped

    def fields(self) -> dict[str, Any]:
        return {"restarted": self.restarted, "restarted_step": self.step, "skipped": self.skipped}

    def marker(self, position: str) -> OutputItem:
        return OutputItem("marker", position, int(position.partition(":")[0] or 0), **self.fields())


def unfinished(data: bytes) -> bytes:
    """Return the incomplete character at the end."""
    decoder = _Decoder("ignore")
    decoder.decode(data[-3:])
    return decoder.getstate()[0]


def _item(kind: Any, item: pb.OutputItem, gap: _Gap, begun: bytes) -> OutputItem:
    position = f"{item.attempt}:{item.number}"
    progress = Progress(item.progress.percent, item.progress.message)
    content = item.data, item.log, progress if kind == "progress" else None
    return OutputItem(
        kind, position, item.attempt, *content, _begun=begun, step=item.step, **gap.fields()
    )
