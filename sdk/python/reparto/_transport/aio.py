"""A channel of grpc.aio, whose calls need no thread, and the rule for when it is safe to use.

docs/internals/decisions/0085-python-streams-on-the-main-loop.md has the reasons for the rule.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
import weakref
from typing import Any

import grpc

from . import forks as _forks
from . import green as _green
from . import status as _status

_owner: asyncio.AbstractEventLoop | None = None  # only the main thread uses it
_channels: weakref.WeakSet[Channel] = weakref.WeakSet()


def claim() -> bool:
    """Report whether the running loop may use grpc.aio. Only one loop of a process ever may.

    That is the first loop of the main thread to ask. grpc.aio has one queue of events for the whole
    process, and logs errors if two loops read it, or if an event belongs to a closed loop.
    """
    global _owner
    if _green.has_greenlets():  # grpc.aio's thread would be a greenlet, and block all others
        return False
    if threading.current_thread() is not threading.main_thread():
        return False
    loop = asyncio.get_running_loop()
    if not _owner:
        # Without this, grpc.aio joins its thread when its last call or channel is deleted. That
        # hangs if a few hundred events are unread, as after cancelling many calls.
        grpc.aio.init_grpc_aio()
        _owner = loop
    return _owner is loop


def cancel(call: Any) -> None:
    """Cancel a call or its reading task, unless this is the child of a fork: it is the parent's."""
    if not _forks.reported:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            call.cancel()


class Channel:
    """Wraps a channel of grpc.aio, so that it can be closed without a running loop.

    The connection stays open until the last of its call objects is deleted. So no error that a
    program may keep must refer to a call, not even through its traceback.
    """

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self._channel: Any = channel  # the only reference to it; None after `close`
        self._calls: weakref.WeakSet[Any] = weakref.WeakSet()
        _channels.add(self)

    def state(self) -> int | None:
        """Return the number of a `grpc.ChannelConnectivity`; None after `close`."""
        return self._channel.get_state().value[0] if self._channel else None

    async def call(
        self, path: str, request: bytes, timeout: float | None, headers: list[tuple[str, str]]
    ) -> bytes:
        """Make a unary call. It raises `grpc.RpcError`, or `NoVerdict` if the channel closes."""
        metadata = grpc.aio.Metadata(*headers)
        call = self._channel.unary_unary(path)(request, timeout=timeout, metadata=metadata)
        self._calls.add(call)
        try:
            await call.code()  # after `close`, awaiting the call itself raises CancelledError
            if not self._channel:
                raise _status.closed()
            answer: bytes = await call
            return answer
        except grpc.RpcError as error:
            raise error.with_traceback(None) from None
        finally:
            cancel(call)
            del call

    def stream(self, path: str, request: bytes, headers: list[tuple[str, str]]) -> Any:
        """Begin a call with many responses. If the channel closes, its reader is cancelled."""
        call = self._channel.unary_stream(path)(request, metadata=grpc.aio.Metadata(*headers))
        self._calls.add(call)
        return call

    def close(self) -> None:
        """Cancel the calls, and disconnect."""
        for call in list(self._calls):
            cancel(call)
        self._channel = None  # grpc.aio closes a channel that is deleted


def _keep_parents_calls() -> None:
    """Keep the child of a fork from deleting the calls and channels, even when it exits.

    grpc.aio cancels a call that is deleted, on the socket that the child shares with its parent.
    """
    if inherited := [(each._channel, list(each._calls)) for each in _channels if each._channel]:
        import ctypes

        ctypes.pythonapi.Py_IncRef(ctypes.py_object(inherited))


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_keep_parents_calls)
