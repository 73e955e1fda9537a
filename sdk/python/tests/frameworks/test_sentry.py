import json

import pytest

from reparto import Backoff

TRANSPORT = """
import functools, json, sentry_sdk

class ToFile(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open("events", "a") as file:
                file.write(json.dumps(event) + "\\n")

sentry_sdk.init = functools.partial(sentry_sdk.init, transport=ToFile())
"""

HANDLERS = """
import os

def act(ctx: reparto.Context, failures: int) -> None:
    if ctx.key:
        sentry_sdk.set_user({"id": ctx.key})
    sentry_sdk.add_breadcrumb(message=ctx.task_id)
    if ctx.task_id == "crash":
        os._exit(1)
    if ctx.task_id == "waits":
        ctx.call("child", "plain", 0, delay="100ms")
    if ctx.task_id == "slow":
        ctx.sleep(100)
    if ctx.task_id == "known":
        ctx.step("charge", lambda: open("/missing"))
    if ctx.attempt <= failures:
        raise reparto.Snooze("1ms") if ctx.task_id == "snooze" else ConnectionError()

worker.task("plain")(act)

@worker.task("retried", retry_on=ConnectionError)
async def retried(ctx: reparto.Context, failures: int) -> None:
    act(ctx, failures)
"""


def events(project):
    """Return the events by the ID of their task."""
    found = [json.loads(line) for line in (project.root / "events").read_text().splitlines()]
    by_task = {event["tags"]["reparto.task_id"]: event for event in found}
    assert len(by_task) == len(found)
    return by_task


@pytest.mark.parametrize("processes", [[], ["--processes=1"]])
def test_each_failed_task_is_one_event_with_its_own_scope(project, sync, processes):
    def run(function, payload, id, **options):
        sync.enqueue(function, payload, id=id, backoff=Backoff(initial="1ms"), **options)
        next(sync.as_completed([id]))

    project.append("tracked.py", TRANSPORT)
    project.add_guide("recipes.md")
    project.append("tracked.py", HANDLERS)
    worker = project.start("-m", "reparto", "tracked:worker", *processes)
    run("plain", 1, "known", key="ada")
    run("plain", 1, "anonymous")
    run("retried", 2, "recovers", key="bob")
    run("retried", 3, "exhausted", key="eve")
    run("plain", 1, "snooze", max_attempts=1)
    run("plain", 0, "waits", max_attempts=1)
    run("plain", "text", "invalid")
    last = "crash" if processes else "slow"
    run("plain", 0, last, max_attempts=1, attempt_timeout=None if processes else 1)
    worker.terminate()
    worker.wait()

    found = events(project)
    users = {id: event.get("user", {}).get("id") for id, event in found.items()}
    assert users == {"known": "ada", "exhausted": "eve"} | dict.fromkeys(
        ["anonymous", "invalid", last]
    )
    assert found["known"]["tags"]["reparto.step"] == "charge"
    assert "reparto.step" not in found["anonymous"]["tags"]
    event = found["exhausted"]
    assert (event["tags"]["reparto.attempt"], event["transaction"]) == (3, "retried")
    assert event["exception"]["values"][0]["type"] == "ConnectionError"
    assert [each["message"] for each in event["breadcrumbs"]["values"]] == ["exhausted"]


def test_worker_of_django_reports_by_itself(shop):
    shop.append("settings.py", TRANSPORT + "sentry_sdk.init()")
    shop.start("manage.py", "reparto_worker")
    failed = shop.shell(
        """
        from shop import tasks, tests
        tasks.flaky.enqueue(2).wait()
        print(tests.finished(tasks.flaky.enqueue(3)).id)
        """
    )
    assert [*events(shop)] == failed.split()


SLOW_TRANSPORT = """
import time
from sentry_sdk.worker import BackgroundWorker

class Slow(ToFile):
    worker = BackgroundWorker()

    def capture_envelope(self, envelope):
        self.worker.submit(lambda: time.sleep(0.05) or ToFile.capture_envelope(self, envelope))

    def flush(self, timeout, callback=None):
        self.worker.flush(60)

sentry_sdk.init = functools.partial(sentry_sdk.init, transport=Slow())
"""

ENDINGS = """
import asyncio, os, sys

DOWN = ConnectionError("the mail server is down")

@worker.task("equal")
def equal() -> None:
    raise DOWN.with_traceback(None)

@worker.task("stray")
async def stray() -> None:
    asyncio.get_running_loop().call_soon(sys.exit)
    await asyncio.Future()

worker.task("crash")(lambda: os._exit(1))
worker.task("hang")(lambda: time.sleep(100))
"""


@pytest.mark.parametrize("processes", [[], ["--processes=1"]])
def test_no_event_is_lost_if_failures_are_equal_or_a_process_ends(project, sync, processes):
    project.append("tracked.py", TRANSPORT + SLOW_TRANSPORT)
    project.add_guide("recipes.md")
    project.append("tracked.py", ENDINGS)
    worker = project.start("-m", "reparto", "tracked:worker", *processes)
    ids = [sync.enqueue(function) for function in ["stray", *["equal"] * 20]]
    if processes:
        ids += [sync.enqueue("crash"), sync.enqueue("hang", attempt_timeout=1, max_attempts=1)]
    assert all(outcome.error for outcome in sync.as_completed(ids))
    worker.terminate()
    assert worker.wait() == 0
    assert {*events(project)} == {*ids}
