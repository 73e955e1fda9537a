"""Runs blocking functions for an event loop."""

import asyncio
import contextvars
import queue
import threading
from collections import deque
from typing import Any, Callable, TypeVar

T = TypeVar("T")

#: Gets what a call has returned, or what it has raised.
Done = Callable[[Any, BaseException | None], None]


def post(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *args: object) -> None:
    """Call `callback` on the loop, from any thread. Do nothing if the loop is closed."""
    try:
        loop.call_soon_threadsafe(callback, *args)
    except RuntimeError:
        pass


def resolve(future: asyncio.Future[T], value: T) -> None:
    """Set a result, unless the future has one or was cancelled."""
    if not future.done():
        future.set_result(value)


class Mailbox:
    """Like `post`, but wakes the loop only once for all calls that are due. Any thread may post."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._due: deque[tuple[Callable[..., object], tuple[object, ...]]] = deque()
        self._is_posted = False  # the loop will run what is due

    def post(self, callback: Callable[..., object], *args: object) -> None:
        """`callback` must not raise an exception."""
        self._due.append((callback, args))
        if not self._is_posted:
            self._is_posted = True
            post(self._loop, self._run_due)

    def _run_due(self) -> None:
        self._is_posted = False
        while self._due:
            callback, args = self._due.popleft()
            callback(*args)


class Threads:
    """A pool with as many threads as there have been concurrent calls, up to `most`.

    Unlike those of ThreadPoolExecutor they are daemons, so a handler that never returns does not
    keep the process alive.
    """

    def __init__(self, name: str, most: int) -> None:
        self._most = most
        self._name = name
        self._calls: queue.SimpleQueue[tuple[Callable[[], Any], Done] | None] = queue.SimpleQueue()
        self._started = 0
        self._busy = 0

    async def run(self, function: Callable[..., T], *args: object) -> T:
        """Call `function` with the caller's context variables. Cancelling does not stop it."""
        variables = contextvars.copy_context()
        # The exception is part of the result, since asyncio treats some exceptions specially.
        outcome: asyncio.Future[tuple[T, BaseException | None]] = asyncio.Future()
        self.submit(
            lambda: variables.run(function, *args),
            lambda result, error: resolve(outcome, (result, error)),
        )
        result, error = await outcome
        if error is not None:
            raise error
        return result

    def submit(self, call: Callable[[], object], done: Done) -> None:
        """Queue a call. The running loop then calls `done`, together with others that are due."""
        if not self._busy:
            self._mailbox = Mailbox(asyncio.get_running_loop())
        if self._busy >= self._started and self._started < self._most:
            name = f"reparto-{self._name}-{self._started}"
            threading.Thread(target=self._work, name=name, daemon=True).start()
            self._started += 1
        self._busy += 1
        self._calls.put((call, done))

    def close(self) -> None:
        """End each thread once it is idle."""
        for _ in range(self._started):
            self._calls.put(None)
        self._started = 0

    def _finish(self, done: Done, result: Any, error: BaseException | None) -> None:
        self._busy -= 1
        done(result, error)

    def _work(self) -> None:
        while item := self._calls.get():
            try:
                result = item[0]()
            except BaseException as error:
                self._mailbox.post(self._finish, item[1], None, error)
            else:
                self._mailbox.post(self._finish, item[1], result, None)
                del result
            del item  # an idle thread keeps no payload in memory


class OwnThread(Threads):
    """A pool of the one thread that calls `work`."""

    def __init__(self) -> None:
        super().__init__("", 1)
        self._started = 1

    def work(self) -> None:
        """Run the calls until `close`."""
        self._work()
