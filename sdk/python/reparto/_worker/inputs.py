"""The outcomes of the tasks that a handler's task has waited for."""

from __future__ import annotations

from pathlib import Path
from typing import Any, TypeVar, overload

from .. import _codecs, _unfit
from .._client.info import State
from .._codecs import Codec
from .._function import Function, result_type
from .._json_string import of_result
from ..v1 import task_pb2 as pb

T = TypeVar("T")


class Input:
    """The outcome of one dependency; see `After`. It is valid until the handler returns."""

    __slots__ = ("_input", "_file")

    def __init__(self, input: pb.Input, file: Path | None = None) -> None:
        """Only the SDK makes inputs. In tests, use `reparto.testing.call`."""
        self._input = input
        self._file = file  # has the result, if that was in the blob store

    def __repr__(self) -> str:
        return f"<Input of task {self.id}, {self.state.name}>"

    @property
    def id(self) -> str:
        """The ID of the dependency."""
        return self._input.task_id

    @property
    def state(self) -> State:
        """Its final state. Without `After(always=True)`, that is SUCCEEDED."""
        return State(self._input.state)

    @property
    def reason(self) -> str:
        """Why it has no result, such as "TASK_EXPIRED"; empty if it has succeeded."""
        return self._input.failure.reason

    @property
    def message(self) -> str:
        """The message that belongs to `reason`."""
        return self._input.failure.message

    @overload
    def result(self) -> bytes:
        ...

    @overload
    def result(self, returns: type[T] | Codec[T] | Function[Any, T]) -> T:
        ...

    def result(self, returns: Any = bytes) -> Any:
        """Return the result as a type, by a `Codec`, or as a `Function` declares it.

        A `BinaryIO` is a file that you must close.

        Raises:
            Fail: With DEPENDENCY_FAILED if there is no result, or with INVALID_PAYLOAD if it is
                not of that type. Unless you catch it, it fails the handler's task.
        """
        returns = result_type(returns, bytes)
        if self.state is not State.SUCCEEDED:
            message = f"the input {self.id} has no result: it is {self.state.name}: {self.reason}"
            raise _unfit.sdk_fail(message, reason="DEPENDENCY_FAILED")
        try:
            return self._decode(returns)
        except Exception as error:
            what = f"invalid result in the input {self.id}"
            raise _unfit.fail("INVALID_PAYLOAD", what, error) from None

    def _decode(self, returns: Any) -> Any:
        if self._file and _codecs.is_file(returns):
            return self._file.open("rb")
        content = self._file.read_bytes() if self._file else self._input.result
        return _codecs.decode_result(returns, of_result(content, self._input.result_json_string))
