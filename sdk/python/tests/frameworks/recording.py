"""Repeats what a worker of an earlier release has sent.

A recording has the frames of one attempt for each task ID, without their tokens. It is stored
data: never change it.
"""

import json
import queue
from collections.abc import Iterator
from pathlib import Path

from google.protobuf.json_format import ParseDict

from reparto._transport.endpoint import Endpoint
from reparto.v1 import worker_pb2 as pb


class _Responses:
    """What the balancer has sent so far, in `seen`."""

    def __init__(self, frames: Iterator[bytes]) -> None:
        self._frames = frames
        self.seen = pb.WorkResponse()

    def token_of(self, task_id: str) -> int:
        while not (found := [t.token for t in self.seen.assign_tasks if t.task_id == task_id]):
            self.read()
        return found[0]

    def answer_to(self, save: pb.Save) -> pb.Saved:
        key = save.token, save.number
        while not (found := [s for s in self.seen.saved if (s.token, s.number) == key]):
            self.read()
        return found[0]

    def read(self) -> None:
        self.seen.MergeFromString(next(self._frames))


def play_back(recording: Path, address: str, function: str) -> None:
    """Work on the recorded tasks, which must be enqueued, until the balancer has their results."""
    recorded = json.loads(recording.read_text())
    register = pb.Register(functions=[function], slots=len(recorded), notes=True, saves=True)
    requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
    requests.put(pb.WorkRequest(register=register).SerializeToString())
    with Endpoint(address).open() as channel:
        work = channel.stream_stream("/reparto.v1.WorkerService/Work")
        responses = _Responses(work(iter(requests.get, None)))
        for task_id, frames in recorded.items():
            token = responses.token_of(task_id)
            for fields in frames:
                frame = ParseDict(fields, pb.WorkRequest())
                (part,) = *frame.saves, *frame.task_results
                part.token = token
                requests.put(frame.SerializeToString())
                if frame.saves and not part.HasField("wait"):  # that is answered only at its end
                    assert not responses.answer_to(part).HasField("error")
            while token not in responses.seen.acked_tokens:
                responses.read()
        requests.put(None)
