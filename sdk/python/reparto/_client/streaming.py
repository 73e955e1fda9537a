"""The call of a client whose answer comes piece by piece."""

from __future__ import annotations

import functools
from collections.abc import Awaitable
from typing import TYPE_CHECKING, Any, TypeVar, overload

from .. import _call_waits, _codecs, _keywords
from .._errors import Code, NoVerdict
from .._function import (
    DECLARED,
    AnyFunction,
    Async,
    AsyncWithoutPayload,
    C,
    Plain,
    PlainWithoutPayload,
    Returns,
    result_type,
    target_of,
)
from .base import _Base
from .options import SubmitOptions
from .stream import Stream
from .stream_reading import Deliver, Reading

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")


class _Streaming(_Base):
    @overload
    def stream(
        self, function: Async[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> Stream[R]:
        ...

    @overload
    def stream(
        self, function: Plain[P, R], payload: P, **options: Unpack[SubmitOptions]
    ) -> Stream[R]:
        ...

    @overload
    def stream(
        self, function: AsyncWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> Stream[R]:
        ...

    @overload
    def stream(
        self, function: PlainWithoutPayload[R, C], **options: Unpack[SubmitOptions]
    ) -> Stream[R]:
        ...

    @overload
    def stream(
        self, function: str, payload: object = b"", **options: Unpack[SubmitOptions]
    ) -> Stream[bytes]:
        ...

    @overload
    def stream(
        self,
        function: str,
        payload: object = b"",
        *,
        returns: Returns[R],
        **options: Unpack[SubmitOptions],
    ) -> Stream[R]:
        ...

    def stream(
        self,
        function: AnyFunction,
        payload: object = b"",
        *,
        returns: Any = DECLARED,
        **options: Unpack[SubmitOptions],
    ) -> Stream[Any]:
        """Run a task, and yield what its handler emits. Nothing is stored::

            answer = client.stream("chat", prompt)
            async for piece in answer:
                print(piece.text, end="")
            result = await answer.result()

        The task is submitted when the loop begins. Each piece comes once and in order, and the
        answer is whole only if the loop ends without an error. Leaving the loop cancels the task.
        A slow loop slows only its handler, until the call's timeout ends it.

        Until the first piece, the task is retried and submitted again as by `submit`. After it,
        the task never starts again, even if it is `idempotent`.

        Args:
            function, payload, **options: As in `submit`, but without `id` and without a file as
                the payload. The blob store is not used. `timeout` covers the whole answer.
            returns: As in `submit`.

        Raises:
            TaskFailed, TaskFateUnknown: In the loop, as in `submit`.
            NoVerdict: Likewise. The reason is STREAM_BROKEN if the connection broke after a piece
                or pieces are missing.
        """
        _keywords.check(options, SubmitOptions.__annotations__, ("payload", "returns"))
        target = target_of(function)
        decode = functools.partial(_codecs.decode_result, result_type(returns, target.returns))
        content = _checked(target.encode(payload), options)
        target.complete(options, durable=False)

        async def call(deliver: Deliver) -> bytes:
            self._prepare(target.name, options)
            if mark := target.mark(payload, content):
                options["metadata"] = {**(options.get("metadata") or {}), **mark}
            with self._span("submit", target.name, options), _call_waits.during(target.name) as end:

                def take(pieces: list[bytes]) -> Awaitable[None]:
                    end()  # the task has a slot
                    return deliver(pieces)

                return await self._transport().stream_call(target.name, content, options, take)

        return Stream(Reading(call, self._readings), decode)


def _checked(payload: _codecs.Content, options: SubmitOptions) -> bytes:
    """Return the payload, unless the task can't stream."""
    if options.get("id"):
        message = (
            "a call that streams can't have an id, since no second call could join it: "
            "leave it out, or enqueue the task and read its output"
        )
        raise NoVerdict(Code.INVALID_ARGUMENT, "TASK_ID", message)
    if not isinstance(payload, bytes):
        raise TypeError(
            "a call that streams can't upload a file: "
            "pass its bytes, or enqueue the task and read its output"
        )
    return payload
