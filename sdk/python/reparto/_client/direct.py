"""The first try of a blocking `enqueue`, in the caller's thread.

On the event loop, a lone call passes between three threads, one of which gRPC starts for it.
"""

import functools
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any

import grpc

from .._function import AnyFunction, target_of
from .._transport import features as _features
from .._transport import forks as _forks
from .._transport import green as _green
from .._transport.channels import patiences
from ..v1 import task_pb2 as pb
from . import options as _options
from .background import Background
from .calls import _Calls
from .connection import INLINE, Connection
from .enqueue import PATH, FirstTry
from .options import EnqueueOptions

# A first try is cancelled if it takes long, so a slow balancer would get each task twice.
_PAUSE_AFTER_SILENCE = 60.0  # seconds


class Direct:
    """Leaves all but a prompt success to the event loop. Any thread may use it."""

    def __init__(self, client: _Calls, background: Background) -> None:
        self._client, self._background = client, background
        self._turn = threading.Lock()  # nothing waits for it: other callers share batches
        self._paused_until = 0.0  # by time.monotonic

    def enqueue(self, function: AnyFunction, payload: object, options: EnqueueOptions) -> str:
        block = self._background.block
        if not (found := self._connection()):
            enqueue: Callable[..., Coroutine[Any, Any, str]] = self._client.enqueue
            return block(lambda: enqueue(function, payload, **options))
        connection, target = found, target_of(function)
        target.complete(options)
        task, content = _options.enqueue_task(target.name, options), target.encode(payload)
        first = None
        if isinstance(content, bytes) and len(content) <= INLINE and not task.HasField("after"):
            task.payload = content
            first = self._try(connection, task)
        if not first:
            block(lambda: connection.enqueue(task, content, bool(options)))
        elif not first.is_stored():
            block(functools.partial(connection.enqueuer.resume, task, first))
        return target.task_id(task.task_id)

    def _connection(self) -> Connection | None:
        """Return it if this thread may block in gRPC, and will run no callback of the program."""
        _forks.refuse_fork()
        client = self._client
        # Those callbacks can rely on being called one at a time.
        if client._middleware or client._tracing or client._endpoint.calls_for_token:
            return None
        if client._stand_in or _green.has_greenlets() or time.monotonic() < self._paused_until:
            return None
        return client._connection

    def _try(self, connection: Connection, task: pb.EnqueueTask) -> FirstTry | None:
        """Return None if nothing was sent."""
        channel = connection.unary.ready_channel(_features.needed_by(task))
        if not channel or not self._turn.acquire(blocking=False):
            return None
        try:
            return self._send(channel, task)
        except ValueError:
            if channel is connection.unary.channels.ready():
                raise
            return None  # the loop has just closed the channel
        finally:
            self._turn.release()

    def _send(self, channel: grpc.Channel, task: pb.EnqueueTask) -> FirstTry:
        request = pb.EnqueueRequest(tasks=[task]).SerializeToString()
        began, patience = time.monotonic(), next(patiences(len(request)))
        try:
            answer = channel.unary_unary(PATH)(request, patience, self._client._endpoint.headers())
        except grpc.RpcError as error:  # at the limit, a proxy may end the call with any code
            if time.monotonic() - began < 0.9 * patience:
                return FirstTry(began, error)
            self._paused_until = time.monotonic() + _PAUSE_AFTER_SILENCE
            return FirstTry(began, None)
        return FirstTry(began, answer)
