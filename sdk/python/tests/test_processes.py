"""Handlers in child processes, and `python -m reparto`."""

import asyncio
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import grpc
import pytest
from conftest import PATIENCE, SDK, until, until_task

from reparto import Client, TaskFailed, Worker
from reparto.v1 import task_pb2 as pb


@pytest.fixture
def start(balancer, tmp_path, tmp_path_factory):
    """Start Python in a directory with app.py. Its output goes to the file "log" there."""
    shutil.copy(SDK / "tests/process_app.py", tmp_path / "app.py")
    path = os.pathsep.join(filter(None, [str(SDK), os.environ.get("PYTHONPATH")]))
    env, started = os.environ | {"PYTHONPATH": path, "REPARTO_BALANCER": balancer.address}, []
    env.pop("PYTHONDONTWRITEBYTECODE", None)  # each process would compile the SDK again
    env.pop("PYTHONUNBUFFERED", None)  # print would write word by word, so processes mix lines
    env["PYTHONPYCACHEPREFIX"] = str(tmp_path_factory.getbasetemp() / "compiled")

    def start(*args):
        with (tmp_path / "log").open("w") as log:
            options = {"cwd": tmp_path, "env": env, "stdout": log, "stderr": log}
            started.append(
                subprocess.Popen([sys.executable, *args], start_new_session=True, **options)
            )
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.wait()
        print((tmp_path / "log").read_text())


@pytest.fixture
def serve(start):
    return lambda *flags, target="app:worker": start("-m", "reparto", target, *flags)


async def marked(path):
    await until(path.exists)
    return int(path.read_text())


def is_gone(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


async def status_of(process):
    await until(lambda: process.poll() is not None)
    return process.returncode


def call(balancer, method, request, response, streams=False):
    with grpc.insecure_channel(balancer.address) as channel:
        kind = channel.unary_stream if streams else channel.unary_unary
        stub = kind(f"/reparto.v1.TaskService/{method}", type(request).SerializeToString)
        answer = stub(request, timeout=PATIENCE)
        return [response.FromString(each) for each in (answer if streams else [answer])]


async def test_parent_warns_if_all_processes_wait_for_their_worker(start, client, tmp_path):
    (tmp_path / "waiting.py").write_text(
        "from reparto import Context, Worker\n"
        "from reparto._worker import own_calls\n"
        "own_calls._DEADLOCK_AFTER = 0.1\n"
        "worker = Worker()\n"
        "@worker.task('thumb')\n"
        "def thumb(): pass\n"
        "@worker.task('album')\n"
        "def album(ctx: Context): ctx.sync_client.submit('thumb')\n"
    )
    for _ in range(2):
        await client.enqueue("album")
    start("-m", "reparto", "waiting:worker", "--processes=2")
    await until(lambda: "all 2 slots have waited" in (tmp_path / "log").read_text())


async def test_death_fails_only_its_own_attempt(serve, balancer, client, tmp_path):
    serve("--processes=2", "--max-memory=150MiB")
    innocent = await client.enqueue("hold", "innocent")
    neighbour = await marked(tmp_path / "innocent")
    for how, message, stack in [
        ("segfault", "PROCESS_DIED: .* by SIGSEGV", " in crash"),
        ("exit", "PROCESS_DIED: .* status 3", ""),
        ("memory", "MEMORY_EXCEEDED: .* limit of 150.0 MiB", ""),
        ("bug", "PANIC: ValueError: bug", "raise ValueError(how)"),
    ]:
        with pytest.raises(TaskFailed, match=message):
            await client.run("crash", how, id=how)
        [got] = call(balancer, "GetTask", pb.GetTaskRequest(task_id=how), pb.GetTaskResponse)
        [attempt] = got.task.attempts
        assert stack in attempt.failure.stack and "_threads.py" not in attempt.failure.stack
    assert await client.run("second-time", returns=int) == 2
    (tmp_path / "release").touch()
    assert await client.wait(innocent, returns=int) == neighbour
    assert len((await client.get(innocent)).attempts) == 1
    log = (tmp_path / "log").read_text()
    assert log.count("hook ProcessDied") == 4 and log.count("hook ValueError") == 1
    assert "raise ValueError(how)" in log


async def test_cancel_and_timeout_end_only_a_process_that_is_stuck(serve, client, tmp_path):
    serve("--processes=1")
    for function in "tidy", "stuck":
        task = await client.enqueue(function)
        pid = await marked(tmp_path / function)
        await client.cancel(task)
        assert (await client.submit("pid", returns=int) != pid) == is_gone(pid)
        assert is_gone(pid) == (function == "stuck")
    grandchild = await marked(tmp_path / "grandchild")
    await until(lambda: is_gone(grandchild))
    assert (tmp_path / "tidied").exists()
    assert "of stuck has not stopped after CANCELLED" in (tmp_path / "log").read_text()
    with pytest.raises(TaskFailed, match="ATTEMPT_TIMEOUT"):
        await client.run("stuck", attempt_timeout="200ms", max_attempts=1)
    await client.submit("pid")


@pytest.mark.parametrize("function", ["stuck", "blocking"])
async def test_log_shows_where_a_killed_handler_was(serve, client, tmp_path, function):
    serve("--processes=1")
    for _ in range(5):  # on a busy machine, the process may be killed before it has written
        task = await client.enqueue(function)
        await marked(tmp_path / function)
        await client.cancel(task)
        await client.submit("pid")
        if f" in {function}\n" in (log := (tmp_path / "log").read_text()):
            break
        (tmp_path / function).unlink()
    assert f" in {function}\n" in log and "_threads.py" not in log


async def test_slots_match_the_processes_and_max_tasks_replaces_them(serve, client, tmp_path):
    serve("--processes=2", "--max-tasks=2", target="app:make")
    tasks = [await client.enqueue("hold", name) for name in "abcde"]
    assert await marked(tmp_path / "a") != await marked(tmp_path / "b")
    assert not (await client.get(tasks[2])).attempts
    (tmp_path / "release").touch()
    pids = [await client.wait(task, returns=int) for task in tasks]
    assert max(map(pids.count, pids)) == 2


async def test_output_and_logs_come_from_a_child(serve, balancer, client, tmp_path):
    serve("--processes=1")
    result = await client.run("talk", id="t", key="acme", priority=2, metadata={"tag": "1"})
    assert result == b"[acme/2]"
    with pytest.raises(TaskFailed):
        await client.run("crash", "segfault", id="c")

    def items(id):
        request = pb.ReadOutputRequest(task_id=id)
        responses = call(balancer, "ReadOutput", request, pb.ReadOutputResponse, streams=True)
        return [item for response in responses for item in response.items]

    assert [item.data[0] for item in items("t") if item.data] == list(range(40))
    assert [item.log for item in items("t") if item.log] == ["INFO app: hello log"]
    assert [i.progress.percent for i in items("t") if i.HasField("progress")][-1] == 100
    assert [item.log for item in items("c") if item.log] == ["last words"]
    assert items("c")[-1].progress.message == "decoding"
    assert (tmp_path / "log").read_text().count("INFO app: hello log") == 1


class TestWithBlobs:
    @pytest.fixture
    def flags(self, tmp_path):
        return [f"--blobs=file:{tmp_path}/blobs", "--http=127.0.0.1:0"]

    async def test_child_has_large_payloads_inputs_and_a_client(self, serve, client):
        serve("--processes=1")
        join = await client.run("parent", 5 << 20, returns=str)
        expected = hashlib.sha256(b"a" * (5 << 20) + b"b").hexdigest()
        assert await client.wait(join, returns=str) == expected


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
async def test_signal_to_every_process_drains(serve, client, tmp_path, number):
    worker = serve("--processes=1")
    task = await client.enqueue("hold", "held")
    child = await marked(tmp_path / "held")
    os.killpg(worker.pid, number)
    os.kill(child, number)  # as systemd does
    await until(lambda: "is stopping" in (tmp_path / "log").read_text())
    (tmp_path / "release").touch()
    assert await client.wait(task, returns=int) == child
    assert await status_of(worker) == 0 and is_gone(child)


@pytest.mark.parametrize("more", [[], ["--reload"]])
async def test_kill_leaves_no_orphan(serve, client, tmp_path, more):
    worker = serve("--processes=1", *more)
    await client.enqueue("stuck")
    pids = await marked(tmp_path / "stuck"), await marked(tmp_path / "grandchild")
    worker.kill()
    await until(lambda: all(map(is_gone, pids)))


async def test_processes_that_no_longer_start_end_the_worker(serve, client, tmp_path):
    worker = serve("--processes=1", "--max-tasks=1")
    first = await client.enqueue("hold", "held")
    await marked(tmp_path / "held")
    second = await client.enqueue("pid")
    (tmp_path / "broken").touch()
    (tmp_path / "release").touch()
    await client.wait(first)
    assert await status_of(worker) == 1
    assert (tmp_path / "starts").read_text() == "....."
    assert "ImportError: a bad deploy" in (tmp_path / "log").read_text()
    assert not (await client.get(second)).done


SCRIPT = """
import os, reparto
worker = reparto.Worker(processes=1)
worker.task("ask")(lambda: f"one {os.getppid()}")
"""


@pytest.mark.parametrize(
    "end", ["worker.run()", "if __name__ == '__main__': __import__('asyncio').run(worker.serve())"]
)
async def test_script_has_processes(start, client, tmp_path, end):
    (tmp_path / "script.py").write_text(SCRIPT + end)
    script = start("script.py")
    assert await client.submit("ask", returns=str) == f"one {script.pid}"


@pytest.mark.parametrize(
    "end, command",
    [
        ("worker.run()", "script.py"),
        ("logging.basicConfig()", "-m reparto script --log-level=info"),
    ],
)
async def test_child_logs_at_the_level_of_its_parent(start, client, tmp_path, end, command):
    (tmp_path / "script.py").write_text(
        "import logging, reparto\n"
        "worker = reparto.Worker(processes=1, capture_logs=True)\n"
        f"worker.task('say')(lambda: logging.getLogger('shop').info('sold'))\n{end}"
    )
    start(*command.split())
    task = await client.enqueue("say")
    assert [item.log async for item in client.output(task)] == ["INFO shop: sold"]


@pytest.mark.parametrize(
    "end, message",
    [
        ("__import__('asyncio').run(worker.serve())", "the import starts a worker"),
        ("if __name__ == '__main__': worker.task('b')(lambda: 1); worker.run()", "handler for b"),
        ("if __name__ != '__main__': os._exit(7)\nworker.run()", "exited with status 7"),
        ("[worker, (worker := None)][0].run()", "in a variable at the top level"),
    ],
)
async def test_script_that_children_cannot_import_is_refused(start, tmp_path, end, message):
    (tmp_path / "script.py").write_text(SCRIPT + end)
    assert await status_of(start("script.py")) == 1
    assert message in (tmp_path / "log").read_text()


@pytest.mark.parametrize("from_code", [False, True])
async def test_reload_follows_edits_and_outlasts_a_syntax_error(start, client, tmp_path, from_code):
    text = SCRIPT + "worker.run(reload=True)" if from_code else SCRIPT.replace("processes=1", "")
    (script := tmp_path / "script.py").write_text(text)
    worker = start(*(["script.py"] if from_code else ["-m", "reparto", "script", "--reload"]))
    assert (await client.submit("ask")).startswith(b"one")
    script.write_text("def (")
    await until(lambda: "waiting for a file to change" in (tmp_path / "log").read_text())
    script.write_text(text.replace("one", "two"))
    assert (await client.submit("ask")).startswith(b"two")
    os.killpg(worker.pid, signal.SIGINT)
    assert await status_of(worker) == 0


async def test_span_of_a_child_continues_the_trace(start, client, tmp_path):
    pytest.importorskip("opentelemetry.sdk.trace")
    (tmp_path / "script.py").write_text(
        "from opentelemetry.sdk.trace import TracerProvider, export\n"
        "provider = TracerProvider()\n"
        "provider.add_span_processor(export.BatchSpanProcessor(export.ConsoleSpanExporter()))"
        + SCRIPT.replace("processes=1", "processes=1, tracer_provider=provider")
        + "worker.run()"
    )
    script = start("script.py")
    await client.submit("ask", metadata={"traceparent": f"00-{'ab' * 16}-{'cd' * 8}-01"})
    script.terminate()
    assert await status_of(script) == 0
    log = (tmp_path / "log").read_text()
    assert "process ask" in log and "ab" * 16 in log


@pytest.mark.parametrize(
    "args, message",
    [
        ("absent:worker --reload", "there is no module 'absent'"),
        ("app.py", "give MODULE:ATTRIBUTE"),
        ("app:wroker", "did you mean app:worker?"),
        ("app:os", "is of type module"),
        ("app --processes=0", "invalid --processes 0"),
        ("app --processes=1 --max-memory=lots", "invalid --max-memory 'lots'"),
        ("app --max-tasks=5", "set --processes too"),
    ],
)
async def test_mistake_in_the_command_gets_a_clear_error(start, tmp_path, args, message):
    assert await status_of(start("-m", "reparto", *args.split())) == 2
    log = (tmp_path / "log").read_text()
    assert message in log and "Traceback" not in log


@pytest.mark.parametrize(
    "options",
    [{"max_tasks": 0}, {"max_memory": 500}, {"max_memory": "5 parsecs"}, {"slots": 3}],
)
def test_invalid_argument_is_refused(options):
    with pytest.raises(ValueError, match=next(iter(options))):
        Worker(processes=2, **options)


@pytest.mark.parametrize(
    "first",
    ["import socket; socket.setdefaulttimeout(30)", "import gevent.monkey as m; m.patch_all()"],
)
async def test_child_works_with_sockets_that_do_not_block(serve, client, tmp_path, first):
    (tmp_path / "script.py").write_text(first + SCRIPT)
    serve(target="script")
    for _ in range(2):
        assert (await client.submit("ask", b"x" * (1 << 20))).startswith(b"one")


async def test_task_uses_no_attempt_while_its_process_is_replaced(serve, client, tmp_path):
    wait = "import time\nwhile os.path.exists('slow'): time.sleep(0.01)"
    (tmp_path / "script.py").write_text(SCRIPT + "worker.task('die')(lambda: os._exit(1))\n" + wait)
    serve(target="script")
    await client.submit("ask")
    (tmp_path / "slow").touch()
    with pytest.raises(TaskFailed):
        await client.submit("die")
    task = await client.enqueue("ask", attempt_timeout=3, max_attempts=1)
    async for change in client.watch([task]):
        if (info := await client.get(change.task.id)).done or len(info.attempts) > 1:
            break
    (tmp_path / "slow").unlink()
    await client.wait(task)


HOOKS = """
import logging, sys
logging.getLogger("shop").addHandler(logging.StreamHandler(sys.stdout))
worker.task("say")(lambda: logging.getLogger("shop").warning("sold"))
for name in "start", "stop", "process_start", "process_stop":
    getattr(worker, "on_" + name)(lambda name=name: print(name, __name__, flush=True))
worker.run()
"""


async def test_hooks_and_log_handlers_run_once_and_in_their_process(start, client, tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT + HOOKS)
    script = start("script.py")
    await client.submit("say")
    script.terminate()
    assert await status_of(script) == 0
    assert (tmp_path / "log").read_text().splitlines() == [
        *("start __main__", "process_start __mp_main__", "sold"),
        *("process_stop __mp_main__", "stop __main__"),
    ]


@pytest.mark.parametrize(
    "option, hook, message",
    [
        ("", "1 / 0", "ZeroDivisionError"),
        ("start_timeout=0.2", "__import__('time').sleep(300)", "start_timeout of 0.2 s"),
    ],
)
async def test_child_that_does_not_get_ready_ends_the_worker(
    start, tmp_path, option, hook, message
):
    end = f"worker.on_process_start(lambda: {hook})\nworker.run()"
    (tmp_path / "script.py").write_text(SCRIPT.replace("=1", f"=1, {option}") + end)
    assert await status_of(start("script.py")) == 1
    assert message in (tmp_path / "log").read_text()


async def test_signal_to_a_childs_program_gives_the_task_back(serve, client, tmp_path):
    worker = serve("--processes=1")
    task = await client.enqueue("program")
    os.kill(await marked(tmp_path / "program"), signal.SIGTERM)
    worker.terminate()
    assert await status_of(worker) == 0
    assert not (await client.get(task)).done


async def test_run_continues_at_its_next_step_after_a_death(serve, client):
    serve("--processes=1")
    assert await client.run("run", id="a") == b"yes"
    reasons = [each.reason for each in (await client.get("a")).attempts]
    assert reasons[:2] == ["PROCESS_DIED", "SUSPENDED"]


async def test_child_gets_signals_and_pages_and_names_its_step(serve, client, tmp_path):
    serve("--processes=1")
    await client.enqueue("listen", id="a")
    for _ in range(5):
        await client.send("a", "part", bytes(1 << 20))
    info = await until_task(client, "a", lambda info: info.running_step)
    assert info.running_step.name == "reply"
    (tmp_path / "release").touch()
    await until_task(client, "a", lambda info: info.awaited_signals)
    await client.send("a", "part", b"x")
    assert await client.wait("a", returns=int) == (5 << 20) + 1
    assert [(item.step, item.text) async for item in client.output("a")] == [("reply", "part")]


async def test_child_repeats_and_reports_a_failure_after_an_unreadable_error(serve, client):
    serve("--processes=1")
    assert len(await client.run("batch", id="a")) == 32
    [failed] = (await client.get("a", steps=True)).failed_steps
    assert (failed.name, failed.error_type, failed.kept) == ("mail", "ZeroDivisionError", False)


async def test_caught_failure_stays_after_a_wait(serve, client):
    serve("--processes=1")
    assert await client.run("saga", id="a") == b"released, True"
    assert (await client.get("a")).attempt > 1


@pytest.mark.parametrize("flags", [["--heartbeat=1s"]])
async def test_step_of_an_attempt_that_was_given_up_does_not_begin(
    balancer, serve, client, tmp_path
):
    parent = serve("--processes=1")
    await client.enqueue("late", id="a")
    await marked(tmp_path / "between")
    parent.send_signal(signal.SIGSTOP)
    (other := Worker(balancer.address)).task("late")(lambda: None)
    async with other:
        await client.wait("a")
    (tmp_path / "release").touch()
    parent.send_signal(signal.SIGCONT)
    await marked(tmp_path / "left")
    assert not (tmp_path / "charged").exists()


EMITTER = """
from reparto import Context, Worker

worker = Worker()

def emits(ctx: Context) -> None:
    ctx.emit("a")
    ctx.emit("b")

for name in "job", "first", "second":
    worker.task(name)(emits)
"""


@pytest.mark.parametrize("flag", ["--log-level=warning", "--processes=2"])
async def test_emit_in_a_call_warns_once_for_each_function(
    serve: Any, client: Client, tmp_path: Path, flag: str
) -> None:
    (tmp_path / "emitter.py").write_text(EMITTER)
    serve(flag, target="emitter:worker")
    await client.run("job")
    for name in "first", "second":
        await asyncio.gather(*(client.submit(name) for _ in range(6)))
    warned = re.findall(r"of (\w+), emitted .* run or enqueue", (tmp_path / "log").read_text())
    assert warned == ["first", "second"]


async def test_handler_in_a_process_streams_to_its_caller(serve: Any, client: Client) -> None:
    serve("--processes=1")
    answer = client.stream("talk", key="acme")
    assert [piece.data async for piece in answer] == [bytes([i]) * 16384 for i in range(40)]
    assert await answer.result() == b"acme/3"
