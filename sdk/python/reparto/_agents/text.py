"""Emits the text of replies, once no guardrail can block it any more."""

import functools
from typing import Any

from .._worker.context import Context

_ITEM_CHARACTERS = 4096  # they fit into an item of output


class Text:
    def __init__(self, ctx: Context) -> None:
        #: So many guardrails have yet to pass the input.
        self.open_checks = 0
        #: An agent that has replied has guardrails for the run's output.
        self.awaits_end = False
        self._ctx = ctx
        self._held: dict[str, str] = {}  # by the name of the step that will emit it

    def is_free(self) -> bool:
        return not (self.open_checks or self.awaits_end)

    def hold(self, name: str, text: str) -> None:
        self._held[name] = text

    async def release(self, *, has_ended: bool = False) -> None:
        if has_ended or self.is_free():
            for name in list(self._held):
                await self._ctx.step(name, functools.partial(self.emit, self._held.pop(name)))

    async def emit(self, text: str) -> None:
        for start in range(0, len(text), _ITEM_CHARACTERS):
            await self._ctx.emit(text[start : start + _ITEM_CHARACTERS])


def text_of(output: list[Any]) -> str:
    parts = (part for item in output if item.type == "message" for part in item.content or ())
    return "".join(part.text or "" for part in parts if part.type == "output_text")
