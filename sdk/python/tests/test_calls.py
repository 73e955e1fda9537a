"""The calls of a client. Each test runs with a real balancer and with the fake, async and sync."""

import asyncio
import inspect
import json
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import BinaryIO
from zoneinfo import ZoneInfo

import pytest
from conftest import PATIENCE

from reparto import (
    After,
    Backoff,
    BatchRefused,
    BulkResult,
    Callback,
    Client,
    Context,
    Fail,
    Function,
    NoRetry,
    NoVerdict,
    Progress,
    Retry,
    State,
    Step,
    SyncSchedules,
    TaskFailed,
    Worker,
    testing,
)


@dataclass
class Job:
    width: int


class Reversed:
    def dumps(value):
        return json.dumps(value)[::-1].encode()

    def loads(data):
        return json.loads(data[::-1])


grow = Function[Job, Job]("grow")
coded = Function[list[int], list[int]]("coded", codec=Reversed)
QUICK = Backoff(initial="1ms")


async def half(ctx: Context, number: int) -> float:
    if number < 0:
        raise Fail(f"{number} is negative", reason="NEGATIVE")
    return number / 2


def total(ctx: Context) -> float:
    return sum(ctx.results(Function[int, float]("half")))


def width(job: Job) -> int:
    return job.width


async def speak(ctx: Context, words: list[str]) -> str:
    for word in words:
        await ctx.emit(word)
    if words == ["again"] and ctx.attempt == 1:
        raise Retry()
    ctx.log("spoke %d", len(words))
    ctx.progress(100, "done")
    return " ".join(words)


async def spell(ctx: Context, text: str) -> None:
    for byte in text.encode():
        await ctx.emit(bytes([byte]))
        ctx.log("sent")


async def spread(ctx: Context, count: int) -> str:
    return await ctx.client.map_join(half, range(count), total, id=ctx.child_id("sum"))


def spread_plain(ctx: Context, count: int) -> str:
    return ctx.sync_client.map_join(half, range(count), total)


async def hold(ctx: Context) -> None:
    await ctx.emit("begun")
    await asyncio.Event().wait()


async def flaky(ctx: Context, successful_attempt: int) -> int:
    if ctx.attempt < successful_attempt:
        raise ConnectionError("not yet")
    return ctx.attempt


def make_worker(address):
    worker = Worker(address, drain_timeout=1)
    worker.task(grow)(lambda job: Job(job.width + 1))
    worker.task(coded)(lambda numbers: numbers * 2)
    worker.task("echo")(lambda payload: payload)
    worker.task("flaky", retry_on=ConnectionError, backoff=QUICK)(flaky)
    worker.task("inputs")(lambda ctx: ",".join(i.reason or i.result(str) for i in ctx.inputs))
    for handler in half, total, width, speak, spell, spread, spread_plain, hold:
        worker.task(handler.__name__)(handler)
    return worker


class InThreads:
    """Gives a blocking client the methods of the asynchronous one."""

    def __init__(self, target):
        self._target = target

    def __getattr__(self, name):
        member = getattr(self._target, name)
        if isinstance(member, SyncSchedules):
            return InThreads(member)

        async def items(*args, **named):
            iterator = member(*args, **named)
            while (item := await asyncio.to_thread(next, iterator, None)) is not None:
                yield item

        if "Generator" in inspect.signature(member).return_annotation:
            return items
        return lambda *args, **named: asyncio.to_thread(member, *args, **named)


@pytest.fixture(params=["real", "real-blocking", "fake", "fake-blocking"])
async def client(request):
    if request.param == "fake":
        async with testing.FakeClient(make_worker(":1")) as client:
            yield client
    elif request.param == "fake-blocking":
        with testing.FakeSyncClient(make_worker(":1")) as client:
            yield InThreads(client)
    else:
        with testing.balancer() as balancer:
            async with make_worker(balancer.address):
                if request.param == "real":
                    async with Client(balancer.address, connect_timeout=PATIENCE) as client:
                        yield client
                else:
                    with Client.sync(balancer.address, connect_timeout=PATIENCE) as client:
                        yield InThreads(client)


async def ids_of(tasks):
    return [task.id async for task in tasks]


async def settle(client, *ids):
    return {outcome.id: outcome async for outcome in client.as_completed(ids)}


async def test_typed_functions_have_typed_results(client):
    assert await client.submit(grow, Job(1)) == Job(2)
    assert await client.run(half, 3) == 1.5
    assert await client.run(coded, [1, 2]) == await client.submit(coded, [1, 2]) == [1, 2, 1, 2]
    id = await client.enqueue(grow, Job(2))
    assert await client.wait(id) == await client.wait(str(id), returns=grow) == Job(3)
    assert await client.wait(str(id)) == await client.wait(id, returns=bytes) == b'{"width":3}'
    assert await client.wait(str(await client.enqueue(half, 3)), returns=half) == 1.5
    assert await client.submit("half", 3, returns=half) == 1.5
    with pytest.raises(TypeError, match="invalid id None"):
        await client.wait(None)
    assert (await client.get(id, payload=True)).payload == b'{"width":2}'
    assert (await client.get(id)).payload is None
    with await client.submit("echo", b"x", returns=BinaryIO) as file:
        assert file.read() == b"x"
    with pytest.raises(TaskFailed, match="INVALID_PAYLOAD"):
        await client.run(grow, "text")


async def test_graphs_pass_results_on(client):
    assert await client.wait(await client.chain(Step(grow, Job(2)).then(width).then(half))) == 1.5
    assert await client.wait(await client.chain(Step(grow, Job(2)), grow, "width")) == b"4"
    assert await client.wait(await client.map_join(half, [1, 2, 3], total)) == 3
    for handler in spread, spread_plain:
        assert await client.wait(await client.run(handler, 4), returns=float) == 3
    await client.run(grow, Job(4), id="a", on_finish=Callback(width, {"room": "7"}))
    callback = await client.get((await client.get("a")).callback_id)
    assert await client.wait(callback.id) == b"5"
    assert callback.metadata == {
        "room": "7",
        "finished-task-id": "a",
        "finished-function": "grow",
        "finished-state": "SUCCEEDED",
    }


async def test_failed_dependency_cancels_until_it_is_retried(client):
    last = await client.chain(Step(flaky, 2, max_attempts=1), half, "echo", id="g")
    always = await client.enqueue("inputs", after=After("g.1", always=True))
    with pytest.raises(NoVerdict, match="DEPENDENCY_FAILED"):
        await client.wait(last)
    assert (await client.get(last)).cause_id == (await client.explain(last)).cause_id == "g.1"
    assert await client.wait(always) == b"HANDLER_ERROR"
    await client.retry(last)
    assert await client.wait(last) == b"1.0"


async def test_failure_explains_itself(client):
    assert await client.run(flaky, 3) == 3
    used, refused = await client.enqueue(flaky, 9, max_attempts=2), await client.enqueue(half, -1)
    held = await client.enqueue(hold, attempt_timeout="20ms", max_attempts=1)
    outcomes = await settle(client, used, refused, held)
    assert outcomes[held].error.reason == "ATTEMPT_TIMEOUT"
    with pytest.raises(TaskFailed, match="NEGATIVE: -1 is negative"):
        outcomes[refused].result()
    assert (await client.get(refused)).no_retry is NoRetry.NOT_REQUESTED
    info = await client.get(used)
    assert (info.no_retry, info.failed_attempts, info.max_attempts) == (NoRetry.ATTEMPTS_USED, 2, 2)
    assert ['raise ConnectionError("not yet")' in a.stack for a in info.attempts] == [True, True]


async def test_invalid_tasks_are_refused(client):
    await client.enqueue("absent", "x", id="a")
    assert await client.enqueue("absent", "x", id="a", metadata={"tracestate": "a=1"}) == "a"
    with pytest.raises(NoVerdict, match="TASK_ID_CONFLICT"):
        await client.enqueue("absent", "x", id="a", metadata={"attempt": "2"})
    with pytest.raises(ValueError, match="invalid waiting False"):
        await client.cancel_tasks(function="absent", waiting=False)
    for reason, function, options in [
        ("TASK_ID_CONFLICT", "absent", {"id": "a"}),
        ("TASK_ID", "f", {"id": "a b"}),
        ("FUNCTION", "a b", {}),
        ("PRIORITY", "f", {"priority": 6}),
        ("MAX_ATTEMPTS", "f", {"max_attempts": 101}),
        ("KEY", "f", {"key": "\n"}),
        ("METADATA", "f", {"metadata": {"a": "x" * 20_000}}),
        ("ON_FINISH_FUNCTION", "f", {"on_finish": Callback("a b")}),
        ("AFTER", "f", {"after": ["a", "a"]}),
        ("DEPENDENCY_NOT_FOUND", "f", {"after": "nobody"}),
    ]:
        for call in client.enqueue, client.run:
            with pytest.raises(NoVerdict) as raised:
                await call(function, **options)
            assert raised.value.reason == reason
    for call, id, reason in (client.retry, "a", "FINISHED"), (client.explain, "b", "FOUND"):
        with pytest.raises(NoVerdict, match=f"TASK_NOT_{reason}"):
            await call(id)
    with pytest.raises(NoVerdict, match="NO_WORKER"):
        await client.submit("absent", fail_fast=True)
    with pytest.raises(NoVerdict, match="TASK_EXPIRED"):
        await client.submit(hold, timeout="20ms")


async def test_many_tasks_in_one_call(client):
    ids = await client.enqueue_many(Step(half, n) for n in range(20))
    assert await client.wait_many([*ids, ids[2]]) == [*(n / 2 for n in range(20)), 1]
    assert await client.enqueue_many([]) == await client.wait_many([]) == []
    with pytest.raises(BatchRefused, match="PRIORITY: 1 of 3") as raised:
        await client.enqueue_many([Step(half, 2), Step(half, 1, priority=9), Step(half, -1)])
    stored, refused, failing = raised.value.results
    assert await client.wait(stored) == 1 and refused.reason == "PRIORITY"
    with pytest.raises(TaskFailed, match="NEGATIVE"):
        await client.wait_many([stored, failing])
    held = await client.enqueue(hold)
    with pytest.raises(TimeoutError, match="1 of 1 tasks"):
        await client.wait_many([held], timeout="10ms")
    assert (await client.cancel(held)).state is State.CANCELLED


async def test_list_selects_and_orders(client):
    await client.run(half, 1, id="b", key="k", metadata={"room": "7"})
    await settle(client, await client.enqueue(half, -1, id="a2"))
    await client.enqueue("absent", id="c")
    await client.enqueue("absent", id="a1", after="c")
    soon = datetime.now(timezone.utc) + timedelta(hours=1)
    for conditions, expected in [
        ({}, "c b a2 a1"),
        ({"limit": 2}, "c b"),
        ({"limit": 0}, ""),
        ({"order": "finished", "function": half}, "a2 b"),
        ({"order": "enqueued", "function": half}, "a2 b"),
        ({"state": State.FAILED}, "a2"),
        ({"state": "queued", "function": "absent"}, "c"),
        ({"key": "k"}, "b"),
        ({"reason": "NEGATIVE"}, "a2"),
        ({"error_message": "is negative"}, "a2"),
        ({"error_message": "no such text"}, ""),
        ({"id_prefix": "a", "function": "absent"}, "a1"),
        ({"metadata": {"room": "7"}}, "b"),
        ({"waiting": True}, "a1"),
        ({"worker_id": (await client.get("b")).attempts[0].worker_id}, "b a2"),
        ({"owner": "nobody"}, ""),
        ({"enqueued_from": soon}, ""),
        ({"changed_before": soon}, "c b a2 a1"),
        ({"changed_before": soon - timedelta(hours=2)}, ""),
        ({"enqueued_before": soon, "id_prefix": "c"}, "c"),
    ]:
        assert await ids_of(client.list(**conditions)) == expected.split(), conditions
    why = await client.explain("a1")
    assert (why.state, why.waiting_for) == (State.SCHEDULED, ("c",)) and why.text


async def test_dependents_are_selected_and_retried(client):
    async def states():
        return [(await client.get(id)).state for id in "abc"]

    await client.enqueue("absent", id="a", key="first")
    await client.enqueue("absent", id="b", after="a")
    await client.enqueue("absent", id="c", after="b")
    assert await ids_of(client.list(after="a")) == ["b"]
    repaired = [State.QUEUED, State.SCHEDULED, State.SCHEDULED]

    async def cancel():
        await client.cancel("a")
        with pytest.raises(NoVerdict, match="DEPENDENCY_FAILED"):
            await client.wait("c")

    await cancel()
    counted = await client.retry_tasks(key="first", include_dependents=True, dry_run=True)
    assert (counted, await states()) == (BulkResult(1, 0, dependents=2), [State.CANCELLED] * 3)
    assert await client.retry_tasks(key="first") == BulkResult(1, 1, dependents_left=2)
    await client.retry("a", include_dependents=True)
    assert await states() == repaired
    await cancel()
    changed = await client.retry_tasks(key="first", include_dependents=True)
    assert (changed, await states()) == (BulkResult(1, 1, dependents=2), repaired)
    await cancel()
    counted = await client.retry_tasks(id_prefix="b", dry_run=True)
    assert counted == BulkResult(1, 0, dependents_left=1, dependencies=1)


async def test_retry_counts_the_dependents(client):
    for id in "a", "other":
        await client.enqueue("absent", id=id)
    await client.enqueue("absent", id="b", after="a")
    await client.enqueue("absent", id="join", after=["b", "other"])
    await client.cancel("a")
    with pytest.raises(NoVerdict, match="DEPENDENCY_FAILED"):
        await client.wait("join")
    await client.cancel("other")
    left = (await client.retry("a")).dependents
    assert (left.retried, left.left, left.continue_ids, left.incomplete) == (0, 2, ("a",), False)
    some = (await client.retry("a", include_dependents=True)).dependents
    assert (some.retried, some.left, some.continue_ids) == (1, 1, ("join",))
    assert (await client.retry("join")).dependents is None


async def test_dependents_revive_no_task_that_was_cancelled_by_hand(client):
    for id in "ab":
        await client.enqueue("absent", id=id)
    await client.enqueue("absent", id="join", after=["a", "b"])
    await client.cancel_tasks(id_prefix="a")
    await client.cancel("b")
    with pytest.raises(NoVerdict, match="DEPENDENCY_FAILED"):
        await client.wait("join")
    changed = await client.retry_tasks(id_prefix="a", include_dependents=True)
    assert changed == BulkResult(1, 1, dependents_left=1)
    assert (await client.get("b")).state == State.CANCELLED


async def test_bulk_calls_change_what_matches(client):
    await client.enqueue_many(Step("absent", key=key) for key in "aab")
    assert await client.cancel_tasks(key="a", dry_run=True) == BulkResult(2, 0)
    assert await client.cancel_tasks(key="a") == BulkResult(2, 2)
    assert await client.retry_tasks(function="absent") == BulkResult(2, 2)
    assert await client.cancel_tasks(key="b") == BulkResult(1, 1)
    assert await client.delete_tasks(function="absent") == BulkResult(1, 1)
    assert [task.state async for task in client.list()] == [State.QUEUED] * 2
    with pytest.raises(NoVerdict, match="FILTER"):
        await client.cancel_tasks()
    with pytest.raises(ValueError, match="key is empty"):
        await client.cancel_tasks(function="absent", key="")
    with pytest.raises(ValueError, match="metadata is empty"):
        await client.delete_tasks(function="absent", metadata={})
    with pytest.raises(TypeError, match="did you mean 'dry_run'"):
        await client.cancel_tasks(function="absent", dryrun=True)


@pytest.mark.parametrize("tenant", ["key", "owner"])
@pytest.mark.parametrize("missing", ["", None])
async def test_listing_refuses_a_missing_tenant(client, tenant, missing):
    await client.enqueue("absent", "", id=None, key="acme")
    with pytest.raises(ValueError, match=f"the condition {tenant} is"):
        await anext(client.list(**{tenant: missing}))
    with pytest.raises(ValueError, match=f"the condition {tenant} is"):
        await client.failure_reasons(**{tenant: missing})
    assert [task.key async for task in client.list(state=None, function=None)] == ["acme"]


async def test_empty_id_and_delay_are_refused(client):
    for call in client.enqueue, client.submit:
        with pytest.raises(ValueError, match="the id is empty"):
            await call("absent", "", id="")
    with pytest.raises(ValueError, match="the delay is empty"):
        await client.enqueue("absent", "", delay="")


async def test_failure_reasons_are_grouped(client):
    steps = [Step(half, -1), Step(half, -1), Step(half, "x"), Step(half, 1)]
    await settle(client, *await client.enqueue_many(steps))
    groups = (await client.failure_reasons(function=half)).groups
    assert [(g.reason, g.tasks) for g in groups] == [("NEGATIVE", 2), ("INVALID_PAYLOAD", 1)]
    assert groups[0].last_message == "-1 is negative"


async def test_watch_ends_with_the_outcomes_and_continues_from_a_position(client):
    ids = await client.enqueue_many([Step(half, 1), Step(half, -1)])
    changes = [change async for change in client.watch([*ids, "unknown"])]
    last = {change.task.id: change.task.state for change in changes}
    assert last == {ids[0]: State.SUCCEEDED, ids[1]: State.FAILED, "unknown": State.UNKNOWN}
    assert [change async for change in client.watch([])] == []
    await client.run(half, 1, id="later")
    async for change in client.watch(after=changes[-1].seq):
        if change.task.id == "later" and change.task.done:
            break


async def test_watch_refuses_a_missing_id(client):
    await client.run(half, 1, key="another tenant")
    with pytest.raises(ValueError, match="invalid ids None"):
        await anext(client.watch(None, after=1))


async def test_output_is_read_from_any_position(client):
    id = await client.enqueue(speak, ["a", "ü"])
    items = [item async for item in client.output(id)]
    assert [(item.kind, item.text, item.position) for item in items] == [
        ("data", "a", "1:1"),
        ("data", "ü", "1:2"),
        ("log", "spoke 2", "1:3"),
        ("progress", "done", "1:4"),
    ]
    assert (await client.get(id)).progress == items[3].progress == Progress(100, "done")
    assert [item async for item in client.output(id, after="1:2", follow=False)] == items[2:]
    assert [item.value(str) async for item in client.output(id, kinds="data")] == ["a", "ü"]
    idle = await client.enqueue("absent")
    assert [item async for item in client.output(idle, follow=False)] == []
    with pytest.raises(NoVerdict, match="TASK_NOT_FOUND"):
        await anext(client.output("unknown"))


async def test_text_has_a_character_that_spans_items_once(client):
    id = await client.enqueue(spell, "a😀ñ€")
    texts = [item.text async for item in client.output(id) if item.kind == "data"]
    assert (len(texts), "".join(texts)) == (10, "a😀ñ€")


async def test_output_marks_a_later_attempt(client):
    id = await client.enqueue(speak, ["again"], backoff=QUICK)
    items = [(i.attempt, i.restarted) async for i in client.output(id, kinds=["data"])]
    assert items == [(1, False), (2, True)]


async def test_output_arrives_while_the_task_runs(client):
    id = await client.enqueue(hold)
    async for item in client.output(id):
        assert (item.text, (await client.get(id)).state) == ("begun", State.RUNNING)
        await client.cancel(id)
    assert (await client.get(id)).state is State.CANCELLED


async def test_schedule_takes_a_zone_by_name_or_as_an_object(client):
    for zone in "Europe/Madrid", ZoneInfo("Europe/Madrid"):
        put = await client.schedules.put("s", total, cron="0 0 1 1 *", time_zone=zone)
        assert put.time_zone == "Europe/Madrid"
    with pytest.raises(TypeError, match="invalid time_zone"):
        await client.schedules.put("s", total, cron="0 0 1 1 *", time_zone=timezone.utc)


async def test_schedule_with_a_repeated_limit_keeps_its_count(client):
    async def put(runs, every="300d", **options):
        info = await client.schedules.put("s", total, every=every, runs_left=runs, **options)
        return info.runs_left

    assert [await put(3), await put(1, if_version=1), await put(3), await put(5)] == [3, 1, 1, 5]
    assert [await put(2, if_version=4), await put(5, "301d")] == [2, 5]


async def test_schedule_is_kept_paused_and_triggered(client):
    schedules, task = client.schedules, Step(grow, Job(1), key="k")
    put = await schedules.put("s", task, cron="0 0 1 1 *", overlap="allow", if_version=-1)
    assert (put.function, put.key, put.overlap, put.version) == ("grow", "k", "allow", 1)
    await schedules.pause("s", note="incident")
    kept = await schedules.put("s", task, every="300d", runs_left=0)
    assert (kept.paused, kept.note, kept.runs_left) == (True, "incident", 0)
    await schedules.put("other", task, every="300d", paused=True)
    assert (await schedules.put("other", task, every="300d")).paused
    assert not (await schedules.put("other", task, every="300d", resume=True)).paused
    await schedules.delete("other")
    run = await schedules.trigger("s", request_id="once")
    assert (run.cause, run.status) == ("manual", "enqueued")
    assert (await schedules.trigger("s", request_id="once")).task_id == run.task_id
    assert await client.wait(run.task_id, returns=grow) == Job(2)
    assert (await schedules.get("s")).last_runs[0].task_id == run.task_id
    assert not (await schedules.resume("s")).paused
    for reason, options in ("CHANGED", {"every": "1h", "if_version": 1}), ("CRON", {}):
        with pytest.raises(NoVerdict, match=reason):
            await schedules.put("s", total, **options)
    with pytest.raises(ValueError, match="option delay"):
        await schedules.put("s", Step(total, delay=1), every="1h")
    assert await ids_of(schedules.list()) == ["s"]
    await schedules.delete("s")
    with pytest.raises(NoVerdict, match="SCHEDULE_NOT_FOUND"):
        await schedules.get("s")


async def test_a_task_that_waits_only_for_its_time_gets_another(client):
    for id in "ab":
        await client.enqueue(half, 2, id=id, delay="1h", key="k", time_to_live="7d")
    await client.enqueue(half, 4, id="next", after="b", key="k")
    with pytest.raises(NoVerdict, match="TASK_WAITING"):
        await client.run_now("next")
    with pytest.raises(NoVerdict, match="TASK_EXPIRES_FIRST"):
        await client.reschedule("a", delay=timedelta(days=30))
    with pytest.raises(ValueError, match="either delay or run_at"):
        await client.reschedule_tasks(key="k")

    later = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(days=30)
    moved = await client.reschedule("a", run_at=later, time_to_live="1h")
    assert (moved.state, moved.run_at) == (State.SCHEDULED, later)
    assert (await client.run_now("a")).state != State.SCHEDULED
    await client.wait("a")
    with pytest.raises(NoVerdict, match="TASK_NOT_SCHEDULED"):
        await client.run_now("a")

    assert await client.reschedule_tasks(key="k", delay=0, retries_only=True) == BulkResult()
    assert await client.reschedule_tasks(key="k", delay=0, dry_run=True) == BulkResult(1, refused=1)
    assert await client.reschedule_tasks(key="k", delay=0) == BulkResult(1, 1, refused=1)
    assert (await client.get("b")).state != State.SCHEDULED


@pytest.mark.parametrize("overlap", ["cancel-running", "cancel_running", "queue-one", "queue_one"])
async def test_overlap_of_a_schedule_takes_both_spellings(client, overlap):
    put = await client.schedules.put("s", total, cron="0 0 1 1 *", overlap=overlap)
    assert put.overlap == overlap.replace("-", "_")
    assert (await client.schedules.trigger("s", overlap=overlap)).status == "enqueued"
