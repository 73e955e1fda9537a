"""Keeps a worker's answers until the balancer has acknowledged them."""

from typing import Any, Callable, Iterable, Iterator

from .._json_string import JsonString
from .._transport.wire import result_frame
from ..v1 import worker_pb2 as pb
from ..v1.task_pb2 import Failure
from .context import Context


def encode(task: pb.AssignTask | pb.TaskResult, failure: Failure | None, **fields: Any) -> bytes:
    """Encode a frame with any answer. `fields` are further fields of TaskResult."""
    answer = pb.TaskResult(
        task_id=task.task_id, attempt=task.attempt, token=task.token, failure=failure, **fields
    )
    return bytes(pb.WorkRequest(task_results=[answer]).SerializeToString())


def frame_for(ctx: Context, outcome: bytes | str | Failure) -> bytes:
    """Encode a frame with a handler's result, the reference to its upload, or its failure."""
    task, metadata = ctx._assignment, ctx._result_metadata
    last = ctx._last_record()
    fields = {field.name: value for field, value in last.ListFields()} if last else {}
    if metadata:
        fields["result_metadata"] = metadata
    if type(outcome) is JsonString or isinstance(outcome, str) and ctx._stores_json_string:
        fields["result_json_string"] = True
    if isinstance(outcome, str):
        return encode(task, None, result_ref=outcome, **fields)
    if not isinstance(outcome, bytes):
        return encode(task, outcome, suspend=ctx._suspension(), **fields)
    if fields:
        return encode(task, None, result=outcome, **fields)
    return result_frame(task.task_id, task.attempt, task.token, outcome)


def too_large(size: int, most: int) -> str:
    cure = "return less, or raise the balancer's --max-payload"
    return f"the result has {size} bytes; at most {most} are allowed: {cure}"


class Answers:
    """Encoded answers by token, across the sessions of a worker."""

    def __init__(self) -> None:
        self._frames: dict[int, bytes] = {}
        self._send: Callable[[bytes], None] | None = None
        # The limits of the last session, in bytes.
        self.max_result = 3 << 20
        self.max_message = 4 << 20
        self.min_blob = 0

    def __len__(self) -> int:
        return len(self._frames)

    def __contains__(self, token: object) -> bool:
        return token in self._frames

    def add(self, token: int, frame: bytes) -> None:
        """Send an answer now, or in the next session."""
        if self._send:
            if len(frame) > self.max_result:
                frame, _ = self.fit(frame)
            self._send(frame)
        self._frames[token] = frame

    def acknowledge(self, tokens: Iterable[int]) -> None:
        for token in tokens:
            self._frames.pop(token, None)

    def attach(self, send: Callable[[bytes], None], ack: pb.Ack) -> None:
        """Begin a session, and send all answers that are not acknowledged."""
        self.max_message = ack.limits.max_message_bytes or 4 << 20
        self.max_result = min(ack.limits.max_payload_bytes or 3 << 20, self.max_message)
        self.min_blob, self._send = ack.limits.min_blob_bytes, send
        frames, self._frames = self._frames, {}
        for token, frame in frames.items():
            self.add(token, frame)

    def detach(self) -> None:
        self._send = None

    def claims(self) -> Iterator[pb.RunningTask]:
        for token, frame in self._frames.items():
            task = pb.WorkRequest.FromString(frame).task_results[0]
            yield pb.RunningTask(
                task_id=task.task_id, attempt=task.attempt, token=token, finished=True
            )

    def count_results(self) -> int:
        """Count the answers, except those of tasks that were cancelled or given back."""
        frames = map(pb.WorkRequest.FromString, self._frames.values())
        return sum(frame.task_results[0].failure.reason != "CANCELLED" for frame in frames)

    def fit(self, frame: bytes) -> tuple[bytes, Failure | None]:
        """Replace a result that is too large for this balancer with a failure. Also return that."""
        answer = pb.WorkRequest.FromString(frame).task_results[0]
        if len(frame) > self.max_message:  # these are only for people to see
            del answer.failed_steps[:], answer.repeated_steps[:]
            frame = pb.WorkRequest(task_results=[answer]).SerializeToString()
        size = len(answer.result)
        most = max(0, min(self.max_result, self.max_message - (len(frame) - size)))
        if size <= most:
            return frame, None
        failure = Failure(reason="RESULT_TOO_LARGE", message=too_large(size, most))
        return encode(answer, failure, output_items=answer.output_items), failure
