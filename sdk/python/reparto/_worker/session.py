"""One Work stream, from the registration to its end; see worker.proto."""

import itertools
import logging
import time
from typing import Callable, Sequence

from .._transport import release as _release
from .._transport.standing import Standing, now
from .._transport.stream import Stream
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import Failure
from . import answers as _answers
from .elsewhere import Elsewhere
from .health import Health
from .method import Method, describe
from .pool import Pool
from .settings import Settings
from .watchdog import Watchdog

log = logging.getLogger("reparto")

_HEARTBEAT = pb.WorkRequest(heartbeat=pb.Heartbeat()).SerializeToString()
_DRAIN = pb.WorkRequest(drain=pb.Drain()).SerializeToString()
_REGISTER_TIMEOUT = 10.0
_CLOSE_TIMEOUT = 5.0
_MAX_CLAIMS = 131072


class Session:
    """Passes frames between a stream and the pool. `changed` is called after ack and drain."""

    def __init__(
        self,
        settings: Settings,
        pool: Pool,
        watchdog: Watchdog,
        health: Health,
        changed: Callable[[], None],
    ) -> None:
        self._settings = settings
        self._pool = pool
        self._health = health
        self._is_paused = False  # as last sent
        self._changed = changed
        self._silence_limit = _REGISTER_TIMEOUT
        self._leaving = False
        self._standing = Standing(now())
        self.ack: pb.Ack | None = None
        self.drain: pb.Drain | None = None  # the balancer's
        self.registered_at: float | None = None
        self.closed_at: float | None = None
        self.stream = Stream(
            settings.endpoint,
            "/reparto.v1.WorkerService/Work",
            self._receive,
            lambda: None if watchdog.stalled else _HEARTBEAT,
            asks_first=True,
        )
        self._elsewhere = Elsewhere(settings.id, self.stream.send)

    def register(self, run_id: str, attempt: int, leaving: bool) -> None:
        """Send the first frame. A worker that is leaving offers no more slots than it must."""
        settings, pool = self._settings, self._pool
        running = list(itertools.islice(pool.claims(), settings.capacity))
        takes_files = any(handler.takes_file for handler in pool.handlers.values())
        register = pb.Register(
            worker_id=settings.id,
            run_id=run_id,
            attempt=attempt,
            functions=sorted(pool.handlers),
            exclusive_functions=[name for name, each in pool.handlers.items() if each.exclusive],
            slots=max(1, len(running)) if leaving else settings.capacity,
            labels=settings.labels,
            build=settings.build,
            max_payload_bytes=settings.max_payload,
            blobs=True,
            notes=True,
            saves=True,
            pages=True,
            repeats=True,
            stops_elsewhere=True,
            heartbeats=True,
            large_messages=True,
            no_prefetch=not settings.prefetch,
            max_blob_bytes=settings.max_payload if takes_files else settings.max_in_memory,
        )
        describe(register.functions, register, pool.answers.max_message)
        room = pool.answers.max_message - register.ByteSize() - 8
        for claim in itertools.chain(pool.answers.claims(), running):
            room -= claim.ByteSize() + 3
            if room < 0 or len(register.running) == _MAX_CLAIMS:
                log.warning("too many tasks to claim them all; the others count as lost")
                break
            register.running.append(claim)
        self.stream.send(pb.WorkRequest(register=register).SerializeToString())

    def leave(self) -> None:
        """Ask for no more tasks. Before the ack, give up if there is nothing to deliver."""
        if self.ack and not self._leaving:
            self._leaving = True
            self.stream.send(_DRAIN)
        elif not self.ack and not self._pool.held:
            self.stream.abort("the worker is stopping")

    def tick(self, period: float) -> None:
        """Check the time limits; call it every `period` seconds."""
        self.stream.silence += period
        if self.stream.silence > self._silence_limit + period:
            self._settings.endpoint.suspect()
            why = f"the balancer has been silent for {self._silence_limit:.1f} s"
            if self.ack:
                why += "; for large payloads on a slow link, raise its --heartbeat"
            self.stream.abort(why)
        elif self.closed_at and time.monotonic() > self.closed_at + _CLOSE_TIMEOUT:
            self.stream.abort("the balancer did not end the stream")
        elif self.ack and not self.closed_at:
            self._elsewhere.tick()
            self._send_pause()
            self._close_if_drained()

    def _receive(self, encoded: bytes) -> None:
        frame = pb.WorkResponse.FromString(encoded)
        if not self.ack and frame.HasField("ack"):  # a proxy may have hidden GetServerInfo
            if refusal := _release.refusal(self._settings.endpoint.address, frame.ack.features):
                self.stream.fail(refusal)
                return
        self._pool.answers.acknowledge(frame.acked_tokens[:])
        if self._pool.outputs.tasks:
            for output_ack in frame.output_acks:
                self._pool.outputs.acknowledge(output_ack)
            for saved in frame.saved:
                if saved.error.reason == "STALE_ASSIGNMENT":
                    self._pool.cancel(saved.token, saved.error.reason)
                self._pool.outputs.saved(saved)
        if not self.ack:
            if not frame.HasField("ack"):
                raise ValueError("the first frame has no ack")
            self._begin(frame.ack)
        if probe := self._standing.heard(self.stream.read_at):
            heartbeat = pb.Heartbeat(probe=probe)
            self.stream.send(pb.WorkRequest(heartbeat=heartbeat).SerializeToString())
        if tasks := frame.assign_tasks:
            accepted = self._give_back_calls(tasks) if self._is_paused else tasks
            self._pool.add(accepted, standing=self._standing)
        for cancel in frame.cancel_tasks:
            if not cancel.elsewhere:
                self._pool.cancel(cancel.token, cancel.reason or "CANCELLED")
            elif not self.closed_at:
                self._elsewhere.cancel(cancel)
        if frame.HasField("heartbeat"):
            self._standing.returned(frame.heartbeat.probe)
        self._pool.outputs.heard(self._standing)
        if frame.HasField("drain"):
            self.drain = frame.drain
            self._changed()
        self._close_if_drained()

    def _begin(self, ack: pb.Ack) -> None:
        self.ack, self.registered_at = ack, time.monotonic()
        interval = ack.heartbeat_interval_ms / 1000 if ack.heartbeat_interval_ms > 0 else 5.0
        self._silence_limit, self._standing.interval = 3 * interval, interval
        limits = ack.limits
        self.stream.configure(
            max_items=limits.max_frame_tasks, max_bytes=limits.max_message_bytes, idle=interval
        )
        self._send_pause()
        self._changed()  # a drain goes first, so that the answers make no room for new tasks
        self._pool.outputs.attach(self.stream.send, ack)  # items go before their result
        self._pool.answers.attach(self.stream.send, ack)
        functions, address = ", ".join(self._pool.handlers), self._settings.endpoint.address
        log.info("worker %s offers %s at %s", self._settings.id, functions, address)

    def _send_pause(self) -> None:
        """Tell the balancer if the worker's health has changed; see PAUSING in worker.proto."""
        if self._health.is_paused != self._is_paused:
            self._is_paused = self._health.is_paused
            pause = pb.Pause(paused=self._is_paused)
            self.stream.send(pb.WorkRequest(pause=pause).SerializeToString())

    def _give_back_calls(self, tasks: Sequence[pb.AssignTask]) -> list[pb.AssignTask]:
        """Refuse the calls of gRPC methods that were on their way, and return the other tasks."""
        others = []
        for task in tasks:
            if isinstance(self._pool.handlers.get(task.function), Method):
                failure = Failure(reason="NOT_BEGUN", message="the server is not ready")
                if task.enqueue_time_us:
                    failure.reason, failure.retry = "CANCELLED", True
                self._pool.answers.add(task.token, _answers.encode(task, failure))
            else:
                others.append(task)
        return others

    def _close_if_drained(self) -> None:
        if self.drain and not self.closed_at and not self._pool.held:
            self.closed_at = time.monotonic()
            self.stream.close_send()
