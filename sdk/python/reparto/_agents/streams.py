"""Gets one whole reply from a model."""

import asyncio
import copy
import dataclasses
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import agents
import openai
from agents.usage import deserialize_usage

from . import failures

Show = Callable[[str], Awaitable[None]]

_CUT = "the model's stream has ended before its reply"


def without_retries(model: Any) -> Any:
    """Return a model whose client tries once, if a copy of both loses nothing."""
    client: Any = getattr(model, "_client", None)
    if not isinstance(client, openai.AsyncOpenAI) or not client.max_retries:
        return model
    is_patched = any("create" in vars(api) for api in (client.responses, client.chat.completions))
    if is_patched or isinstance(model, agents.OpenAIResponsesWSModel):
        return model
    model = copy.copy(model)
    model._client = client.with_options(max_retries=0)
    return model


def can_stream(model: Any) -> bool:
    """A stream would bypass a subclass that overrides only `get_response`, perhaps to redact."""
    owners = map(vars, (model, *type(model).__mro__))
    nearest = next(own for own in owners if "get_response" in own or "stream_response" in own)
    return "stream_response" in nearest


async def read(model: Any, request: dict[str, Any], show: Show, patience: float) -> Any:
    """Stream a reply. `patience` is the most seconds between two events."""
    if hasattr(model, "_fetch_response") and not isinstance(model, agents.OpenAIResponsesModel):
        model = _noticing_cuts(model)
    if (settings := request["model_settings"]).include_usage is None:
        counted = {**request, "model_settings": dataclasses.replace(settings, include_usage=True)}
        try:
            return await _Reader(show).within(model.stream_response(**counted), patience)
        except (openai.BadRequestError, openai.UnprocessableEntityError) as error:
            if "stream_options" not in str(error):  # which some servers don't know
                raise
    return await _Reader(show).within(model.stream_response(**request), patience)


class _Reader:
    def __init__(self, show: Show) -> None:
        self._show, self._heard = show, time.monotonic()

    async def within(self, events: AsyncIterator[Any], patience: float) -> Any:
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

    async def _read(self, events: AsyncIterator[Any]) -> Any:
        response = error = None
        async for event in events:
            if event.type == "response.output_text.delta":
                await self._show(event.delta)
            elif event.type in ("response.completed", "response.incomplete", "response.failed"):
                response, error = event.response, event.response.error
            elif event.type == "error":
                error = event
            self._heard = time.monotonic()
        if error:
            raise failures.of_event(error)
        if response is None:
            raise ConnectionError(_CUT)
        usage = {**(response.usage.to_dict() if response.usage else {}), "requests": 1}
        id = None if response.id == "__fake_id__" else response.id  # of Chat Completions
        return agents.ModelResponse(response.output, deserialize_usage(usage), id)


def _noticing_cuts(original: Any) -> Any:
    """The framework reports a stream of Chat Completions as completed wherever it ends."""

    async def fetch(*args: Any, **kwargs: Any) -> Any:
        fetched = await original._fetch_response(*args, **kwargs)
        if isinstance(fetched, tuple) and isinstance(fetched[1], openai.AsyncStream):
            return fetched[0], _whole(fetched[1])
        return fetched

    model = copy.copy(original)
    model._fetch_response = fetch
    return model


async def _whole(stream: Any) -> AsyncIterator[Any]:
    """Some servers give no finish reason, and others no [DONE], which the client hides."""
    body, tail, has_reason = stream.response.aiter_bytes, b"", False

    async def watched() -> AsyncIterator[bytes]:
        nonlocal tail
        async for data in body():
            tail = (tail + data)[-32:]
            yield data

    stream.response.aiter_bytes = watched
    async with stream:
        async for chunk in stream:
            has_reason |= any(choice.finish_reason for choice in chunk.choices or ())
            yield chunk
    if not has_reason and not tail.rstrip().endswith(b"[DONE]"):
        raise ConnectionError(_CUT)
