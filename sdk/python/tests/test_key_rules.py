"""What a key promises across callers and balancers."""

import asyncio
import contextlib
from pathlib import Path

from conftest import until

from reparto import Client, Step, Worker, WorkerError, testing


def limits(directory: Path, text: str) -> str:
    (path := directory / "limits").write_text(f"functions: {{f: {{{text}}}}}")
    return f"--functions={path}"


async def test_keep_first_answers_with_the_unfinished_task(tmp_path: Path) -> None:
    with testing.balancer(limits(tmp_path, "on-limit: keep-first")) as balancer:
        async with Client(balancer.address) as client:
            assert [await client.enqueue("f", b"1", id=id, key="k") for id in "ab"] == ["a", "a"]
            assert await client.enqueue_many([Step("f", b"2", key="k")]) == ["a"]


async def test_next_holder_stops_a_handler_of_another_session(tmp_path: Path) -> None:
    flags = limits(tmp_path, "key-order: strict"), f"--store=file:{tmp_path}/data"
    events: list[str] = []

    async def handler() -> None:
        events.append("begins")
        try:
            if len(events) == 1:
                await asyncio.Event().wait()
        finally:
            events.append("ends")

    def worker_at(address: str) -> Worker:
        worker = Worker(address, id="w", drain_timeout=0.1)
        worker.task("f")(handler)
        return worker

    with contextlib.suppress(WorkerError):  # the first can't deliver its answer
        async with contextlib.AsyncExitStack() as workers:
            with testing.balancer(*flags) as first:
                await workers.enter_async_context(worker_at(first.address))
                async with Client(first.address) as client:
                    await client.enqueue("f")
                await until(lambda: events)
            with testing.balancer(*flags) as second:
                async with worker_at(second.address):
                    await until(lambda: events.count("begins") == 2)
    assert events == ["begins", "ends", "begins", "ends"]
