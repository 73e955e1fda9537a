"""The public fakes."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypeVar, overload

from .. import _codecs, _interception, _json_string
from .._client.base import _Base
from .._client.client import Client
from .._client.info import State, time_of
from .._client.sync import SyncClient
from .._client.sync_queries import _SyncQueries
from .._codecs import Codec
from .._function import Plain, target_of
from .._text import quote
from .._time import Duration, milliseconds, seconds
from .._worker.worker import Worker
from ..v1.task_pb2 import SendSignalRequest
from . import outbox, signals
from .transport import FakeTransport

P = TypeVar("P")


@dataclass(frozen=True)
class RecordedTask:
    """A task that a fake has received. `payloads` decodes payloads, and `get` has the rest.

    Attributes:
        submitted: It came from `submit` or `stream`, so it is not stored.
    """

    id: str
    function: str
    payload: bytes
    state: State
    submitted: bool
    key: str
    priority: int
    metadata: dict[str, str]
    run_at: datetime | None
    after: tuple[str, ...]
    manual: bool = False
    parent_id: str | None = None
    child_name: str = ""
    clean_up: bool = False
    unique: str = ""
    unique_until_start: bool = False


class _Recorder:
    _fake: FakeTransport

    @property
    def check_replay(self) -> bool:
        """As the argument of `FakeClient`. Set it on a fake that a fixture has made."""
        return self._fake.tasks.checks_replay

    @check_replay.setter
    def check_replay(self, on: bool) -> None:
        self._fake.tasks.checks_replay = on

    @property
    def tasks(self) -> list[RecordedTask]:
        """All tasks that it has received, also from handlers, in order and in today's state."""
        with self._fake.tasks.lock:
            return [
                RecordedTask(
                    id=record.task.task_id,
                    function=record.task.function,
                    payload=record.request.payload,
                    state=State(record.task.state),
                    submitted=record.submitted,
                    key=record.task.key,
                    priority=record.task.priority,
                    metadata={
                        k: v for k, v in record.task.metadata.items() if k != _json_string.KEY
                    },
                    run_at=time_of(record.task.run_at),
                    after=tuple(record.task.after.task_ids),
                    manual=record.task.manual,
                    parent_id=record.task.parent_id or None,
                    child_name=record.task.child_name,
                    clean_up=record.task.clean_up,
                    unique=record.request.unique,
                    unique_until_start=record.request.unique_until_start,
                )
                for record in self._fake.tasks.history
            ]

    @overload
    def payloads(self, function: Plain[P, Any]) -> list[P]:
        ...

    @overload
    def payloads(self, function: str) -> list[bytes]:
        ...

    @overload
    def payloads(self, function: str, kind: type[P] | Codec[P]) -> list[P]:
        ...

    def payloads(self, function: Any, kind: Any = None) -> list[Any]:
        """Return the payloads of a function's tasks, as the type that it declares or as `kind`."""
        target = target_of(function)
        plain = _codecs.decoder(kind or target.takes)
        quoted = _codecs.decoder(kind or target.takes, quoted=True)
        with self._fake.tasks.lock:
            sent = [record.request for record in self._fake.tasks.history]
        payloads = []
        for task in sent:
            if task.function == target.name:
                decode = quoted if _json_string.is_marked(task.metadata, task.payload) else plain
                payloads.append(decode(task.payload))
        return payloads

    def advance(self, duration: Duration) -> None:
        """Let time pass for sleeps, timeouts and manual tasks. No task runs yet."""
        tasks, passed = self._fake.tasks, milliseconds(seconds("duration", duration))
        with tasks.lock:
            tasks.skip_to(tasks.clock + passed)

    def relay(self, rows: Iterable[object]) -> None:
        """Pass on the rows of an outbox, as its relay would::

            fake.relay(db.execute(reparto.testing.TAKE_OUTBOX_SQL))
            fake.relay(db.execute(reparto.testing.TAKE_OUTBOX_SIGNALS_SQL))

        These queries may run in a transaction which the test rolls back. Without a database, pass
        each `OutboxRow`, or its `args` or `params`.

        Raises:
            NoVerdict: A balancer would refuse a row.
        """
        for row in rows:
            if isinstance(request := outbox.request_of(row), SendSignalRequest):
                with self._fake.tasks.lock:
                    signals.send(self._fake.tasks, request)
            else:
                self._fake.store(request, request.payload)

    @contextlib.contextmanager
    def intercept(self) -> Iterator[None]:
        """Send the calls of all real clients in this process to the fake, during the block.

        A worker without an address of its own takes no task of a real balancer meanwhile. If it
        starts during the block, it runs its hooks and never connects.
        """
        before, _Base._stand_in = _Base._stand_in, self._fake
        try:
            with _interception.active():
                yield
        finally:
            _Base._stand_in = before


class FakeClient(Client, _Recorder):
    """A `Client` without a balancer: it records tasks, and runs them in this process.

    Args:
        workers: Their handlers run the tasks, without a start. Waiting for a task without a
            handler raises `NoVerdict` (NO_WORKER).
        blobs: Allow payloads, results and inputs above 3 MiB, for a balancer that does.
        check_replay: After each attempt, run its handler again from each of its saves, as after
            a crash there. The wait or `drain` raises AssertionError with the name of the call at
            which it decides differently, or whose payload or value changes. The functions of steps
            run no more often, and all other code many times. It also raises if a timeout of asyncio
            surrounds a wait. Its time grows with the square of the number of operations. With
            pytest's fixtures, set `reparto_client.check_replay = True`.

    The fakes
    ---------

    A fake runs a task only in `drain`, or when you wait for it or for one that depends on it: in
    `submit`, `stream`, `run`, the waits, `output`, and `watch` with IDs. It then runs as in a
    worker, with middleware and retries, but without delay and backoff. Its handler's client is
    this fake.

    A handler that waits is suspended, and runs again from the top. A wait for its task runs its
    children, and skips a sleep once nothing else can run. A manual task needs its `answer`:
    `drain`, find it in `tasks`, answer it, and then wait. It expires if `advance` or a skipped
    sleep outlasts it. One with its own `time_to_live` also expires in a wait that needs nothing
    else, if the test has no other task, timer or thread that could answer.

    The timeout of a wait is a sleep too. So `send` the signals of a task before you wait for it,
    or let it run with `drain`. A clean-up runs in the `drain` after its parent has failed.

    Sizes and times have the limits of a balancer's default settings. There are no other limits,
    rights or retention. Schedules run only by `trigger`, which always enqueues. Any event loop
    may use a fake.

    A fake also differs from a balancer in these ways:

    - Timeouts apply only to running handlers and steps, and take real time. A retry after the
      deadline fails.
    - Schedules have no `next_times`, `backfill` or `preview`, and `cron` is not checked.
    - It ignores `processes=`, and the hooks for the start and the stop.
    """

    def __init__(self, *workers: Worker, blobs: bool = False, check_replay: bool = False) -> None:
        for worker in workers:
            if not isinstance(worker, Worker):
                raise TypeError(f"invalid worker {quote(worker)}: give a Worker with handlers")
        super().__init__("localhost:9090")
        self._stand_in = self._fake = FakeTransport(workers, blobs)
        self.check_replay = check_replay

    async def drain(self, *, delayed: bool = False) -> None:
        """Run all tasks that can run, and those that they enqueue. A failure raises nothing.

        Args:
            delayed: Also run the tasks that wait for their time at this moment, after a delay, a
                `Snooze` or `Context.sleep_durably`.
        """
        await self._fake.drain(delayed)

    async def close(self) -> None:
        """Cancel the running handlers. `tasks` and `payloads` continue to work."""
        self._fake.close()
        await super().close()

    async def __aenter__(self) -> FakeClient:
        return self

    def _reopen(self) -> None:
        """Do nothing: a closed fake has cancelled its handlers."""


class FakeSyncClient(SyncClient, _Recorder):
    """A `FakeClient` whose methods block. Pass workers, or a `FakeClient` to share its tasks."""

    def __init__(
        self, *workers: Worker | FakeClient, blobs: bool = False, check_replay: bool = False
    ) -> None:
        given: Any = workers
        shares = len(given) == 1 and isinstance(given[0], FakeClient)
        self._async: FakeClient = given[0] if shares else FakeClient(*given, blobs=blobs)
        self._fake = self._async._fake
        self.check_replay |= check_replay
        _SyncQueries.__init__(self, self._async)

    def drain(self, *, delayed: bool = False) -> None:
        """Run all tasks that can run; see `FakeClient.drain`."""
        self._block(lambda: self._async.drain(delayed=delayed))

    def __enter__(self) -> FakeSyncClient:
        return self
