"""Random handlers keep their decisions, wherever they are interrupted.

For other seeds: REPARTO_TEST_SEEDS=1000-5000 pytest tests/test_oracle.py
Only then do the threads of a pool overlap, so that a seed may not repeat.
"""

import asyncio
import logging
import os
from collections import Counter
from types import SimpleNamespace

import pytest
from oracle import programs
from oracle.clock import Stalled, VirtualLoop
from oracle.world import World

from reparto import Context
from reparto._worker.context import current


def seeds(count):
    first, _, end = os.environ.get("REPARTO_TEST_SEEDS", f"0-{count}").partition("-")
    return range(int(first), int(end))


def judge(seed, kills, plain, caplog):
    caplog.clear()
    program, world = programs.generate(seed, plain), World(seed, kills, plain)
    world.outages = 3 * (seed % 5 == 0)
    if "REPARTO_TEST_SEEDS" in os.environ:
        world.pool_size = 2

    # Each fourth program first has a life that ends after one of its parts.
    first_life = program.parts[-5] if seed % 4 == 0 else None

    async def handler(ctx: Context, life: bytes) -> None:
        if first_life and not life:
            await programs.Async(ctx, world).run(first_life, {})
            await ctx.begin_again(b"second")
        await programs.Async(ctx, world).run(program, {})

    def plain_handler(ctx: Context, life: bytes) -> None:
        if first_life and not life:
            programs.Plain(ctx, world).run(first_life, {})
            ctx.begin_again(b"second")
        programs.Plain(ctx, world).run(program, {})

    loop = asyncio.new_event_loop() if plain else VirtualLoop()
    loop.set_exception_handler(lambda *_: None)  # the programs leave errors in abandoned tasks
    try:
        world.reason = loop.run_until_complete(world.run(plain_handler if plain else handler))
    except Stalled:
        world.reason = "STALLED"
    finally:
        loop.close()
    doomed = any(node.fails is programs.ALWAYS for node in program.walk())
    is_kept = world.reason == "HANDLER_ERROR" and "kept failure" in caplog.text
    if not is_kept and world.reason not in ("", *["HANDLER_ERROR", "DEPENDENCY_FAILED"] * doomed):
        world.faults.append(f"it ends with {world.reason}")
    return world


@pytest.mark.parametrize(
    ("plain", "kills", "count"),
    [(False, 0, 150), (False, 0.2, 70), (False, 1, 20), (True, 0, 30), (True, 0.5, 30)],
)
def test_random_handlers_keep_their_decisions(plain, kills, count, caplog, monkeypatch):
    # The age of an attempt by the real clock would reach the journal.
    clock = SimpleNamespace(monotonic=lambda: current.get()._received)
    monkeypatch.setattr("reparto._steps.course.time", clock)
    caplog.set_level(logging.WARNING, "reparto")
    faults, totals = {}, Counter()
    for seed in seeds(count):
        world = judge(seed, kills, plain, caplog)
        totals.update(judged=world.judged, excused=world.excused, killed=world.killed)
        totals.update(programs=1, succeeded=not world.reason)
        if world.faults:
            faults[seed] = world.faults[0]
    print(len(faults), "wrong;", dict(totals))
    assert not faults
    assert totals["judged"] > 4 * totals["excused"] and totals["judged"] > totals["programs"]
    assert totals["succeeded"] > totals["programs"] / 2 and bool(totals["killed"]) == bool(kills)
