"""The part of a backend that its worker and its checks need too."""

import functools

from django.core.signals import setting_changed
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTaskBackend

from .._sync import SyncClient
from . import _config
from ._outbox import Outbox

#: Django makes a backend for each thread, and under ASGI for each request. They share a client.
_clients: dict[str, SyncClient] = {}


def _forget_clients(*, setting: str, **_: object) -> None:
    if setting == "TASKS":
        _clients.clear()


setting_changed.connect(_forget_clients)


class Configured(BaseTaskBackend):
    @functools.cached_property
    def config(self) -> _config.Config:
        """The checked OPTIONS. The constructor accepts any, so that `check` can report them."""
        try:
            return _config.parse(self.alias, self.options)
        except (TypeError, ValueError) as error:
            raise InvalidTaskBackend(f"invalid OPTIONS: {error}") from None

    @property
    def client(self) -> SyncClient:
        """The client of this process, for all other calls. Don't close it."""
        return _clients.get(self.alias) or _clients.setdefault(self.alias, self._new_client())

    @property
    def _outbox(self) -> Outbox | None:
        return Outbox(self.config.outbox) if self.config.outbox else None

    def _new_client(self) -> SyncClient:
        return SyncClient(self.config.address, **self.config.access)
