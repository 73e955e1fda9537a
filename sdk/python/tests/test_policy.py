"""A handler's retry policy, middleware and error hooks."""

import asyncio
import contextvars

import pytest
from conftest import echo

from reparto import Backoff, Context, Fail, Retry, Snooze, TaskFailed, Worker
from reparto._worker.failure import failure_of
from reparto.testing import FakeClient
from reparto.v1 import worker_pb2 as pb


def failure(error, attempt=1, **policy):
    worker = Worker()
    worker.task("f", **policy)(echo)
    ctx = Context(pb.AssignTask(counted_attempt=attempt, time_remaining_ms=10**12), 0, print)
    found = failure_of(error, ctx, worker._handlers["f"])
    return found.reason, found.retry, found.retry_after_ms


SLOW = Backoff(initial="1s", multiplier=3, maximum="20s")


@pytest.mark.parametrize(
    "error, options, expected",
    [
        (OSError(), {}, ("PANIC", False, 0)),
        (OSError(), {"backoff": SLOW}, ("PANIC", False, 0)),
        (TimeoutError(), {"retry_on": OSError}, ("HANDLER_ERROR", True, 0)),
        (KeyError(), {"retry_on": [OSError, ValueError]}, ("PANIC", False, 0)),
        (Fail(reason="NO"), {"retry_on": Exception}, ("NO", False, 0)),
        (OSError(5, ""), {"retry_on": lambda e: e.errno == 5}, ("HANDLER_ERROR", True, 0)),
        (KeyError(), {"retry_on": lambda e: e.errno == 5}, ("PANIC", False, 0)),
        (Retry(), {"backoff": SLOW, "attempt": 3}, ("HANDLER_ERROR", True, 9000)),
        (Retry(), {"backoff": SLOW, "attempt": 9999}, ("HANDLER_ERROR", True, 20_000)),
        (Retry(after=5), {"backoff": SLOW}, ("HANDLER_ERROR", True, 5000)),
        (OSError(), {"retry_on": OSError, "backoff": SLOW}, ("HANDLER_ERROR", True, 1000)),
    ],
)
def test_policy_decides_the_failure(error, options, expected):
    assert failure(error, **options) == expected


async def test_handler_is_retried_within_the_tasks_attempts(client, worker):
    @worker.task("flaky", retry_on=ConnectionError, backoff=Backoff(initial="1ms"))
    def flaky(ctx: Context) -> str:
        if ctx.attempt < 3:
            raise ConnectionResetError("reset")
        return "done"

    async with worker:
        with pytest.raises(TaskFailed, match="HANDLER_ERROR: ConnectionResetError: reset"):
            await client.submit("flaky", max_attempts=2)
        assert await client.submit("flaky") == b"done"


async def test_middleware_wraps_plain_and_async_handlers_in_order(client, worker):
    user = contextvars.ContextVar("user")

    @worker.middleware
    async def outer(ctx, payload, call_next):
        if payload == b"deny":
            raise Fail("no", reason="DENIED")
        user.set(b"ana")
        return b"<" + await call_next(ctx, payload + b"1") + b">"

    @worker.middleware
    async def inner(ctx, payload, call_next):
        return b"(" + await call_next(ctx, payload + b"2") + b")"

    worker.task("plain")(lambda payload: payload + user.get())
    async with worker:
        assert await client.submit("echo", b"x") == b"<(x12)>"
        assert await client.submit("plain", b"x") == b"<(x12ana)>"
        with pytest.raises(TaskFailed, match="DENIED"):
            await client.submit("echo", b"deny")


async def test_error_hooks_see_each_failure_and_change_nothing(client, worker, caplog):
    seen = []
    worker.on_error(lambda ctx, error: 1 / 0)

    @worker.on_error
    async def note(ctx, error):
        seen.append((ctx.function, type(error)))

    @worker.task("pick")
    def pick(n: int) -> int:
        return [][n]

    async with worker:
        await client.submit("echo", b"x")
        for payload, reason in (0, "PANIC: IndexError"), ("zero", "INVALID_PAYLOAD"):
            with pytest.raises(TaskFailed, match=reason):
                await client.submit("pick", payload)
    assert seen == [("pick", IndexError), ("pick", Fail)]
    assert "an error hook failed" in caplog.text


@pytest.mark.parametrize(
    "mistake, message",
    [
        (lambda w: w.task("f", retry_on="OSError"), "invalid retry_on"),
        (lambda w: w.task("f", retry_on=int), "invalid retry_on"),
        (lambda w: w.task("f", retry_on=OSError()), "invalid retry_on"),
        (lambda w: w.task("f", backoff=5), "invalid backoff"),
        (lambda w: w.task("f", backoff=Backoff(jitter=2)), "invalid backoff.jitter"),
        (lambda w: w.middleware(echo), r"\(ctx, payload, call_next\)"),
        (lambda w: w.on_error(None), r"\(ctx, error\)"),
    ],
)
def test_mistake_gets_a_clear_error(mistake, message):
    with pytest.raises((TypeError, ValueError), match=message):
        mistake(Worker())


async def test_snoozes_do_not_lengthen_the_backoff(client, worker):
    @worker.task("poll", backoff=Backoff(initial="10ms", multiplier=100, maximum="24h"))
    def poll(ctx: Context) -> None:
        if ctx.attempt <= 4:
            raise Snooze(0.001) if ctx.attempt <= 3 else Retry()

    async with worker:
        assert await client.submit("poll") == b""  # a wait of hours would exceed its time limit


def test_default_maximum_yields_to_the_first_wait_and_the_multiplier():
    assert failure(Retry(), 2, backoff=Backoff(initial="1m"))[2] == 60_000
    assert failure(Retry(), 2, backoff=Backoff(initial="1m", multiplier=3))[2] == 180_000


@pytest.mark.parametrize("timeout, text", [(None, "mailbox full"), ("1s", "timed out")])
async def test_used_up_attempts_are_logged_once(client, worker, caplog, timeout, text):
    @worker.task("mail")
    async def mail() -> None:
        if timeout:
            await asyncio.Event().wait()
        raise Retry("mailbox full")

    async with worker:
        with pytest.raises(TaskFailed):
            await client.submit("mail", max_attempts=2, attempt_timeout=timeout)
    assert caplog.text.count("no attempts left") == 1 and text in caplog.text


def test_refused_name_shows_one_that_works():
    with pytest.raises(ValueError, match="as in 'mail[.]send'"):
        Worker().task("mail:send")(echo)


async def test_fake_extends_default_limits_for_a_long_snooze_or_attempt():
    worker = Worker()

    @worker.task("hours")
    def hours(ctx: Context, snooze: str) -> int:
        if snooze and ctx.attempt == 1:
            raise Snooze(snooze)
        return round(ctx.time_remaining / 3600)

    async with FakeClient(worker) as fake:
        assert await fake.run("hours", "30d", returns=int) == 7 * 24
        assert await fake.submit("hours", "", attempt_timeout="2h", returns=int) == 2
