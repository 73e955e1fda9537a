"""The handlers. Start them with: python3 -m reparto wordcount.worker:worker"""

import re
from collections import Counter
from datetime import datetime, timedelta, timezone

from reparto import Context, Fail, State, Worker

from . import functions
from .functions import Plan, Report

LINES_PER_PART = 200

worker = Worker()


@worker.task(functions.split)
async def split(ctx: Context, text: str) -> Plan:
    if not text.strip():
        raise Fail("the file has no text", reason="EMPTY")
    lines = text.splitlines()
    parts = ["\n".join(lines[i : i + LINES_PER_PART]) for i in range(0, len(lines), LINES_PER_PART)]
    ctx.progress(0, f"{len(lines)} lines in {len(parts)} parts")
    # With this ID, a second attempt joins the tasks of the first.
    id = ctx.child_id("report")
    await ctx.client.map_join(functions.count, parts, functions.merge, id=id)
    return Plan([f"{id}.{number}" for number in range(1, len(parts) + 1)], id)


@worker.task(functions.count)
def count(text: str) -> dict[str, int]:
    return Counter(re.findall(r"\w+", text.lower()))


@worker.task(functions.merge)
def merge(ctx: Context) -> Report:
    words: Counter[str] = Counter()
    for part in ctx.results(dict[str, int]):
        words.update(part)
    return Report(words.total(), words.most_common(10))


@worker.task(functions.digest)
async def digest(ctx: Context) -> int:
    since = datetime.now(timezone.utc) - timedelta(days=1)
    reports = ctx.client.list(function=functions.merge, state=State.SUCCEEDED, enqueued_from=since)
    total = len([report async for report in reports])
    ctx.log("%d reports in the last 24 hours", total)
    return total
