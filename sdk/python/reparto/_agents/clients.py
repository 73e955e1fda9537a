"""Turns off the retries of a model's clients, and watches how their streams end.

The framework offers neither: it reports a stream of Chat Completions as completed wherever it ends.
"""

import contextlib
import contextvars
import copy
import dataclasses
import json
import re
from collections.abc import AsyncIterator, Iterator
from typing import Any

import agents
import openai


@dataclasses.dataclass
class Exchange:
    """One try of a request."""

    #: The step tries again, so the client must not.
    is_retried: bool
    #: Whether the stream has had its end. None if no stream is watched.
    is_whole: bool | None = None


_current: contextvars.ContextVar[Exchange] = contextvars.ContextVar("exchange")


@contextlib.contextmanager
def watching(model: Any, exchange: Exchange) -> Iterator[None]:
    for client in held_by(model, openai.AsyncOpenAI):
        if hasattr(client, "request") and "request" not in vars(client):
            client.request = _Request(client)
    token = _current.set(exchange)
    try:
        yield
    finally:
        _current.reset(token)


def held_by(model: Any, kind: type) -> list[Any]:
    """Search the fields of a model and of the models in them, by type and not by private names."""
    found, models = {}, [model]
    for owner in models:
        for field in vars(owner).values():
            members = list(field.values()) if isinstance(field, dict) else field
            for each in members if isinstance(members, (list, tuple)) else [field]:
                if isinstance(each, kind):
                    found[id(each)] = each
                if isinstance(each, agents.Model) and all(each is not known for known in models):
                    models.append(each)
    return list(found.values())


@dataclasses.dataclass
class _Request:
    """Replaces the `request` of one client, and changes nothing outside of `watching`.

    A copy of the client would need a copy of the model, which would lose what the model counts.
    """

    client: Any

    async def __call__(self, cast_to: Any, options: Any, **more: Any) -> Any:
        exchange = _current.get(None)
        if exchange and exchange.is_retried:
            options.max_retries = 0
        result = await self.client.__class__.request(self.client, cast_to, options, **more)
        if exchange and isinstance(result, openai.AsyncStream) and "completions" in options.url:
            body = result.response.aiter_bytes
            result.response.aiter_bytes = lambda: _watched(body(), exchange)
        return result


async def _watched(body: AsyncIterator[bytes], exchange: Exchange) -> AsyncIterator[bytes]:
    exchange.is_whole, rest = False, b""
    async for data in body:
        *events, rest = re.split(rb"\r?\n\r?\n", rest + data)
        if any(map(_is_end, events)) or rest.strip() == b"data: [DONE]":
            exchange.is_whole = True
        yield data


def _is_end(event: bytes) -> bool:
    """Servers differ in what they send: a finish reason, a chunk with only the usage, or [DONE]."""
    data = event.partition(b"data:")[2].strip()
    try:
        chunk = json.loads(data)
        if choices := chunk.get("choices"):
            return any(choice.get("finish_reason") for choice in choices)
        return bool(chunk["usage"]["completion_tokens"])
    except (AttributeError, KeyError, TypeError, ValueError):
        return data == b"[DONE]"


def is_litellm(model: Any) -> bool:
    """By name, since the import of that class needs LiteLLM."""
    return any(kind.__name__ == "LitellmModel" for kind in type(model).__mro__)


def without_litellm_retries(model: Any, request: dict[str, Any]) -> dict[str, Any]:
    """LiteLLM makes its own clients. Any other model would refuse this argument."""
    models = model, *held_by(model, agents.Model)
    if not all(map(is_litellm, models)):
        return request
    settings = request["model_settings"]
    arguments = {"max_retries": 0, **(settings.extra_args or {})}
    return {**request, "model_settings": dataclasses.replace(settings, extra_args=arguments)}


def watched_litellm(original: Any, exchange: Exchange) -> Any:
    """LiteLLM invents a missing finish reason. Without these internals, the stream is unwatched."""

    async def chunks(stream: Any) -> AsyncIterator[Any]:
        exchange.is_whole = False
        async for chunk in stream:
            yield chunk
        earlier = getattr(stream, "intermittent_finish_reason", None)
        exchange.is_whole = bool(stream.received_finish_reason or earlier)

    async def fetch(*args: Any, **kwargs: Any) -> Any:
        fetched = await original._fetch_response(*args, **kwargs)
        if isinstance(fetched, tuple) and hasattr(fetched[-1], "received_finish_reason"):
            return *fetched[:-1], chunks(fetched[-1])
        return fetched

    model = copy.copy(original)
    model._fetch_response = fetch
    return model
