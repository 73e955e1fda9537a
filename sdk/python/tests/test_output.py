"""What a worker sends besides results. The exam has the rows for a broken stream."""

import asyncio
import contextlib
import logging
import threading

import pytest
from conftest import PATIENCE, until

from reparto import Context, Worker, testing
from reparto._worker.pool import Pool
from reparto.v1 import worker_pb2 as pb


class Wire:
    """Plays the balancer for one task."""

    def __init__(self, pool):
        self.pool, self.frames = pool, []
        self.connect()

    def connect(self):
        self.frames.clear()
        self.pool.outputs.attach(self.frames.append, pb.Ack())
        self.pool.answers.attach(self.frames.append, pb.Ack())

    def acknowledge(self, number):
        self.pool.outputs.acknowledge(pb.OutputAck(token=7, number=number))

    @property
    def sent(self):
        return pb.WorkRequest.FromString(b"".join(self.frames))

    @property
    def items(self):
        return [item for output in self.sent.output for item in output.items]

    async def answer(self):
        await until(lambda: self.sent.task_results)
        return self.sent.task_results[0]


@contextlib.asynccontextmanager
async def running(handler, takes_output=True, **options):
    worker = Worker(**options)
    worker.task("f")(handler)
    pool = Pool(worker._settings, worker._handlers)
    task = pb.AssignTask(
        token=7, function="f", time_remaining_ms=10**7, takes_output=takes_output
    )
    with pool.installed():
        wire = Wire(pool)
        pool.add([task])
        yield wire
        await pool.close(PATIENCE)


def plain_flood(ctx: Context) -> None:
    for i in range(40):
        ctx.emit(bytes([i]) * 16384)


async def async_flood(ctx: Context) -> None:
    for i in range(40):
        await ctx.emit(bytes([i]) * 16384)


floods = pytest.mark.parametrize("flood", [plain_flood, async_flood])


@floods
async def test_emit_blocks_until_acknowledged_and_resends_the_rest(flood):
    async with running(flood) as wire:
        await until(lambda: wire.items and wire.pool.outputs.tasks[7].blocked)
        assert len(wire.items) == 15
        wire.acknowledge(15)
        await until(lambda: len(wire.items) == 30)
        wire.acknowledge(28)
        assert (await wire.answer()).output_items == 40
        assert [(i.number, i.data[0]) for i in wire.items] == [(n + 1, n) for n in range(40)]
        wire.connect()
        assert [item.number for item in wire.items] == list(range(29, 41))
        wire.pool.answers.acknowledge([7])
        wire.connect()
        assert not wire.frames and not wire.pool.outputs.tasks


@floods
async def test_cancel_ends_a_blocked_emit(flood):
    async with running(flood) as wire:
        await until(lambda: wire.items and wire.pool.outputs.tasks[7].blocked)
        wire.pool.cancel(7, "CANCELLED")
        answer = await wire.answer()
        assert (answer.failure.reason, answer.output_items) == ("CANCELLED", 15)


@floods
async def test_task_without_output_neither_sends_nor_blocks(flood):
    async with running(flood, takes_output=False) as wire:
        assert not (await wire.answer()).HasField("failure") and not wire.items


async def test_a_fake_warns_of_emit_only_in_a_call(caplog: pytest.LogCaptureFixture) -> None:
    worker = Worker()
    worker.task("faked-flood")(async_flood)
    async with testing.FakeClient(worker) as fake:
        await fake.run("faked-flood")
        assert not caplog.messages
        await fake.submit("faked-flood")
    [warning] = caplog.messages
    assert "client.stream" in warning and "run or enqueue" in warning


async def test_items_are_encoded_split_and_limited():
    late = []

    async def handler(ctx: Context) -> None:
        late.append(ctx)
        await ctx.emit({"n": 1})
        ctx.log("%d%%\r\nsecond \udcff\n", 50)
        ctx.log("é" * 9000)
        await ctx.emit("x" * 16385)

    async with running(handler) as wire:
        assert "16385 bytes" in (await wire.answer()).failure.message
        late[0].log("after the answer")
        sent = [item.data or item.log for item in wire.items]
        assert sent == [b'{"n":1}', "50%", "second \\udcff", "é" * 8192]


async def test_mistake_in_a_log_line_or_a_message_does_not_fail_the_task():
    def handler(ctx: Context) -> None:
        ctx.log("%d pages", "many")
        ctx.log("pages:", 3)
        ctx.log("%(n)d pages", {"n": 3})
        ctx.log("got %s", {"n": 3})
        ctx.progress(10, None)
        ctx.progress(20, 7)
        with pytest.raises(TypeError, match="invalid percent '5'"):
            ctx.progress("5")

    async with running(handler) as wire:
        assert not (await wire.answer()).HasField("failure")
        lines = [item.log for item in wire.items if item.log]
        assert lines == ["%d pages 'many'", "pages: 3", "3 pages", "got {'n': 3}"]
        assert wire.items[-1].progress.message == "7"


async def test_logged_traceback_begins_at_the_handler(caplog):
    def handler() -> None:
        raise ValueError("a bug")

    async with running(handler) as wire:
        await wire.answer()
    assert caplog.text.count('File "') == 1 and "in handler" in caplog.text


async def test_log_drops_and_counts_lines_and_the_last_progress_arrives():
    def handler(ctx: Context) -> None:
        for i in range(1001):
            ctx.log("x" * 1000)
            ctx.progress(i / 10)

    async with running(handler) as wire:
        await wire.answer()
        *lines, note = [item.log for item in wire.items if item.log]
        assert note == f"[{1001 - len(lines)} log lines were dropped]" and len(lines) < 263
        progress = [item.progress.percent for item in wire.items if item.HasField("progress")]
        assert progress[0] == 0 and progress[-1] == 100 and len(progress) < 100


async def test_threads_of_one_handler_number_items_without_gaps():
    def handler(ctx: Context) -> None:
        threads = [
            threading.Thread(target=lambda: [ctx.emit("x") for _ in range(500)]) for _ in range(4)
        ]
        [thread.start() for thread in threads]
        [thread.join() for thread in threads]

    async with running(handler) as wire:
        await wire.answer()
        assert [item.number for item in wire.items] == list(range(1, 2001))


@pytest.mark.parametrize("capture", [False, True])
async def test_logging_reaches_the_task_only_on_request(capture, caplog):
    caplog.set_level(logging.INFO)

    async def handler() -> None:
        await asyncio.to_thread(logging.getLogger("shop").info, "sold %d", 3)
        raise ValueError

    async with running(handler, capture_logs=capture) as wire:
        logging.getLogger("shop").info("outside")
        await wire.answer()
        assert [item.log for item in wire.items] == ["INFO shop: sold 3"] * capture
    assert "sold 3" in caplog.text


async def test_stack_has_the_frames_and_causes_within_8_kib():
    def down(depth):
        return up(depth - 1) if depth else {}["the cause"]

    def up(depth):
        return down(depth)

    def handler() -> None:
        try:
            down(200)
        except KeyError as error:
            raise RuntimeError("the effect" + "é" * 90_000) from error

    async with running(handler) as wire:
        stack = (await wire.answer()).failure.stack
    assert len(stack.encode()) <= 8192 and "pool.py" not in stack
    for part in "down(200)", "KeyError: 'the cause'", "RuntimeError: the effect":
        assert part in stack
