"""Tests that the worker logs a durable task's failure whenever the SDK itself has raised it."""

import asyncio
import re
from types import SimpleNamespace
from typing import Any

import pytest
from conftest import SDK, until
from runs import Runs, error_of, runs_fixture

from reparto import Context, Fail, Retry, Worker, _log_limit, testing
from reparto._worker.failure_log import REMEDIES

__all__ = ["runs_fixture"]

UNLOGGED = {
    "CANCELLED": "a caller has asked for it, or the task runs again",
    "HANDLER_ERROR": "the handler's own",
    "NOT_BEGUN": "the call returns to the queue",
    "NOT_DURABLE": "the task was submitted",
    "RPC_STATUS": "the method's own",
}


def test_each_reason_that_the_worker_names_has_a_remedy() -> None:
    contract = (SDK.parent.parent / "proto/reparto/v1/reason.proto").read_text()
    reasons = set(re.findall(r"^  (\w+) = \d+;", contract, re.MULTILINE))
    parts = "_worker/*", "_steps/*", "_processes/*", "_agents/*", "_errors", "django/_attempt"
    source = "".join(f.read_text() for part in parts for f in SDK.glob(f"reparto/{part}.py"))
    made = set(re.findall(r'(?:reason ?= ?|fail\()"([A-Z_]+)"', source))
    made |= set(re.findall(r"// From an SDK.*?\n  (\w+) = ", contract, re.DOTALL))
    assert len(made) > 15 and REMEDIES.keys() <= reasons
    assert (made & reasons) - REMEDIES.keys() == set(UNLOGGED)
    assert not re.findall(r"(?:raise |return |abort\()Fail\(.*", source), "use sdk_fail"


async def reuse_a_name(ctx: Context) -> None:
    await ctx.step("name", lambda: 1)
    await ctx.sleep_durably("name", 1)


async def return_too_much(ctx: Context) -> bytes:
    return b"secret" * 600_000


async def hang() -> None:
    await asyncio.Event().wait()


CAUSES = {
    "ATTEMPT_TIMEOUT": lambda ctx: hang(),
    "DEPENDENCY_FAILED": lambda ctx: ctx.call("child", "decline"),
    "INVALID_STEP": lambda ctx: ctx.step("secret\n", lambda: 1),
    "NOTES_TOO_LARGE": lambda ctx: ctx.step("large", lambda: "secret" * 600_000),
    "PAYLOAD_TOO_LARGE": lambda ctx: ctx.call("child", "decline", b"secret" * 600_000),
    "RESULT_TOO_LARGE": return_too_much,
    "STEP_NAME_REUSED": reuse_a_name,
    "STEP_TIMEOUT": lambda ctx: ctx.step("slow", hang, timeout=0.01),
    "STEP_VALUE_INVALID": lambda ctx: ctx.step("value", lambda: "secret", returns=int),
    "WAIT_TIMEOUT": lambda ctx: ctx.receive("wait", "never", timeout=0.01),
}


@pytest.mark.parametrize("reason", CAUSES)
async def test_a_failure_of_the_sdk_has_one_line(runs: Runs, caplog: Any, reason: str) -> None:
    @runs.worker.task("decline")
    async def decline() -> None:
        raise Fail("secret")

    async def main(ctx: Context) -> Any:
        return await CAUSES[reason](ctx)

    def lines() -> list[str]:
        return [line for line in caplog.messages if " failed" in line]

    timeout = 0.2 if reason == "ATTEMPT_TIMEOUT" else None
    error = await error_of(runs.run(main, max_attempts=1, attempt_timeout=timeout))
    await until(lines)
    [line] = lines()
    assert error.reason == reason and "secret" not in caplog.text
    assert "--max-payload" in error.message or not reason.endswith("TOO_LARGE")
    assert re.fullmatch(f'task main of main failed.*; {reason}: .+; see "reparto get main"', line)


@pytest.mark.parametrize("error", [Fail(), Fail(reason="INVALID_PAYLOAD"), Retry()])
async def test_the_handlers_own_verdict_has_none(caplog: Any, error: Exception) -> None:
    worker = Worker()

    @worker.job("job")
    async def job(ctx: Context) -> None:
        raise error if ctx.attempt == 1 else Fail(reason="DECLINED")

    await error_of(testing.FakeClient(worker).run(job))
    assert not caplog.messages


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now=0, monotonic=lambda: clock.now)
    monkeypatch.setattr(_log_limit, "time", clock)
    return clock


async def test_many_failures_have_few_lines(caplog: Any, clock: SimpleNamespace) -> None:
    worker = Worker()

    @worker.job("rare")
    @worker.job("frequent")
    async def job(number: int) -> None:
        pass

    client = testing.FakeClient(worker)
    for name in ["frequent"] * 120 + ["rare"]:
        await error_of(client.run(name, "text"))
    assert len(caplog.messages) == 6
    assert "(100 like this" in caplog.messages[4] and "of rare" in caplog.messages[5]


def test_the_limit_holds_for_any_number_of_kinds(clock: SimpleNamespace) -> None:
    limit = _log_limit.LogLimit()
    assert sum(limit.admit(kind) is not None for kind in range(10_000)) == 106
    clock.now += 60
    assert limit.admit("later") == ""
