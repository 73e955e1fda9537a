"""Reports to a reader of a fake's output which of its earlier items are void."""

from collections.abc import Container

from ..v1 import task_pb2 as pb


class Restarts:
    """That of one reader. `continued` has the attempts that began with saves."""

    def __init__(self, continued: Container[int]) -> None:
        self._continued = continued
        self._attempt = 0  # of the last item
        self._steps: set[str] = set()  # that have sent data; "" stands for the handler

    def response_for(self, item: pb.OutputItem) -> pb.ReadOutputResponse:
        """Call it for each item of the task in order. The response has no items."""
        response = pb.ReadOutputResponse(position=f"{item.attempt}:{item.number}")
        if 0 < self._attempt < item.attempt and item.attempt not in self._continued:
            response.restarted = True
        if item.begins and item.step in self._steps:
            response.restarted_step = item.step
            response.restarted |= len(self._steps) == 1
        if response.restarted:
            self._steps.clear()
        if item.HasField("data"):
            self._steps.add(item.step)
        self._attempt = item.attempt
        return response
