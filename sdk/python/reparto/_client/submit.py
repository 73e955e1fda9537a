"""Carries the submitted tasks of a client on a SubmitStream; see task.proto."""

from __future__ import annotations

import asyncio
import logging
import math
import sys
import time
from collections import deque
from typing import Iterator

from .._errors import Code, NoVerdict
from .._json_string import of_result
from .._time import ConnectTimeout, backoff, milliseconds
from .._transport import lookup as _lookup
from .._transport import release as _release
from .._transport import status as _status
from .._transport import wire as _wire
from .._transport.channels import Channels, patiences
from .._transport.liveness import Liveness
from .._transport.stream import Stream
from ..v1 import task_pb2 as pb
from .info import failure_in

log = logging.getLogger("reparto")

_PATH = "/reparto.v1.TaskService/SubmitStream"
_TICK = 0.1
EXPIRY_GRACE = 2.0  # seconds for the balancer's own, more detailed report of a timeout
_SLOWEST_LINK = 16 << 10  # bytes a second
# Seconds for which `is_accepting` asks for no stream after a final refusal. For example, a client
# has no right to a stream if each call brings its own token, and the balancer logs every refusal.
_REFUSAL_PAUSE = 60.0


class Call:
    """A submitted task. `fields` is its encoded StreamTask, without number and payload."""

    task_id = ""
    idempotent = False
    waiting_since = 0.0
    expiry_grace = EXPIRY_GRACE
    is_method = False  # StreamTask.method_call

    def __init__(
        self, result: asyncio.Future[bytes], fields: bytes, payload: bytes, timeout: float
    ) -> None:
        self.result = result
        self.fields = fields
        self.payload = payload
        self.deadline = time.monotonic() + timeout if timeout else math.inf
        self.number = 0  # on its current stream
        self.frame = b""

    def answer(self, outcome: pb.StreamOutcome) -> None:
        """Take an outcome that has no result. The call of a method takes any outcome here."""
        if outcome.HasField("error"):
            self.fail(_status.from_message(outcome.error, outcome.task_id))
        elif outcome.HasField("failure"):
            self.result.set_exception(failure_in(outcome))
        else:
            self.result.set_result(of_result(b"", outcome.result_json_string))

    def fail(self, error: NoVerdict) -> None:
        if not self.result.done():
            self.result.set_exception(_status.for_task(error, error.task_id or self.task_id))


class Submitter:
    """Opens a stream when tasks need one, and holds those that no stream accepts yet."""

    def __init__(self, channels: Channels, connect_timeout: ConnectTimeout) -> None:
        self.channels = channels
        self.endpoint = channels.endpoint
        self.connect_timeout = connect_timeout
        self.numbers = _wire.numbers()
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[Call] = deque()
        self._current: Session | None = None  # for new tasks; it may still be connecting
        self._sessions: set[Session] = set()  # also those that only finish their tasks
        self._timer: asyncio.TimerHandle | None = None
        self._waits = backoff(2)
        self._patiences = patiences()  # for the first frame of each stream
        self._dial_at = 0.0
        self._refused_until = 0.0
        self._worked_at = 0.0  # when the last useful stream was lost
        self._last_error: NoVerdict | None = None
        self._moves = 0  # how many balancers were left because they stop
        self._next_addresses: asyncio.Task[list[str]] | None = None  # for one stream after a move
        self._closed = False

    def submit(self, call: Call) -> None:
        session = self._current
        if session and len(session.calls) < session.room and not self._waiting:
            session.send(call)
        elif self._closed:
            call.fail(_status.closed())
        else:
            self.queue(call)
            self.flush()

    def is_accepting(self) -> bool:
        """Report whether a stream is open. If there is none, begin to open one for later calls."""
        if self._current:
            return self._current.capacity > 0
        if not self._closed and time.monotonic() >= max(self._dial_at, self._refused_until):
            self._timer = self._timer or self._loop.call_later(_TICK, self._tick)
            self._dial()
        return False

    def calls(self) -> Iterator[Call]:
        """Yield the calls that wait or are in flight."""
        yield from self._waiting
        for session in self._sessions:
            yield from session.calls.values()

    def cancel(self, call: Call) -> None:
        for session in self._sessions:
            if call.number in session.calls:
                frame = pb.SubmitStreamRequest(cancel_numbers=[call.number])
                session.stream.send(frame.SerializeToString())

    async def close(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._take_addresses()
        self._fail_waiting(_status.closed())
        self._current, self._closed = None, True
        for session in self._sessions:
            while session.calls:
                session.calls.popitem()[1].fail(_status.closed())
            session.stream.abort("the client is closed")
        if self._sessions:
            await asyncio.wait([session.stream.ended for session in self._sessions])

    def abandon(self) -> None:
        """End the streams without waiting for them. This works with a closed loop too."""
        for session in self._sessions:
            session.stream.abort("the client is no longer used")

    def queue(self, call: Call) -> None:
        call.waiting_since = call.waiting_since or time.monotonic()
        self._waiting.append(call)

    def flush(self) -> None:
        """Send waiting tasks as far as the stream has room, or open a stream for them."""
        if not self._waiting:
            return
        now = time.monotonic()
        self._timer = self._timer or self._loop.call_later(_TICK, self._tick)
        if not self._current and now >= self._dial_at:
            self._dial()
        session = self._current
        if session and session.capacity and not session.room:
            session.ping()
        while session and self._waiting and len(session.calls) < session.room:
            call = self._waiting.popleft()
            if call.deadline <= now:
                call.fail(_expired())
            elif call.deadline != math.inf:  # of two values for a field, the last one counts
                rest = pb.StreamTask(timeout_ms=milliseconds(call.deadline - now))
                call.fields += rest.SerializeToString()
            if not call.result.done():
                session.send(call)

    def opened(self, session: Session) -> None:
        """Take over the idempotent tasks of other balancers that hang."""
        self._patiences = patiences()
        for other in self._sessions:
            if other.server_id != session.server_id:
                for call in _movable(other):
                    self.cancel(call)
                    self.queue(other.calls.pop(call.number))

    def retire(self, session: Session, why: NoVerdict) -> None:
        """Send no more tasks on a stream."""
        self.connect_timeout.note(why.reason)
        if session is not self._current:
            return
        self._current, session.retired = None, True
        if session.useful:
            self._waits, self._worked_at = backoff(2), time.monotonic()
        if why.reason == "DRAINING":
            self._moves += 1
            lookup = _lookup.rotated(self.endpoint.address, self._moves)
            self._next_addresses = self._loop.create_task(lookup)
        self._back_off(why)

    def remove(self, session: Session, error: NoVerdict) -> None:
        """Forget a stream that has ended."""
        if session is self._current and _status.is_final(error, accepted=session.capacity > 0):
            self._refused_until = time.monotonic() + _REFUSAL_PAUSE
            self._fail_waiting(error)
        self.retire(session, error)
        self._sessions.discard(session)
        self.channels.epoch += 1

    def _dial(self) -> None:
        try:
            self._current = Session(self, next(self._patiences), self._take_addresses())
            self._sessions.add(self._current)
        except NoVerdict as error:
            self._back_off(error)

    def _take_addresses(self) -> list[str]:
        """End the lookup for the next stream, and return its addresses if it has found them."""
        lookup, self._next_addresses = self._next_addresses, None
        if not lookup:
            return []
        lookup.cancel()
        return lookup.result() if lookup.done() and not lookup.cancelled() else []

    def _back_off(self, error: NoVerdict) -> None:
        log.info("no stream to %s: %s", self.endpoint.address, error)
        wait = min(max(next(self._waits), error.retry_after or 0), self.connect_timeout.seconds / 2)
        self._last_error, self._dial_at = error, time.monotonic() + wait

    def _fail_waiting(self, error: NoVerdict) -> None:
        while self._waiting:
            self._waiting.popleft().fail(error)

    def _tick(self) -> None:
        now = time.monotonic()
        for session in self._sessions:
            session.tick(now)
        if not self._current and now >= self._dial_at and any(map(_movable, self._sessions)):
            self._dial()
        connected = self._current and self._current.capacity
        give_up = self.connect_timeout.end
        for call in self._waiting:
            if connected:
                if call.deadline <= now:
                    call.fail(_expired())
                continue
            limit = min(call.deadline, give_up(max(call.waiting_since, self._worked_at)))
            if limit <= now or call.is_method:  # a method's call waits as a plain one, if at all
                call.fail(_status.no_connection(self.endpoint.address, self._last_error))
        self._waiting = deque(call for call in self._waiting if not call.result.done())
        self._timer = self._loop.call_later(_TICK, self._tick) if self._sessions else None
        self.flush()


class Session:
    """One SubmitStream and the tasks in flight on it."""

    def __init__(self, owner: Submitter, patience: float, addresses: list[str]) -> None:
        self.calls: dict[int, Call] = {}
        self.capacity = 0  # until the limits arrive
        self.room = 0  # the capacity, or 0 while the balancer has to show that it answers
        self.server_id = ""
        self.liveness = Liveness(owner.channels, patience, self._stalled)
        self.useful = False  # it has brought an outcome, or has lasted
        self.retired = False
        self._owner = owner
        self._began = time.monotonic()
        self._max_payload = self._max_message = sys.maxsize
        self._interval = 0.0
        self._answers_pings = False
        self._heard_after = 0  # the number of the last task that was sent before the last frame
        self.stream = Stream(
            owner.endpoint,
            _PATH,
            self._receive,
            lambda: b"" if self.calls else None,
            addresses,
        )
        self.stream.ended.add_done_callback(lambda ended: self._end(ended.result()))

    def send(self, call: Call) -> None:
        number, field = next(self._owner.numbers)
        frame = _wire.task_frame(field, call.fields, call.payload)
        if len(call.payload) > self._max_payload:
            call.fail(_too_large("payload", len(call.payload), self._max_payload))
        elif len(frame) > self._max_message:
            call.fail(_too_large("task", len(frame), self._max_message))
        else:
            call.number, call.frame = number, frame
            self.calls[number] = call
            self.stream.send(frame)

    def ping(self) -> None:
        """Ask for a frame, unless one is expected already."""
        if not self.liveness.expecting:
            recent = (call for number, call in self.calls.items() if number > self._heard_after)
            self.liveness.expect(sum(len(call.frame) for call in recent))
            self.stream.ping()

    def tick(self, now: float) -> None:
        """Check the time limits and the connection."""
        stream, owner, patience = self.stream, self._owner, self._owner.connect_timeout.seconds
        stream.silence += _TICK
        self.liveness.tick(_TICK)
        if not self.capacity:
            if stream.silence > patience:
                stream.abort("the balancer did not answer")
            return
        self.useful = self.useful or now - self._began > patience
        if self._answers_pings and not self.liveness.fresh:
            self.room = 0
            if next(reversed(self.calls), 0) > self._heard_after:
                self.ping()
        if not self.retired and stream.going_away():
            owner.retire(self, _status.broken("the connection is ending"))
        if not self.calls:
            if not self.retired:
                stream.silence = 0  # an idle stream has no heartbeats
            elif stream.silence > patience:
                stream.abort("the balancer did not end the stream")
            else:
                stream.close_send()
        elif self._interval and (excess := stream.silence - _TICK - 3 * self._interval) > 0:
            # The balancer's heartbeats begin only when the first task has arrived.
            if excess > len(next(iter(self.calls.values())).frame) / _SLOWEST_LINK:
                stream.abort(f"the balancer has been silent for {stream.silence:.1f} s")
        for call in self.calls.values():
            if call.deadline + call.expiry_grace < now and not call.result.done():
                call.fail(_status.unanswered())
                owner.cancel(call)

    def _stalled(self) -> None:
        """Tasks in flight stay: the balancer may go on, and they must not run twice."""
        self._owner.endpoint.suspect()
        if self.capacity:
            self._owner.retire(self, _status.broken("the balancer does not answer"))
        else:
            self.stream.abort("the balancer did not answer")

    def _receive(self, encoded: bytes) -> None:
        self.liveness.heard()
        self.room, self._heard_after = self.capacity, next(reversed(self.calls), 0)
        if self.capacity and (results := _wire.results(encoded)):
            self.useful = True
            self._resume(results)
        else:
            self._receive_any(pb.SubmitStreamResponse.FromString(encoded))
        self._owner.flush()

    def _resume(self, results: Iterator[tuple[int, bytes]]) -> None:
        """Set each result, and run its caller up to the next await.

        `set_result` alone would schedule the same step on the loop, at a high cost. Running it
        here is safe because this is a callback of the loop, outside any asyncio task.
        """
        for number, result in results:
            call = self.calls.pop(number, None)
            if call is None:
                continue
            future = call.result
            if callbacks := getattr(future, "_callbacks", None):
                wake, variables = callbacks[0]
                future.remove_done_callback(wake)
                future.set_result(result)
                try:
                    variables.run(wake, future)
                except (KeyboardInterrupt, SystemExit) as error:  # all that a task passes on
                    future.get_loop().call_soon(_raise, error, context=variables)
            elif not future.done():
                future.set_result(result)

    def _receive_any(self, frame: pb.SubmitStreamResponse) -> None:
        if not self.capacity:
            if not frame.HasField("limits"):
                raise ValueError("the first frame has no limits")
            if refusal := _release.refusal(self._owner.endpoint.address, frame.limits.features):
                self.stream.fail(refusal)
                return
            self._begin(frame.limits)
        for outcome in frame.outcomes[:]:  # a slice is faster to iterate
            call = self.calls.pop(outcome.number, None)
            if call is None or call.result.done():
                continue
            result = outcome.result
            if not result and outcome.HasField("error"):
                self._refused(call, outcome)
                continue
            self.useful = True
            if result and not call.is_method:
                call.result.set_result(of_result(result, outcome.result_json_string))
            else:
                call.answer(outcome)

    def _begin(self, limits: pb.ClientLimits) -> None:
        # At its limit the balancer stops reading, and would not see cancellations.
        self.room = self.capacity = max(1, (limits.max_in_flight or 65536) - 1)
        self._max_payload = limits.max_payload_bytes or sys.maxsize
        self._max_message = limits.max_message_bytes or sys.maxsize
        self._interval = max(0, limits.heartbeat_interval_ms) / 1000
        self.stream.configure(
            max_items=limits.max_frame_tasks, max_bytes=self._max_message, idle=self._interval
        )
        self.server_id, self._answers_pings = limits.server_id, limits.answers_heartbeats
        self._owner.channels.worked.add(_PATH)
        self._owner.opened(self)

    def _refused(self, call: Call, outcome: pb.StreamOutcome) -> None:
        error = _status.from_message(outcome.error, outcome.task_id)
        if _status.may_move(error, call.idempotent):
            self._owner.retire(self, error)
            self._owner.queue(call)
        else:
            call.answer(outcome)

    def _end(self, error: NoVerdict) -> None:
        if not self.capacity and _PATH in self._owner.channels.worked:
            error = _status.after_success(error)
        unsent = self.stream.unsent()
        for call in self.calls.values():
            # A balancer that ends with DRAINING has answered all tasks that it accepted.
            if call.idempotent or error.reason == "DRAINING" or call.frame in unsent:
                self._owner.queue(call)
            else:
                call.fail(_status.fate_unknown(error))
        self.calls.clear()
        self._owner.remove(self, error)


def _movable(session: Session) -> list[Call]:
    """Return the tasks that another balancer may run, because theirs hangs."""
    calls = session.calls.values() if session.liveness.stalled else ()
    return [call for call in calls if call.idempotent]


def _raise(error: BaseException) -> None:
    raise error


def _expired() -> NoVerdict:
    return NoVerdict(Code.DEADLINE_EXCEEDED, "TASK_EXPIRED", "the task's timeout has passed")


def _too_large(what: str, size: int, most: int) -> NoVerdict:
    message = f"the {what} has {size} bytes, and the balancer accepts at most {most}"
    message += ": raise its --max-payload" if what == "payload" else ": send less metadata"
    return NoVerdict(Code.INVALID_ARGUMENT, "PAYLOAD_TOO_LARGE", message)
