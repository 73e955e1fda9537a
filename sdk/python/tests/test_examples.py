import asyncio
import re
import runpy
import shutil

import pytest
from conftest import SDK, output

from reparto import Client
from reparto.testing import FakeSyncClient


def test_examples_run_with_the_installed_package(balancer, python, tmp_path):
    source, site = tmp_path / "source", tmp_path / "site"
    shutil.copytree(SDK, source, ignore=shutil.ignore_patterns(".*", "__pycache__"))
    offline = "--no-index", "--no-deps", "--no-build-isolation", "--no-compile"
    output(python("-m", "pip", "install", *offline, "--target", site, source))
    assert (site / "reparto/py.typed").exists() and (site / "reparto/v1/task_pb2.pyi").exists()

    worker = python("examples/worker.py", balancer.address, path=site)
    assert output(python("examples/client.py", balancer.address, path=site)).splitlines() == [
        "submit: 6",
        "at once: [0, 2, 4, 6]",
        "enqueue and wait: 9",
        "failed: invalid payload for add_slowly: $[1]: expected int, got str",
        "without asyncio: 30",
    ]
    worker.terminate()
    output(worker)


@pytest.mark.parametrize(
    "flags", [["--legacy-clients=127.0.0.1:0", "--legacy-workers=127.0.0.1:0"]]
)
def test_old_and_new_programs_work_together(balancer, python):
    def start(age, role, *tasks):
        port = "grpc" if age == "new" else f"legacy_{role}s"
        return python(f"examples/moving/{age}_{role}.py", balancer.addresses[port], *tasks)

    for worker_age in "old", "new":
        worker = start(worker_age, "worker")
        for client_age in "old", "new":
            printed = output(start(client_age, "client", "1,2,3,4,5", "1,abc"))
            assert printed == "15\nERROR: invalid literal for int() with base 10: 'abc'\n"
        worker.terminate()
        worker.wait()


def snippets(path):
    found = re.findall(r"```python\n(.*?)```", path.read_text(), re.DOTALL)
    assert found
    return found


def test_moving_guide_quotes_the_examples():
    programs = "".join(path.read_text() for path in SDK.glob("examples/moving/*.py"))
    for snippet in snippets(SDK / "../../docs/guides/text-protocol.md"):
        assert snippet in programs


def test_readme_runs(balancer, python, tmp_path):
    worker, client, *others = (
        snippet.replace("localhost:9090", balancer.address)
        for snippet in snippets(SDK / "README.md")
        + snippets(SDK / "../../docs/reference/python.md")
    )
    serving = python("-c", worker)
    assert output(python("-c", client)) == "6\n9\n30\n"
    serving.terminate()
    output(python("-c", "\n".join([worker.replace("worker.run()", "pass"), *others]), cwd=tmp_path))


def test_example_of_a_stream_runs(balancer, python):
    printed = output(python("examples/stream.py", balancer.address))
    assert printed == "HELLO.\nGOODBYE.\nsentences: 2\nAGAIN.\nsentences: 1\n"


def test_examples_of_steps_run(balancer, python, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    rows, order, agent, saga = (
        python(f"examples/steps/{n}.py") for n in ("import_rows", "order", "agent", "saga")
    )
    with Client.sync(balancer.address) as client:
        client.answer(*order.stdout.readline().split()[-2:])
    assert output(order) == "paid 40 EUR\n"
    assert (
        re.findall(r"(?:stored crm-|imported )(\d+)", output(rows)) == "0 100 200 300 350".split()
    )
    assert output(saga) == "card declined\nstock released\nsorry, no lamp\n"
    answer = "It is sunny in Lisbon."
    assert output(agent) == f"I will look it up. {answer} \nanswer: {answer}\n"


def test_examples_of_signals_run(balancer, python, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    chat, trial = (python(f"examples/steps/{name}.py") for name in ("chat", "trial"))
    assert output(chat).splitlines() == [
        "You asked: Where is my parcel?",
        "You asked: Can I change the address?",
        "closed the ticket of ada",
    ]
    assert output(trial) == "to ada: your trial has begun\nada has paid for the yearly plan\n"


def test_examples_of_signals_time_out_in_the_fake(capsys):
    chat, trial = (runpy.run_path(SDK / f"examples/steps/{n}.py") for n in ("chat", "trial"))
    with FakeSyncClient(chat["worker"], trial["worker"], check_replay=True) as fake:
        assert fake.run("chat", "ada") == b""
        assert fake.run("trial", "ada") == b"the trial of ada has ended"
    assert capsys.readouterr().out == "to ada: your trial has begun\nto ada: three days are left\n"


def test_payment_is_charged_once_across_a_retry_from_a_name(balancer, python, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    verbs = [line.split()[0] for line in output(python("examples/steps/payment.py")).splitlines()]
    assert verbs == ["reserved", "charged", "released", "reserved", "sold"]


async def test_chat_cancelled_between_two_rounds_closes_its_ticket(balancer, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    example, between = runpy.run_path(SDK / "examples/steps/chat.py"), asyncio.Event()

    @example["worker"].middleware
    async def hold_second_round(ctx, payload, call_next):
        if (await ctx.client.get(ctx.task_id)).begun_again:
            between.set()
            await asyncio.Event().wait()
        return await call_next(ctx, payload)

    async with Client() as client:
        await example["open_chat"](client, "chat", "ada")
        for number in range(100):
            await client.send("chat", "message", str(number))
        async with example["worker"]:
            await between.wait()
            assert (await client.get("chat-close")).attempt == 0
            await client.cancel("chat")
            assert await client.wait("chat-close") == b"closed the ticket of ada"


def test_chat_answers_each_message_across_its_lives():
    with FakeSyncClient(runpy.run_path(SDK / "examples/steps/chat.py")["worker"]) as fake:
        id = fake.enqueue("chat", "ada")
        for number in range(201):
            fake.send(id, "message", str(number))
        assert [item.text for item in fake.output(id)] == [f"You asked: {n}" for n in range(201)]
        assert fake.get(id).begun_again == 2
