"""The clients that a worker lends to its handlers."""

import asyncio
import threading

from .._client import outgoing as _outgoing
from .._client.client import Client
from .._client.options import ClientOptions, TaskOptions
from .._client.sync import SyncClient
from .._tracing import Tracing
from .._transport import status as _status


class _LentClient(Client):
    async def close(self) -> None:
        """Do nothing: other handlers use this client, and the worker closes it."""


class _LentSyncClient(SyncClient):
    def close(self) -> None:
        """Do nothing: other handlers use this client, and the worker closes it."""


class HandlerClients:
    """Makes each client when a handler first asks for it. Any thread may call it."""

    def __init__(self, address: str, options: ClientOptions) -> None:
        self._address, self._options = address, options
        self._lock = threading.Lock()
        self._client: Client | None = None
        self._sync: SyncClient | None = None
        self._closed = False
        provider = options.get("tracer_provider")
        self.tracing = Tracing(provider, "reparto/worker") if provider else None

    def prepare(self, function: str, options: TaskOptions) -> None:
        """Give a child what the clients add to their tasks."""
        _outgoing.prepare(self._options.get("middleware") or (), function, options)
        if self.tracing:
            self.tracing.inject(options)

    def client(self) -> Client:
        if not asyncio._get_running_loop():
            raise RuntimeError("ctx.client is for an async def: in a plain def use ctx.sync_client")
        with self._lock:
            self._refuse_closed()
            self._client = self._client or _LentClient(self._address, **self._options)
            return self._client

    def sync(self) -> SyncClient:
        if asyncio._get_running_loop():
            raise RuntimeError("ctx.sync_client would block the event loop: use ctx.client")
        with self._lock:
            self._refuse_closed()
            self._sync = self._sync or _LentSyncClient(self._address, **self._options)
            return self._sync

    async def close(self) -> None:
        with self._lock:
            self._closed = True
        if self._client:
            await Client.close(self._client)
        if self._sync:
            await asyncio.to_thread(SyncClient.close, self._sync)

    def _refuse_closed(self) -> None:
        if self._closed:
            raise _status.closed()
