"""Threads share the requests of a blocking enqueue, and none suffers from another's fate."""

import contextlib
import itertools
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from types import FrameType

import grpc
import pytest
from conftest import PATIENCE, refuse

from reparto import Client, NoVerdict
from reparto._client import lane
from reparto._transport import channels
from reparto.v1 import task_pb2 as pb

Answer = Callable[[grpc.ServicerContext], pb.EnqueueResponse]


class Held:
    """A client with two unanswered requests, behind which the next calls form a batch."""

    def __init__(self, fake: Callable[..., str]) -> None:
        self.requests: list[pb.EnqueueRequest] = []
        self.answer: Answer | None = None  # for the next request
        self.waits, self.go = threading.Semaphore(0), threading.Event()
        self.client, self.pool = Client.sync(fake(Enqueue=self._serve)), ThreadPoolExecutor(8)

    def start(self, name: str) -> Future[str]:
        """Return once the call waits, for an answer or for another thread."""
        call = self.pool.submit(self.client.enqueue, name)
        assert self.waits.acquire(timeout=PATIENCE)
        return call

    def sent(self) -> list[str]:
        return ["".join(task.function for task in each.tasks) for each in self.requests]

    def _serve(self, encoded: bytes, context: grpc.ServicerContext) -> pb.EnqueueResponse:
        request = pb.EnqueueRequest.FromString(encoded)
        if request.tasks[0].function == "hold":
            self.waits.release()
            self.go.wait(2 * PATIENCE)
        elif request.tasks[0].function != "connect":
            self.requests.append(request)
            answer, self.answer = self.answer, None
            if answer:
                return answer(context)
        return pb.EnqueueResponse(results=[{}] * len(request.tasks))


@pytest.fixture
def held(fake: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> Iterator[Held]:
    made, wait = Held(fake), lane._Batch.wait
    monkeypatch.setattr(channels, "PATIENCE", 2 * PATIENCE)
    monkeypatch.setattr(lane, "_TURN_WAIT", 2 * PATIENCE)
    monkeypatch.setattr(lane._Batch, "wait", lambda *args: made.waits.release() or wait(*args))
    with made.pool, made.client:
        made.client.enqueue("connect")
        made.start("hold")
        made.start("hold")
        yield made
        made.go.set()


def interrupt(*_: object) -> None:
    raise KeyboardInterrupt


def test_each_caller_gets_its_own_result(held: Held) -> None:
    full = {"code": 8, "reason": "QUEUE_FULL"}
    used = {"reason": "KEY_IN_USE", "metadata": {"first_task_id": "first"}}
    results = [{"error": full}, {}, {"error": used}, {"send_apart": True}]
    held.answer = lambda _: pb.EnqueueResponse(results=results)
    a, b, c, d = map(held.start, "abcd")
    held.go.set()
    with pytest.raises(NoVerdict, match="QUEUE_FULL"):
        a.result()
    assert b.result() == held.requests[0].tasks[1].task_id
    assert c.result() == "first"
    assert d.result() == held.requests[1].tasks[0].task_id
    assert held.sent() == ["abcd", "d"]
    assert held.requests[0].shared


@pytest.mark.parametrize("code", ["UNAVAILABLE", "RESOURCE_EXHAUSTED"])
def test_failed_request_is_repeated_with_its_ids(held: Held, code: str) -> None:
    held.answer = lambda context: refuse(context, code, "")
    calls = [held.start(name) for name in "abc"]
    held.go.set()
    expected = sorted((call.result(), code != "UNAVAILABLE") for call in calls)
    repeated = [(task.task_id, task.fresh_id) for each in held.requests[1:] for task in each.tasks]
    assert sorted(repeated) == expected


def test_too_few_results_acknowledge_nothing(held: Held) -> None:
    held.answer = lambda _: pb.EnqueueResponse(results=[{}])
    calls = [held.start(name) for name in "ab"]
    held.go.set()
    assert all("invalid response" in str(call.exception()) for call in calls)


def test_interrupted_waiter_is_not_sent(held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    first = held.start("a")
    monkeypatch.setattr(lane._Batch, "wait", interrupt)
    with pytest.raises(KeyboardInterrupt):
        held.client.enqueue("b")
    held.go.set()
    first.result()
    assert held.sent() == ["a"]


def test_interrupted_sender_loses_no_other(held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("reparto._client.direct._split", interrupt)
    a, b = map(held.start, "ab")
    held.go.set()
    assert isinstance(a.exception(), KeyboardInterrupt)
    assert b.result() == held.requests[0].tasks[1].task_id
    assert held.sent() == ["ab", "b"]
    assert not held.requests[1].tasks[0].fresh_id


def test_slow_requests_are_passed(held: Held, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lane, "_TURN_WAIT", 0.01)
    held.start("a").result(PATIENCE)
    assert held.sent() == ["a"]


def test_close_ends_the_waiting_calls(held: Held) -> None:
    calls = [held.start(name) for name in "ab"]
    held.client.close()
    assert all("CLIENT_CLOSED" in str(call.exception(PATIENCE)) for call in calls)


@contextlib.contextmanager
def interrupted_at(number: int) -> Iterator[None]:
    """Raise as a signal does, when so many functions of `threading` or the lane have begun."""
    begun, before = itertools.count(), sys.gettrace()

    def trace(frame: FrameType, *_: object) -> None:
        counts = frame.f_code.co_filename in (threading.__file__, lane.__file__)
        if counts and next(begun) == number:
            raise KeyboardInterrupt

    sys.settrace(trace)
    try:
        with contextlib.suppress(KeyboardInterrupt):
            yield
    finally:
        sys.settrace(before)


def test_ctrl_c_blocks_no_thread(fake: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(channels, "PATIENCE", PATIENCE)
    client = Held(fake).client  # not closed after a failure, since that would hang
    client.enqueue("connect")
    for number in itertools.count():
        with interrupted_at(number):
            client.enqueue("f")
            break
        other = threading.Thread(target=client.enqueue, args=("f",), daemon=True)
        other.start()
        other.join(PATIENCE)
        assert not other.is_alive()
    assert number > 5
    client.close()
