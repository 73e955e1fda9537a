"""Tests an unreadable saved value inside several steps, each of which catches every exception.

No step may save its fallback, or the run would continue with that fallback after a rollback.
"""

import asyncio

import pytest
from runs import runs_fixture

from reparto import Backoff, Context, Retry

__all__ = ["runs_fixture"]


def read(ctx, source):
    """Read a saved string. The second attempt has new code, which expects a number."""
    kind = int if ctx.attempt == 2 else str
    if source == "checkpoint":
        return ctx.saved("cursor", returns=kind)
    return ctx.step(source, lambda: "real", returns=kind)


async def result_after_rollback(runs, main):
    runs.client.check_replay = False  # the code changes between attempts on purpose
    backoff = Backoff("1ms", maximum="1ms")
    return await runs.run(main, retry_on=OSError, max_attempts=3, backoff=backoff)


@pytest.mark.parametrize("depth", [2, 3, 5])
@pytest.mark.parametrize(
    "sources",
    [["paid"], ["checkpoint"], ["paid", "checkpoint", "checkpoint"], ["paid", "new step"]],
    ids="+".join,
)
async def test_no_async_step_saves_its_fallback(runs, depth, sources):
    async def main(ctx: Context) -> list:
        if ctx.attempt == 1:
            await read(ctx, "paid")
            await ctx.checkpoint("cursor", "real")
            raise Retry
        entered = [asyncio.Event() for _ in sources]
        has_read = [asyncio.Event() for _ in sources]

        async def innermost(branch):
            entered[branch].set()
            if ctx.attempt == 2:  # all steps begin first, and then the branches read in order
                for event in entered + has_read[:branch]:
                    await event.wait()
            try:
                value = read(ctx, sources[branch])
                return value if sources[branch] == "checkpoint" else await value
            finally:
                has_read[branch].set()

        async def nest(branch, level):
            try:
                if level == depth:
                    return await innermost(branch)
                return await ctx.step(f"{branch}/{level}", lambda: nest(branch, level + 1))
            except BaseException:
                return "fallback"

        values = await asyncio.gather(*(nest(branch, 0) for branch in range(len(sources))))
        return [ctx.attempt, values]

    assert await result_after_rollback(runs, main) == [3, ["real"] * len(sources)]


@pytest.mark.parametrize("depth", [2, 3, 5])
@pytest.mark.parametrize("source", ["paid", "checkpoint"])
async def test_no_plain_step_saves_its_fallback(runs, depth, source):
    def main(ctx: Context) -> list:
        if ctx.attempt == 1:
            read(ctx, "paid")
            ctx.checkpoint("cursor", "real")
            raise Retry

        def nest(level):
            try:
                if level == depth:
                    return read(ctx, source)
                return ctx.step(f"level/{level}", lambda: nest(level + 1))
            except BaseException:
                return "fallback"

        return [ctx.attempt, nest(0)]

    assert await result_after_rollback(runs, main) == [3, "real"]
