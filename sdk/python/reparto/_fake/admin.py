"""A fake's answers to the calls of AdminService. It keeps limits, but does not apply them."""

from google.protobuf.empty_pb2 import Empty

from .._proto import limits_pb2 as pb


class AdminService:
    def __init__(self) -> None:
        self._limits: dict[str, pb.FunctionLimits] = {}

    def SetFunctionLimits(self, request: pb.SetFunctionLimitsRequest) -> Empty:
        self._limits[request.function] = request.limits
        return Empty()

    def GetFunctionLimits(
        self, request: pb.GetFunctionLimitsRequest
    ) -> pb.GetFunctionLimitsResponse:
        return pb.GetFunctionLimitsResponse(limits=self._limits.get(request.function))
