"""Steps that save, with their value, what they have changed in the run's context and usage."""

import copy
import inspect
from collections.abc import Callable
from typing import Any

from agents.usage import deserialize_usage, serialize_usage

from .._errors import Fail
from .._steps import values
from .._text import quote
from . import changes
from .turns import Turns


class _Encoded:
    """The codec of a value that is encoded already, and may have a note."""

    dumps = loads = bytes


class Outcomes:
    def __init__(self, turns: Turns, context: object) -> None:
        self._turns, self._context = turns, context
        # Parallel steps share the snapshot, so the changes of each build on those of the last.
        self._snapshot, self._last = changes.snapshot(None), ""
        self._replay = changes.Replay(context)
        self._running = 0
        self._made: set[str] = set()  # the steps whose changes the context has

    async def step(self, name: str, function: Callable[[], Any], tool_context: Any = None) -> Any:
        ctx: Any = self._turns.ctx
        data = await ctx.step(
            name, lambda: self._run(name, function, tool_context), returns=_Encoded
        )
        if note := values.note_of(data):
            self._restore(name)
            if note["usage"]:
                tool_context.usage.add(deserialize_usage(note["usage"]))
        return self._turns.saved.reader.decode(name, data, Any)

    async def _run(self, name: str, function: Callable[[], Any], tool_context: Any) -> Any:
        if not self._running and self._context is not None:
            for call in self._turns.calls:  # later, they would overwrite this step's changes
                self._restore(call.name)
            self._snapshot = changes.snapshot(self._context)
        self._running += 1
        try:
            value, usage = await _metered(function, tool_context)
        finally:
            self._running -= 1
        if self._replay.failure:
            raise self._replay.failure
        before, self._snapshot = self._snapshot, changes.snapshot(self._context)
        found = list(changes.between(before, self._snapshot))
        data = values.encode(name, value, Any)
        if not (found or usage):
            return data
        self._made.add(name)
        after, self._last = self._last, name
        return values.with_note(data, {"changes": found, "after": after, "usage": usage})

    def _restore(self, name: str) -> None:
        data = self._turns.saved.peek(name, _Encoded)
        if name in self._made or not (note := values.note_of(data or b"")):
            return
        self._made.add(name)
        self._restore(note["after"])
        self._last = name
        try:
            for change in note["changes"]:
                self._replay.make(change)
        except (AttributeError, LookupError, TypeError, ValueError, Fail) as error:
            unfit = values.unfit(f"can't restore the context after {quote(name)}", error)
            self._turns.saved.reader.end_attempt(name, unfit)


async def _metered(function: Callable[[], Any], tool_context: Any) -> tuple[Any, Any]:
    """Return the value, and the usage of an agent within the tool, apart from parallel tools'."""
    if tool_context is None:
        return await awaited(function()), None
    shared = tool_context.usage
    own = tool_context.usage = copy.copy(shared)
    own.request_usage_entries = list(shared.request_usage_entries)
    before = serialize_usage(own)
    try:
        value = await awaited(function())
    finally:
        tool_context.usage = shared
    if (after := serialize_usage(own)) == before:
        return value, None
    entries = after.pop("request_usage_entries")[len(before["request_usage_entries"]) :]
    return value, {**_minus(after, before), "request_usage_entries": entries}


def _minus(after: Any, before: Any) -> Any:
    if isinstance(after, dict):
        return {key: _minus(value, before.get(key)) for key, value in after.items()}
    if isinstance(after, list):
        return list(map(_minus, after, before))
    return (after or 0) - (before or 0)


def savable(value: object) -> object:
    """Return the value if a step keeps it, and otherwise its text, which is what a model gets."""
    try:
        kept = values.decode("", values.encode("", value, Any), Any)
    except Fail:
        return str(value)
    return value if str(kept) == str(value) else str(value)


async def awaited(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value
