"""How handlers are called, and what becomes of their exceptions."""

import asyncio
import contextvars
import functools
import signal
import sys
import threading
import time

import pytest
from conftest import output, until

from reparto import Context, Fail, Retry, TaskFailed, current_context, testing
from reparto._worker.failure import failure_of
from reparto.v1.worker_pb2 import AssignTask

user = contextvars.ContextVar("user", default=0)


async def double(n: int) -> int:
    return 2 * n


async def add_user(n: int) -> int:
    return n + user.get()


def plain(n: int = 0) -> int:
    return 2 * n


def with_database(database: dict, n: int) -> int:
    return database["factor"] * n


def with_context(ctx: Context, number: int) -> int:
    return number * 2 * ctx.attempt


def wrap(function, wrapper):
    return functools.wraps(function)(wrapper)


def bare(function):
    return lambda *args, **named: function(*args, **named)


def guarded(function, on_error=lambda error: None):
    return lambda *args: function(*args) or on_error(None)


class Decorator:
    def __init__(self, function):
        self.function = function

    def __call__(self, *args):
        return self.function(*args)


class Service:
    @bare
    def hidden(self, n: int = 0) -> int:
        return 2 * n

    @functools.lru_cache  # noqa: B019 (users write it)
    def cached(self, n: int) -> int:
        return 2 * n


@pytest.mark.filterwarnings("ignore:coroutine 'double' was never awaited")
@pytest.mark.parametrize(
    "handler",
    [
        wrap(double, lambda value: asyncio.run(double(value))),
        wrap(double, lambda *args: double(*args)),
        wrap(double, lambda n: asyncio.ensure_future(double(n))),
        wrap(double, lambda n: asyncio.get_running_loop().create_task(double(n))),
        wrap(add_user, lambda n: user.set(n) and add_user(n)),
        wrap(plain, lambda ctx, value: plain(value * ctx.attempt)),
        wrap(with_database, lambda n: with_database({"factor": 2}, n)),
        wrap(with_context, lambda value: with_context(current_context(), value)),
        lambda payload: double(int(payload)),
        Service().cached,
        bare(plain),
        bare(bare(double)),
        bare(with_context),
        Decorator(plain),
        Service().hidden,
    ],
)
async def test_decorated_handler_gets_its_payload(client, worker, handler):
    worker.task("f")(handler)
    async with worker:
        assert [await client.submit("f", n, returns=int) for n in (4, 5)] == [8, 10]


def test_decorator_that_renames_one_of_several_parameters_is_refused():
    with pytest.raises(TypeError, match="the same name"):
        testing.call(wrap(with_database, lambda value: None))


def test_handler_that_shows_nothing_but_args_gets_no_payload(caplog):
    assert testing.call(lambda *args: "ab"[len(args)], 1) == b"a"
    assert "will not get a payload" in caplog.text


def test_handler_that_hides_its_payload_runs_only_without_one(caplog):
    handler = guarded(lambda n=0: "a")
    assert testing.call(handler) == b"a"
    assert "functools.wraps" in caplog.text
    with pytest.raises(Fail, match="functools.wraps") as raised:
        testing.call(handler, 1)
    assert raised.value.reason == "INVALID_PAYLOAD"


async def test_async_wrapper_that_hides_its_payload_gets_it_decoded(client, worker):
    function = double

    @worker.task("f")
    async def wrapper(*args):
        return await function(*args)

    async with worker:
        assert await client.submit("f", 4, returns=int) == 8


def with_lock(function):
    return lambda *args: function(threading.Event(), *args)


@with_lock
def locked(lock: threading.Event):
    return "a"


@pytest.mark.parametrize(
    "handler",
    [bare(bare(lambda: "a")), guarded(lambda: "a"), Decorator(lambda: "a"), lambda *b: "a", locked],
)
def test_hidden_handler_without_a_payload_runs(handler):
    assert testing.call(handler) == testing.call(handler, "ignored") == b"a"


def test_async_def_behind_a_blocking_decorator_runs_once():
    calls = []

    async def fail():
        calls.append(1)
        raise RuntimeError("no running event loop")

    with pytest.raises(RuntimeError):
        testing.call(wrap(fail, lambda: asyncio.run(fail())))
    assert calls == [1]


async def test_first_call_of_a_decorated_handler_can_be_cancelled(client, worker):
    contexts = []

    async def hang(ctx):
        contexts.append(ctx)
        await asyncio.Event().wait()

    worker.task("f")(wrap(hang, lambda ctx: asyncio.get_running_loop().create_task(hang(ctx))))
    async with worker:
        call = asyncio.create_task(client.submit("f"))
        await until(lambda: contexts)
        call.cancel()
        await until(lambda: not worker._runner._pool.unfinished)


def caused(error, cause):
    error.__cause__ = cause
    return error


def group(*errors):
    return BaseExceptionGroup("several", errors)  # noqa: F821 (the tests need Python 3.11)


@pytest.mark.parametrize(
    "error, reason, retry_after_ms, message",
    [
        (group(Retry("a", after=1), group(Retry("b", after=2, reason="B"))), "B", 2000, "a; b"),
        (group(Retry("a"), Fail("b", reason="B")), "B", None, "a; b"),
        (
            group(Retry("a"), OSError("b")),
            "PANIC",
            None,
            "ExceptionGroup: several (2 sub-exceptions): a; OSError: b",
        ),
        (
            caused(Fail("save"), OSError("disk full")),
            "HANDLER_ERROR",
            None,
            "save: OSError: disk full",
        ),
        (caused(Fail("save: full"), OSError("full")), "HANDLER_ERROR", None, "save: full"),
        (caused(Retry(), OSError("busy")), "HANDLER_ERROR", 0, "OSError: busy"),
        (caused(KeyError(1), OSError()), "PANIC", None, "KeyError: 1: OSError"),
    ],
)
def test_failure_keeps_what_wrapped_errors_say(error, reason, retry_after_ms, message):
    failure = failure_of(error, context())
    assert (failure.reason, failure.message) == (reason, message)
    assert (failure.retry_after_ms if failure.retry else None) == retry_after_ms


def context():
    return Context(AssignTask(time_remaining_ms=3_600_000), time.monotonic(), print)


def test_long_text_displaces_no_cause_and_fills_no_log(caplog):
    error = ValueError("x" * (1 << 20))
    failure = failure_of(caused(error, caused(OSError("disk full"), error)), context())
    assert failure.message.endswith("disk full") and len(failure.message) <= 8192
    assert "disk full" in caplog.text and len(caplog.text) < 8192


async def test_retry_in_a_task_group_gets_another_attempt(client, worker):
    async def part(attempt):
        if attempt == 1:
            raise Retry("busy")

    @worker.task("f")
    async def handler(ctx: Context) -> int:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(part(ctx.attempt))
        return ctx.attempt

    async with worker:
        assert await client.submit("f", returns=int) == 2


@pytest.mark.parametrize("kind", [SystemExit, KeyboardInterrupt])
async def test_exit_in_code_that_a_handler_started_fails_only_its_task(client, worker, kind):
    loop = asyncio.get_running_loop()

    def leave():
        raise kind("enough")

    async def child():
        leave()

    async def after_submit():
        await client.submit("echo")
        leave()

    starters = [
        lambda: asyncio.gather(child()),
        lambda: asyncio.gather(after_submit()),
        lambda: asyncio.to_thread(leave),
        lambda: loop.create_task(child()) and loop.create_future(),
        lambda: loop.call_later(0, leave) and loop.create_future(),
    ]

    @worker.task("f")
    async def handler(n: int):
        await starters[n]()

    async with worker:
        for n in range(len(starters)):
            with pytest.raises(TaskFailed, match=f"PANIC: {kind.__name__}: enough") as raised:
                await client.submit("f", n)
            assert raised.value.attempt == 1
        assert await client.submit("echo", "x") == b"x"
    assert "_run_once" not in vars(loop)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
async def test_exit_of_a_thread_ends_only_that_thread(client, worker):
    @worker.task("f")
    def handler():
        (thread := threading.Thread(target=sys.exit)).start()
        thread.join()

    async with worker:
        assert await client.submit("f") == b""


INTERRUPTED = """
import asyncio, os, signal, sys, reparto
worker = reparto.Worker(sys.argv[1])
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
signal.signal(signal.SIGINT, signal.default_int_handler)

async def send(number):
    signal.raise_signal(number)

@worker.task("f")
async def handler(number: int):
    await {}

try:
    asyncio.new_event_loop().run_until_complete(worker.serve())
except (SystemExit, KeyboardInterrupt):
    os._exit(0)
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("call", ["send(number)", "asyncio.gather(send(number))"])
async def test_signal_during_a_handler_reaches_the_program(balancer, client, python, number, call):
    await client.enqueue("f", number)
    output(python("-c", INTERRUPTED.format(call), balancer.address))
