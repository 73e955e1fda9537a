"""A fake's answers to the calls of AdminService. It keeps limits, but does not apply them."""

from typing import Any, cast

from google.protobuf.empty_pb2 import Empty

from .. import _function_limits
from .._errors import Code, NoVerdict
from .._proto import limits_pb2 as pb
from .tasks import invalid


class AdminService:
    def __init__(self) -> None:
        self._limits: dict[str, pb.FunctionLimits] = {}

    def SetFunctionLimits(self, request: pb.SetFunctionLimitsRequest) -> Empty:
        _check_combination(request.limits)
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
        _check_combination(present)
        self._limits[request.function] = present
        return pb.UpdateFunctionLimitsResponse(limits=present)

    def GetFunctionLimits(
        self, request: pb.GetFunctionLimitsRequest
    ) -> pb.GetFunctionLimitsResponse:
        return pb.GetFunctionLimitsResponse(limits=self._limits.get(request.function))


def _check_combination(message: pb.FunctionLimits) -> None:
    """Refuse limits that exclude each other, as a balancer does."""
    limits = _function_limits.limits_of(message)
    if limits.key_debounce_max and not limits.key_debounce:
        raise invalid("LIMITS", "key_debounce_max is set without a debounce: give key_debounce too")
    rules = []
    if limits.key_order == "strict":
        rules.append("key_order")
    if limits.key_debounce:
        rules.append("key_debounce")
    if limits.on_limit in ("keep-first", "keep-latest"):
        rules.append(f"on_limit {limits.on_limit}")
    if len(rules) > 1:
        raise invalid("LIMITS", f"{' and '.join(rules)} exclude each other: keep one of them")
    is_cluster_wide = bool(rules) and limits.on_limit != "keep-latest"
    if is_cluster_wide and message.scope == _function_limits.SCOPE_BALANCER:
        raise invalid("LIMITS", f"{rules[0]} holds for the whole cluster: leave the scope out")
