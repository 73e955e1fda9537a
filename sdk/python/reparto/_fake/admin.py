"""A fake's answers to the calls of AdminService. It keeps limits, but does not apply them."""

from typing import Any, cast

from google.protobuf.empty_pb2 import Empty

from .. import _function_limits
from .._errors import Code, NoVerdict
from .._proto import limits_pb2 as pb


class AdminService:
    def __init__(self) -> None:
        self._limits: dict[str, pb.FunctionLimits] = {}

    def SetFunctionLimits(self, request: pb.SetFunctionLimitsRequest) -> Empty:
        self._limits[request.function] = request.limits
        return Empty()

    def UpdateFunctionLimits(
        self, request: pb.UpdateFunctionLimitsRequest
    ) -> pb.UpdateFunctionLimitsResponse:
        """The SDK lists each limit that it names in `remove`, also those with a new value."""
        stored = _function_limits.limits_of(self._limits.get(request.function, pb.FunctionLimits()))
        present = _function_limits.values(stored)  # without defaults, such as round-robin
        unnamed = [each.name for each, _ in present.ListFields() if each.name not in request.remove]
        if request.refuse_unnamed and unnamed:
            raise NoVerdict(
                Code.FAILED_PRECONDITION,
                "LIMITS_NOT_NAMED",
                f"the new limits of {request.function} would remove {', '.join(unnamed)}, which "
                "they don't name: update the limits to keep the others, or ask to replace them all",
            )
        for name in request.remove:
            present.ClearField(cast(Any, name))
        present.MergeFrom(request.limits)
        self._limits[request.function] = present
        return pb.UpdateFunctionLimitsResponse(limits=present)

    def GetFunctionLimits(
        self, request: pb.GetFunctionLimitsRequest
    ) -> pb.GetFunctionLimitsResponse:
        return pb.GetFunctionLimitsResponse(limits=self._limits.get(request.function))
