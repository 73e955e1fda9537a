"""Gets one whole reply from a model."""

import asyncio
import dataclasses
import time
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import agents
import openai
from agents.usage import deserialize_usage

from . import clients, failures

Show = Callable[[str], Awaitable[None]]

_CUT = "the model's stream has ended before its reply"
_CONVERTED = "__fake_id__"  # the ID of a response that the framework makes of Chat Completions

#: The models whose streams can't be watched, by their id.
_unwatched: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


def can_stream(model: Any) -> bool:
    """A stream would bypass the `get_response` of a subclass or a wrapper, which may redact."""
    if id(model) in _unwatched or clients.held_by(model, agents.Model):
        return False
    owners = map(vars, (model, *type(model).__mro__))
    nearest = next(own for own in owners if "get_response" in own or "stream_response" in own)
    return "stream_response" in nearest


class Reader:
    """`patience` is the most seconds between two events."""

    def __init__(self, exchange: clients.Exchange, show: Show, patience: float) -> None:
        self._exchange, self._show, self._patience = exchange, show, patience
        self._heard = time.monotonic()

    async def read(self, model: Any, request: dict[str, Any]) -> Any:
        """Stream a reply. Return None, and show nothing, if a cut would not be noticed."""
        if (reply := await self._counted(model, request)) is None:
            _unwatched[id(model)] = model
        return reply

    async def _counted(self, model: Any, request: dict[str, Any]) -> Any:
        if clients.is_litellm(model):
            model = clients.watched_litellm(model, self._exchange)
        if (settings := request["model_settings"]).include_usage is None:
            counted = {
                **request,
                "model_settings": dataclasses.replace(settings, include_usage=True),
            }
            try:
                return await self._in_time(model.stream_response(**counted))
            except (openai.BadRequestError, openai.UnprocessableEntityError) as error:
                if "stream_options" not in str(error):  # which some servers don't know
                    raise
        return await self._in_time(model.stream_response(**request))

    async def _in_time(self, events: AsyncIterator[Any]) -> Any:
        patience = self._patience
        task = asyncio.create_task(self._read(events))
        try:
            while not task.done():
                if (left := self._heard + patience - time.monotonic()) <= 0:
                    raise TimeoutError(f"the model's stream has stalled for {patience:g} s")
                await asyncio.wait([task], timeout=left)
            return task.result()
        finally:
            if task.cancel():
                await asyncio.gather(task, return_exceptions=True)

    async def _read(self, events: Any) -> Any:
        response = error = None
        async for event in events:
            is_converted = event.type == "response.created" and event.response.id == _CONVERTED
            if is_converted and self._exchange.is_whole is None:
                await events.aclose()
                return None
            if event.type == "response.output_text.delta":
                await self._show(event.delta)
            elif event.type in ("response.completed", "response.incomplete", "response.failed"):
                response, error = event.response, event.response.error
            elif event.type == "error":
                error = event
            self._heard = time.monotonic()
        if error:
            raise failures.of_event(error)
        if response is None or self._exchange.is_whole is False:
            raise ConnectionError(_CUT)
        usage = {**(response.usage.to_dict() if response.usage else {}), "requests": 1}
        id = None if response.id == _CONVERTED else response.id
        return agents.ModelResponse(response.output, deserialize_usage(usage), id)
