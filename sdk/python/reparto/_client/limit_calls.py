"""The calls of a client for the limits of functions."""

from __future__ import annotations

from google.protobuf.empty_pb2 import Empty

from .. import _function_limits
from .._function import NamedFunction, name_of
from .._function_limits import Limits
from .._proto import limits_pb2 as pb
from .base import _Base


class _LimitCalls(_Base):
    async def set_limits(self, function: NamedFunction, limits: Limits) -> None:
        """Replace all limits of a function; `Limits()` removes them::

            await client.set_limits("mail", Limits(key_max_running=3, rate=Rate(50, per="1s")))

        They are stored, and apply to queued tasks too. The call needs the right administer.

        Raises:
            NoVerdict: A limit is out of range, or the balancer's file sets those of this function.
        """
        request = pb.SetFunctionLimitsRequest(function=name_of(function))
        if (converted := _function_limits.message(limits)).ByteSize():
            request.limits.CopyFrom(converted)
        await self._transport().call("AdminService/SetFunctionLimits", request, Empty)

    async def get_limits(self, function: NamedFunction) -> Limits:
        """Return the limits of a function. It needs the right observe."""
        request = pb.GetFunctionLimitsRequest(function=name_of(function, may_share=True))
        method, response = "AdminService/GetFunctionLimits", pb.GetFunctionLimitsResponse
        answer = await self._transport().call(method, request, response)
        return _function_limits.limits_of(answer.limits)
