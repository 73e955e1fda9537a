"""The calls of the action `run`, for the driver."""

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Any

import reparto

Call = dict[str, Any]


class TryError(Exception):
    """The ordinary error of a step."""


class Calls:
    """Those of one assignment. `began` gets the name of each step whose function begins."""

    def __init__(
        self, ctx: reparto.Context, released: asyncio.Event, began: Callable[[str], object]
    ) -> None:
        self._ctx, self._released, self._began = ctx, released, began
        self._children: dict[str, reparto.Child[Any]] = {}
        self._tries: Counter[str] = Counter()

    async def make_all(self, calls: list[Call]) -> str:
        return ",".join([await self._swallowing(call) for call in calls])

    async def _swallowing(self, call: Call) -> str:
        try:
            return await self._make(call)
        except (Exception, asyncio.CancelledError, reparto.Suspended) as error:
            if call.get("catch") and isinstance(error, reparto.WaitTimeout):
                return "timeout"
            if call.get("catch") and isinstance(error, reparto.InvalidSignal):
                return "invalid"
            if call.get("swallow"):
                return "swallowed"
            raise

    async def _make(self, call: Call) -> str:
        ctx, name, value = self._ctx, call.get("name", ""), str(call.get("value", ""))
        timeout = _seconds(call, "timeout_ms")
        match call["do"]:
            case "step":
                options = reparto.StepOptions(
                    attempts=call.get("attempts") or None,
                    backoff=_seconds(call, "backoff_ms"),
                    timeout=timeout,
                )
                return await ctx.step(name, lambda: self._step(call), returns=str, **options)
            case "emit":
                await ctx.emit(value)
            case "checkpoint":
                await ctx.checkpoint(name, value)
            case "saved":
                return ctx.saved(name, "-", returns=str)
            case "sleep":
                await ctx.sleep_durably(name, call.get("after_ms", 0) / 1000)
            case "on_abort":
                await ctx.on_abort(name, "exam.child", value)
            case "begin_again":
                await ctx.begin_again(value.encode())
            case "race":
                return await self._race(call["calls"])
            case "receive" if "signals" in call:
                signal = await ctx.receive(name, list(call["signals"]), timeout=timeout)
                return f"{signal.name}={signal.value(int)}"
            case "receive":
                return str(await ctx.receive(name, call["signal"], timeout=timeout, returns=int))
            case "close_inbox":
                unread = await ctx.close_inbox(name)
                return "+".join(f"{each.name}/{each.id}={each.value(int)}" for each in unread)
            case _:
                return await self._with_children(call, timeout)
        return "-"

    async def _race(self, calls: list[Call]) -> str:
        names = {asyncio.ensure_future(self._swallowing(call)): call["name"] for call in calls}
        done, losers = await asyncio.wait(names, return_when=asyncio.FIRST_COMPLETED)
        for loser in losers:
            loser.cancel()
        winner = next(task for task in names if task in done)
        return f"{names[winner]}:{winner.result()}"

    async def _with_children(self, call: Call, timeout: float | None) -> str:
        ctx, children = self._ctx, self._children
        name, value = call.get("name", ""), str(call.get("value", ""))
        match call["do"]:
            case "start":
                options: reparto.ChildOptions = {"manual": bool(call.get("manual"))}
                options["omit_result"] = bool(call.get("omit_result"))
                kind: Any = float if call.get("json") else str
                children[name] = await ctx.start(name, "exam.child", value, returns=kind, **options)
                return children[name].id
            case "result":
                return str(await children[name].result(timeout=timeout) or "")
            case "call":
                return await ctx.call(name, "exam.child", value, returns=str, timeout=timeout)
            case "wait_any":
                return (await ctx.wait_any(name, children.values(), timeout=timeout)).id
            case "wait_all":
                results = await ctx.wait_all(
                    map(children.__getitem__, sorted(children)), timeout=timeout
                )
                return "+".join(result or "" for result in results)
        raise ValueError(f"unknown call {call}")

    async def _step(self, call: Call) -> str:
        name = call["name"]
        self._began(name)
        self._tries[name] += 1
        await self.make_all(call.get("calls", []))
        if "reason" in call:
            raise reparto.Fail("the step has failed", reason=call["reason"])
        if self._tries[name] <= call.get("n", 0):
            raise TryError(f"try {self._tries[name]}")
        if call.get("hang"):
            await self._released.wait()
        return str(call.get("value", ""))


def _seconds(call: Call, field: str) -> float | None:
    return call[field] / 1000 if call.get(field) else None
