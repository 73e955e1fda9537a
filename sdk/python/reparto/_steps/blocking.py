"""Lets one coroutine serve both kinds of handlers: in a thread without an event loop, it blocks."""

import asyncio
import concurrent.futures
import contextlib
import threading
import time
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from typing import Any, TypeAlias, TypeVar

from .._threads import post, resolve

T = TypeVar("T")
Timer: TypeAlias = asyncio.TimerHandle | threading.Timer


class _Done:
    def __await__(self) -> Generator[None, None, None]:
        yield from ()


#: What a call without a value returns if it has ended at once. A caller may await it or not.
DONE = _Done()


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
    if loop := asyncio._get_running_loop():
        await _woken_by(future, loop)
    return future.result()


async def done_within(future: Future[Any], seconds: float) -> bool:
    if not asyncio._get_running_loop():
        return bool(concurrent.futures.wait([future], seconds).done)
    # Not asyncio.wait: a fake takes its timer for one of the handler.
    woken = _woken_by(future, loop := asyncio.get_running_loop())
    timer = loop.call_later(seconds, resolve, woken, None)
    try:
        await woken
    finally:
        timer.cancel()
    return future.done()


def either(first: Future[Any], second: Future[Any]) -> Future[None]:
    """Return a future that is done once one of two is."""
    done = promise()

    def finish(_: object) -> None:
        with contextlib.suppress(concurrent.futures.InvalidStateError):
            done.set_result(None)

    first.add_done_callback(finish)
    if not done.done():
        second.add_done_callback(finish)
    return done


def now() -> float:
    """Return the time by the clock that the caller's timers use."""
    loop = asyncio._get_running_loop()
    return loop.time() if loop else time.monotonic()


def later(seconds: float, function: Callable[..., object], *args: object) -> Timer:
    if loop := asyncio._get_running_loop():
        return loop.call_later(seconds, function, *args)
    timer = threading.Timer(seconds, function, args)
    timer.name = "reparto-timer"
    timer.start()
    return timer


def _woken_by(future: Future[Any], loop: asyncio.AbstractEventLoop) -> asyncio.Future[None]:
    def wake(_: object) -> None:
        if asyncio._get_running_loop() is loop:  # that saves a system call
            loop.call_soon(resolve, woken, None)
        else:
            post(loop, resolve, woken, None)

    woken = loop.create_future()
    future.add_done_callback(wake)
    return woken
