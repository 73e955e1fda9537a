"""The calls of a client for the limits of functions."""

from __future__ import annotations

from google.protobuf.empty_pb2 import Empty

from .. import _function_limits
from .._function import NamedFunction, name_of
from .._function_limits import Limits
from .._proto import limits_pb2 as pb
from .._switches import is_on
from .base import _Base


class _LimitCalls(_Base):
    async def update_limits(self, function: NamedFunction, limits: Limits) -> None:
        """Change the limits that `limits` names, in one atomic request, and keep all others::

            await client.update_limits("mail", Limits(rate=Rate(50, per="1s")))
            await client.update_limits("mail", Limits(rate=None))  # removes the rate

        They are stored, and apply to queued tasks too. The call needs the right administer.

        Raises:
            NoVerdict: A limit is out of range or excludes another, or the balancer's file sets
                those of this function.
            ValueError: `limits` comes from `dataclasses.replace`, which hides the limits that you
                have named. A changed value from `get_limits` is accepted, since it names all.
        """
        await self._change_limits(_function_limits.update_request(name_of(function), limits))

    async def set_limits(
        self, function: NamedFunction, limits: Limits, *, replace: bool = False
    ) -> None:
        """Make these the only limits of a function; see `update_limits`.

        Args:
            replace: Remove the limits that `limits` does not name.

        Raises:
            NoVerdict: With the reason LIMITS_NOT_NAMED, if the function has a limit that `limits`
                does not name, and `replace` is false. Nothing has changed then.
        """
        if not is_on("replace", replace):
            await self._change_limits(_function_limits.set_request(name_of(function), limits))
            return
        request = pb.SetFunctionLimitsRequest(function=name_of(function))
        if (converted := _function_limits.message(limits)).ByteSize():
            request.limits.CopyFrom(converted)
        await self._transport().call("AdminService/SetFunctionLimits", request, Empty)

    async def _change_limits(self, request: pb.UpdateFunctionLimitsRequest) -> None:
        method, response = "AdminService/UpdateFunctionLimits", pb.UpdateFunctionLimitsResponse
        await self._transport().call(method, request, response)

    async def get_limits(self, function: NamedFunction) -> Limits:
        """Return the limits of a function. It needs the right observe."""
        request = pb.GetFunctionLimitsRequest(function=name_of(function, may_share=True))
        method, response = "AdminService/GetFunctionLimits", pb.GetFunctionLimitsResponse
        answer = await self._transport().call(method, request, response)
        return _function_limits.limits_of(answer.limits)
