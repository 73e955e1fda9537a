"""The callers of one frame's tasks are resumed in one callback of the loop."""

import asyncio
import contextlib
import contextvars
from types import SimpleNamespace

import pytest

from reparto._client.submit import Call, Session

user = contextvars.ContextVar("user")


def test_cancelled_and_exiting_callers_do_not_affect_others():
    session = SimpleNamespace(calls={})

    async def caller(number):
        user.set(number)
        session.calls[number] = call = Call(asyncio.Future(), b"", b"", 0)
        if await call.result == b"exit":
            raise SystemExit
        return user.get(), asyncio.current_task()

    with contextlib.closing(asyncio.new_event_loop()) as loop:
        tasks = [loop.create_task(caller(number)) for number in range(4)]
        loop.call_soon(tasks[0].cancel)
        loop.call_soon(Session._resume, session, enumerate([b"", b"", b"exit", b"", b"unknown"]))
        ended = asyncio.gather(*tasks, return_exceptions=True)
        with pytest.raises(SystemExit):
            loop.run_until_complete(ended)
        _, before, _, after = loop.run_until_complete(ended)
    assert tasks[0].cancelled() and (before, after) == ((1, tasks[1]), (3, tasks[3]))
