"""What a client's methods need of a balancer: `Connection` is one, and the fake another."""

import contextlib
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from typing import Any, Protocol, TypeVar

from google.protobuf.message import Message

from .._codecs import Content
from .._errors import NoVerdict
from ..v1 import task_pb2 as pb
from .graphs import Graph
from .options import SubmitOptions
from .stream_reading import Deliver

M = TypeVar("M", bound=Message)
T = TypeVar("T")

#: Yields together the items that are there without a further wait. A blocking client changes
#: threads once for each page.
Pages = AsyncGenerator[list[T], None]


class Transport(Protocol):
    async def submit(
        self, function: str, payload: Content, returns: Any, options: SubmitOptions
    ) -> Any:
        """Run a task without storing it, and return its result."""

    async def stream_call(
        self, function: str, payload: bytes, options: SubmitOptions, deliver: Deliver
    ) -> bytes:
        """Like `submit`, and deliver what the handler emits."""

    async def enqueue(self, task: pb.EnqueueTask, payload: Content, has_options: bool) -> str:
        """Store a task, and return its ID."""

    async def enqueue_graph(self, graph: Graph) -> str:
        """Store tasks in order up to the first refusal, and return the ID of the last."""

    async def enqueue_each(self, tasks: Graph) -> list[NoVerdict | None]:
        """Store tasks in order, and return the refusal of each."""

    async def run(self, task: pb.EnqueueTask, payload: Content, returns: Any) -> Any:
        """Store a task, and return its result."""

    async def wait(self, task_id: str, returns: Any) -> Any:
        """Return the result of a stored task."""

    async def call(self, method: str, request: Message, response: type[M]) -> M:
        """Make a unary call that is safe to repeat. `method` is like "TaskService/GetTask"."""

    def stream(self, method: str, request: Message, response: type[M]) -> Pages[M]:
        """Yield the responses of a call. After a break, `request` is sent again as it is then."""


async def items_of(source: Pages[T]) -> AsyncGenerator[T, None]:
    async with contextlib.aclosing(source):
        async for page in source:
            for item in page:
                yield item


async def pages(
    transport: Callable[[], Transport], method: str, request: Any, response: type[M]
) -> AsyncIterator[M]:
    """Repeat a call with each `next_page_token`."""
    while True:
        yield (page := await transport().call(method, request, response))
        request.page_token = page.next_page_token
        if not request.page_token:
            return
