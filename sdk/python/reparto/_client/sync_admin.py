"""The blocking calls for queue sizes, workers and pauses."""

from __future__ import annotations

from .. import _keywords
from .._function import NamedFunction
from .._time import Duration
from .admin import Admin
from .admin_info import FunctionInfo, WorkerInfo
from .background import Background


class SyncAdmin:
    """`SyncClient.admin`: `Admin` whose methods block."""

    def __init__(self, admin: Admin, background: Background) -> None:
        self._admin = admin
        self._block = background.block

    @_keywords.checked
    def functions(
        self, *, timeout: Duration | None = None, partial: bool = False
    ) -> list[FunctionInfo]:
        """Return the functions with their counts; see `Admin.functions`."""
        return self._block(lambda: self._admin.functions(timeout=timeout, partial=partial))

    @_keywords.checked
    def function(
        self, function: NamedFunction, *, timeout: Duration | None = None, partial: bool = False
    ) -> FunctionInfo:
        """Return the counts of one function; see `Admin.function`."""
        return self._block(lambda: self._admin.function(function, timeout=timeout, partial=partial))

    @_keywords.checked
    def workers(
        self,
        function: NamedFunction | None = None,
        *,
        timeout: Duration | None = None,
        partial: bool = False,
    ) -> list[WorkerInfo]:
        """Return the connected workers; see `Admin.workers`."""
        return self._block(lambda: self._admin.workers(function, timeout=timeout, partial=partial))

    @_keywords.checked
    def pause(self, function: NamedFunction) -> bool:
        """Stop giving a function's tasks to workers; see `Admin.pause`."""
        return self._block(lambda: self._admin.pause(function))

    @_keywords.checked
    def resume(self, function: NamedFunction) -> bool:
        """End the pause of a function; see `Admin.resume`."""
        return self._block(lambda: self._admin.resume(function))
