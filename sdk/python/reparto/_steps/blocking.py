"""Lets one coroutine serve both kinds of handlers: in a thread without an event loop, it blocks."""

import asyncio
import concurrent.futures
from collections.abc import Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

T = TypeVar("T")


def perform(call: Coroutine[Any, Any, Any]) -> Any:
    """Return a coroutine to a caller that can await it, and its result to any other."""
    if asyncio._get_running_loop():
        return call
    try:
        call.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a blocking call has awaited the event loop")


def promise() -> Future[Any]:
    """Return a future that its waiters can't cancel."""
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future


async def result_of(future: Future[T]) -> T:
    if asyncio._get_running_loop():
        return await asyncio.wrap_future(future)
    return future.result()


async def done_within(future: Future[Any], seconds: float) -> bool:
    if not asyncio._get_running_loop():
        return bool(concurrent.futures.wait([future], seconds).done)
    wrapped = asyncio.wrap_future(future)
    try:
        await asyncio.wait([wrapped], timeout=seconds)
    finally:
        wrapped.cancel()
    return future.done()
