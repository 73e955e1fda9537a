"""Fetches what does not fit into one message; see PAGES in worker.proto."""

from collections.abc import Callable

from ..v1 import worker_pb2 as pb
from .blocking import done_within, promise, result_of
from .saves import Answer, check_answer


async def complete(first: pb.AssignTask | pb.Saved, send: Callable[[pb.Save], Answer]) -> None:
    """Add the steps, inputs and signals of all further pages to a message."""
    while first.next_page:
        answer = await result_of(send(pb.Save(page=first.next_page)))
        if answer is not None and answer.error.retry_after_ms:
            await done_within(promise(), answer.error.retry_after_ms / 1000)
            continue
        page = check_answer("the next page", answer, "read")
        first.steps.extend(page.steps)
        first.inputs.extend(page.inputs)
        first.signals.extend(page.signals)
        first.next_page = page.next_page
