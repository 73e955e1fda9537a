"""The action `handler`, for the driver."""

import asyncio
import builtins
from collections.abc import Callable
from typing import Any

import reparto

Call = dict[str, Any]
Group: type[Exception] = getattr(builtins, "ExceptionGroup", Exception)  # since Python 3.11


class Response:
    def __init__(self, status: int) -> None:
        self.status = status


class ExamBusy(Exception):
    pass


class ExamDeclined(Exception):
    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.response = Response(402)


#: By function.
POLICIES = {"exam.retry-busy": ExamBusy, "exam.retry-all": Exception}


class Handler:
    """One pass. `began` gets the name of each step whose function begins."""

    def __init__(self, ctx: reparto.Context, began: Callable[[str], object]) -> None:
        self._ctx, self._began = ctx, began
        self._caught: list[Exception] = []
        self._keys: list[str] = []

    async def run(self, calls: list[Call]) -> str:
        for call in calls:
            await self._make(call)
        return ",".join(self._keys)

    async def _make(self, call: Call) -> None:
        ctx, name = self._ctx, call.get("name", "")
        match call["do"]:
            case "step":
                await self._step(call)
            case "try":
                await self._try(call)
            case "all":
                await self._all(call["calls"])
            case "raise":
                if self._caught:
                    raise self._error(call["value"], call.get("message", ""))
            case "sleep":
                await ctx.sleep_durably(name, call.get("after_ms", 0) / 1000)
            case "checkpoint":
                await ctx.checkpoint(name, call.get("value", ""))
            case "progress":
                ctx.progress(call.get("n", 0))
            case "count":
                await ctx.checkpoint(name, ctx.saved(name, 0) + 1)
            case _:
                raise ValueError(f"unknown call {call}")

    async def _step(self, call: Call) -> None:
        def function() -> str:
            self._began(call["name"])
            if kind := call.get("error"):
                raise (ExamBusy if kind == "busy" else ExamDeclined)(call.get("message", ""))
            return self._ctx.step_key() if call.get("key") else ""

        options: Any = {name: call[name] for name in ("attempts", "decision") if name in call}
        if call.get("backoff_ms"):
            options["backoff"] = call["backoff_ms"] / 1000
        value = await self._ctx.step(call["name"], function, **options)
        if call.get("key"):
            self._keys.append(value)

    async def _try(self, call: Call) -> None:
        try:
            await self.run(call["calls"])
        except (ExamBusy, ExamDeclined) as error:
            if status := call.get("status"):
                if not isinstance(error, ExamDeclined) or error.response.status != status:
                    raise
            if call.get("collect"):
                self._caught.append(error)
            await self.run(call.get("else", []))
        else:
            await self.run(call.get("then", []))

    async def _all(self, calls: list[Call]) -> None:
        for outcome in await asyncio.gather(*map(self._make, calls), return_exceptions=True):
            if isinstance(outcome, ExamBusy | ExamDeclined):
                self._caught.append(outcome)
            elif outcome is not None:
                raise outcome

    def _error(self, kind: str, message: str) -> Exception:
        last, wrapper = self._caught[-1], RuntimeError("failed")
        wrapper.__cause__ = last
        errors: dict[str, Callable[[], Exception]] = {
            "first": lambda: self._caught[0],
            "last": lambda: last,
            "wrap": lambda: wrapper,
            "quote": lambda: RuntimeError(f"failed: {last}"),
            "group": lambda: Group("failed", self._caught),
            "retry": lambda: reparto.Retry(message),
            "fail": lambda: reparto.Fail(message, reason="GAVE_UP"),
            "snooze": lambda: reparto.Snooze(1),
            "busy": lambda: ExamBusy(message),
            "bug": lambda: RuntimeError(message),
        }
        return errors[kind]()
