"""The calls for queue sizes, workers and pauses."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeVar

from google.protobuf.message import Message

from .. import _keywords
from .._errors import Code, NoVerdict
from .._function import NamedFunction, name_of
from .._proto import admin_pb2 as pb
from .._switches import is_on
from .._time import Duration, seconds
from .._wait_for import wait_for
from .admin_info import FunctionInfo, WorkerInfo, function_info, worker_info
from .transport import Transport, pages

Page = TypeVar("Page", bound="pb.ListFunctionsResponse | pb.ListWorkersResponse")

_PAGE_SIZE = 1000


class Admin:
    """`Client.admin`. Reading needs the right observe, and pausing the right administer.

    All calls cover the balancers that share a store.
    """

    def __init__(self, transport: Callable[[], Transport]) -> None:
        self._transport = transport

    @_keywords.checked
    async def functions(
        self, *, timeout: Duration | None = None, partial: bool = False
    ) -> list[FunctionInfo]:
        """Return the functions that are in use with their counts, ordered by name.

        Args:
            timeout: How long the call may take, including the wait for a connection.
            partial: Leave out the balancers of a cluster that don't answer, and raise no error.

        Raises:
            NoVerdict: With STORE_UNAVAILABLE, the answer would lack a part of the cluster.
            TimeoutError: `timeout` has passed.
        """
        request = pb.ListFunctionsRequest(page_size=_PAGE_SIZE, cluster=True)
        read = await self._read("ListFunctions", request, pb.ListFunctionsResponse, timeout)
        if not is_on("partial", partial):
            _require_whole_cluster(read)
        return [function_info(each) for page in read for each in page.functions]

    @_keywords.checked
    async def function(
        self, function: NamedFunction, *, timeout: Duration | None = None, partial: bool = False
    ) -> FunctionInfo:
        """Return one entry of `functions`, or counts of zero if the function is not in use.

        Args:
            timeout, partial: As in `functions`.
        """
        name = name_of(function, may_share=True)
        for each in await self.functions(timeout=timeout, partial=partial):
            if each.name == name:
                return each
        return function_info(pb.Function(name=name))

    @_keywords.checked
    async def workers(
        self,
        function: NamedFunction | None = None,
        *,
        timeout: Duration | None = None,
        partial: bool = False,
    ) -> list[WorkerInfo]:
        """Return the connected workers, or those that offer a function, ordered by ID.

        A worker has an entry for each balancer that it is connected to. For the errors, see
        `functions`.

        Args:
            timeout, partial: As in `functions`.
        """
        name = "" if function is None else name_of(function, may_share=True)
        request = pb.ListWorkersRequest(function=name, page_size=_PAGE_SIZE, cluster=True)
        read = await self._read("ListWorkers", request, pb.ListWorkersResponse, timeout)
        if not is_on("partial", partial):
            _require_whole_cluster(read)
        return [worker_info(each) for page in read for each in page.workers]

    @_keywords.checked
    async def pause(self, function: NamedFunction) -> bool:
        """Stop giving a function's tasks to workers, and report whether it was paused already.

        The balancer still accepts new tasks, and workers finish the tasks that they hold.
        """
        request = pb.PauseFunctionRequest(function=name_of(function))
        method = "AdminService/PauseFunction"
        return (await self._transport().call(method, request, pb.PauseFunctionResponse)).was_paused

    @_keywords.checked
    async def resume(self, function: NamedFunction) -> bool:
        """End the pause of a function, and report whether there was one."""
        request = pb.ResumeFunctionRequest(function=name_of(function))
        method = "AdminService/ResumeFunction"
        return (await self._transport().call(method, request, pb.ResumeFunctionResponse)).was_paused

    async def _read(
        self, method: str, request: Message, response: type[Page], timeout: Duration | None
    ) -> list[Page]:
        limit = None if timeout is None else seconds("timeout", timeout)
        read = pages(self._transport, f"AdminService/{method}", request, response)

        async def read_all() -> list[Page]:
            return [page async for page in read]

        try:
            return await wait_for(read_all(), limit)
        except asyncio.TimeoutError:  # a class of its own before Python 3.11
            raise TimeoutError(f"the balancer has not answered within {limit} s") from None


def _require_whole_cluster(read: list[Page]) -> None:
    """Raise NoVerdict if a page lacks a balancer, whose queues would then look empty."""
    for page in read:
        absent = [*page.coverage.silent_nodes, *page.coverage.outdated_nodes]
        if page.coverage.cut_off:
            cause = f"the balancer {page.coverage.node} has lost the shared store"
        elif absent:
            cause = f"no answer from the balancers {', '.join(absent)}"
        else:
            continue
        message = f"{cause}: try again, or pass partial=True to accept an incomplete answer"
        raise NoVerdict(Code.UNAVAILABLE, "STORE_UNAVAILABLE", message)
