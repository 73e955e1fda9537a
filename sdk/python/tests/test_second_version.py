"""Tests an application's deploy and rollback while jobs from its old version are unfinished."""

from datetime import datetime, timezone

import pytest
from conftest import until, until_task

from reparto import Backoff, State, TaskFailed

SHARED = """
from dataclasses import dataclass
from datetime import datetime
from reparto import Context, Worker, current_context

worker = Worker()

def do(effect, value=None):
    with open("effects", "a") as effects:
        effects.write(f"{current_context().task_id} {effect}\\n")
    return value

@worker.job("undo")
def undo() -> None:
    do("undo")

async def pay(ctx, value, **options):
    await ctx.on_abort("undo", undo)
    try:
        await ctx.step("first", lambda: do("first bank", value), **options)
    except Exception:
        await ctx.step("second", lambda: do("second bank"))
    await ctx.receive("approval", "approve")
    await ctx.step("ship", lambda: do("ship"))
"""

RESERVATION = """
from dataclasses import dataclass

@dataclass
class Reservation:
    code: str
"""

FIRST = """
from stock import Reservation

@dataclass
class User:
    name: str
    fax: str

@worker.job("mail.welcome")
def welcome(user: User) -> None:
    do("welcome")

@worker.job("invoice")
def invoice(user: User) -> None:
    do("invoice")

@worker.job("required")
async def required(ctx: Context) -> None:
    await pay(ctx, User("secret", ""), returns=User)

@worker.job("moved")
async def moved(ctx: Context) -> None:
    await pay(ctx, Reservation("secret"))

@worker.job("edited")
async def edited(ctx: Context) -> int:
    await ctx.step("fax", lambda: do("fax"))
    await pay(ctx, User("secret", ""), returns=User)
    return 1
"""

SECOND = """
from inventory import Reservation

@dataclass
class User:
    name: str
    language: str = "en"

@dataclass
class Customer:
    name: str
    country: str

@worker.job("mail.welcome")
@worker.job("user.welcome")
def welcome(user: User) -> None:
    do("welcome")

@worker.job("sign-up")
async def sign_up(ctx: Context) -> None:
    await ctx.client.enqueue(welcome, User("secret"), id="new-name")

@worker.job("invoice")
def invoice(customer: Customer) -> None:
    do("invoice")

@worker.job("required")
async def required(ctx: Context) -> None:
    await pay(ctx, Customer("secret", "es"), returns=Customer)

@worker.job("moved")
async def moved(ctx: Context) -> None:
    await pay(ctx, Reservation("secret"))

@worker.job("edited")
async def edited(ctx: Context) -> int:
    if ctx.enqueued_at >= datetime.fromisoformat(DEPLOYED):
        await ctx.step("screen", lambda: do("screen"))
    await pay(ctx, User("secret"), returns=User)
    await ctx.step("survey", lambda: do("survey"))
    return 2
"""

PATIENT = {"max_attempts": 100, "backoff": Backoff("100ms", maximum="1s")}


@pytest.mark.parametrize("options", [[], ["--processes=1"]])
async def test_nothing_repeats_and_each_job_finishes_or_is_logged(
    balancer, client, python, tmp_path, monkeypatch, options
):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    log = tmp_path / "log"
    for module in "stock", "inventory":
        (tmp_path / f"{module}.py").write_text(RESERVATION)

    def deploy(code):
        (tmp_path / "app.py").write_text(SHARED + code)
        with log.open("a") as file:
            return python("-m", "reparto", "app:worker", *options, cwd=tmp_path, stderr=file)

    def stop(worker):
        worker.terminate()
        assert worker.wait() == 0

    worker, runs = deploy(FIRST), ["required", "moved", "edited"]
    for name in runs:
        await client.enqueue(name, id=name, **PATIENT)
        await until_task(client, name, lambda info: info.state is State.SCHEDULED)
    stop(worker)
    await client.enqueue("mail.welcome", {"name": "secret", "fax": ""}, id="old-name")
    await client.enqueue("invoice", {"name": "secret", "fax": ""}, id="invoice")

    worker = deploy(f"DEPLOYED = '{datetime.now(timezone.utc)}'" + SECOND)
    await client.run("sign-up")
    await client.enqueue("edited", id="later")
    for id in *runs, "later":
        await client.send(id, "approve")
    assert await client.wait_many(["edited", "later"], returns=int) == [2, 2]
    await client.wait_many(["old-name", "new-name"])
    renamed = await client.get("new-name")
    assert (renamed.function, renamed.max_attempts) == ("user.welcome", 20)
    with pytest.raises(TaskFailed, match="INVALID_PAYLOAD"):
        await client.wait("invoice")
    lines = [f"task {name} of {name} failed" for name in ("required", "moved", "invoice")]
    await until(lambda: all(line in log.read_text() for line in lines))
    stop(worker)
    assert "stock:Reservation is not imported" in log.read_text()
    assert "secret" not in log.read_text()

    worker = deploy(FIRST)
    await client.retry("invoice")
    await client.wait_many(["required", "moved", "invoice"])
    stop(worker)
    effects = {}
    for line in (tmp_path / "effects").read_text().splitlines():
        id, effect = line.split(" ", 1)
        effects.setdefault(id, []).append(effect)
    assert effects == {
        "required": ["first bank", "ship"],
        "moved": ["first bank", "ship"],
        "edited": ["fax", "first bank", "ship", "survey"],
        "later": ["screen", "first bank", "ship", "survey"],
        "old-name": ["welcome"],
        "new-name": ["welcome"],
        "invoice": ["invoice"],
    }
