"""Makes a step of each request to a model."""

import dataclasses
from collections.abc import AsyncIterator
from typing import Any

import agents
import openai
from agents.usage import deserialize_usage, serialize_usage
from openai.types.responses import Response

from .._errors import Retry
from .._steps.retries import StepOptions
from . import clients, failures, streams
from .text import Text, text_of
from .turns import Turns


@dataclasses.dataclass
class Settings:
    config: Any  # the caller's RunConfig
    step: StepOptions
    stream: bool
    stall_seconds: float
    error_handlers: dict[str, Any]


class DurableModel(agents.Model):
    """Takes the place of one agent's model."""

    def __init__(self, agent: Any, turns: Turns, text: Text, settings: Settings) -> None:
        self._agent, self._turns, self._text, self._settings = agent, turns, text, settings
        self._attempts = settings.step.get("attempts") or 1

    async def get_response(self, **request: Any) -> Any:
        turns, settings = self._turns, self._settings
        await self._text.release()
        if self._agent.output_guardrails or settings.config.output_guardrails:
            self._text.awaits_end = True
        saved = await turns.ctx.step(turns.begin(), lambda: self._try(request), **settings.step)
        # As lenient as the client, since providers leave out fields and add their own.
        output = Response.model_construct(output=saved["output"]).output
        turns.note_reply(output)
        if saved.get("held"):
            self._text.hold(f"{turns.name}/{turns.number}/text", text_of(output))
        return agents.ModelResponse(output, deserialize_usage(saved["usage"]), saved["id"])

    def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        raise TypeError("this agent is a copy that belongs to run_agent: run the original")

    async def _try(self, request: dict[str, Any]) -> dict[str, Any]:
        try:
            return await self._send(request)
        except openai.APIStatusError as error:
            headers = getattr(error, "litellm_response_headers", None) or error.response.headers
            pause = failures.retry_after(headers)
            if pause and self._is_tried_again(error):
                raise Retry(str(error), after=pause) from error
            raise

    def _is_tried_again(self, error: Exception) -> bool:
        this = self._turns.saved.course.enclosing()[-1].attempt
        assert this
        return bool(this.number < self._attempts and this.policy and this.policy.matches(error))

    async def _send(self, request: dict[str, Any]) -> dict[str, Any]:
        held: list[str] = []

        async def show(delta: str) -> None:
            held.append(delta)
            if self._text.is_free():
                await self._text.emit("".join(held))
                held.clear()

        model, exchange = self._model(), clients.Exchange(is_retried=self._attempts > 1)
        if exchange.is_retried:
            request = clients.without_litellm_retries(model, request)
        with clients.watching(model, exchange):
            if (reply := await self._stream(model, request, exchange, show)) is None:
                reply = await model.get_response(**request)
                if self._settings.stream:
                    await show(text_of(reply.output))
        self._check(reply.output, request)
        return {
            "output": [item.to_dict(mode="json", warnings=False) for item in reply.output],
            "usage": serialize_usage(reply.usage),
            "id": reply.response_id,
            "usable": True,
            "held": any(held),
        }

    async def _stream(
        self, model: Any, request: dict[str, Any], exchange: clients.Exchange, show: streams.Show
    ) -> Any:
        """Return None if the model must be asked without streaming."""
        turns, settings = self._turns, self._settings
        unconfirmed = f"{turns.name}/{turns.number}/cut"
        if not (settings.stream and streams.can_stream(model)) or turns.saved.has(unconfirmed):
            return None
        try:
            return await streams.Reader(exchange, show, settings.stall_seconds).read(model, request)
        except ConnectionError:
            if exchange.is_whole is False:  # or its server marks no end, in the next try neither
                await turns.ctx.checkpoint(unconfirmed, True)
            raise

    def _check(self, output: list[Any], request: dict[str, Any]) -> None:
        """Later versions of the framework can be told to handle an unusable reply."""
        settings = self._settings
        if getattr(settings.config, "tool_not_found_behavior", "raise_error") == "raise_error":
            failures.check_calls(output, request, self._agent.name)
        if "invalid_final_output" not in settings.error_handlers:
            failures.check_output(output, request["output_schema"])

    def _model(self) -> Any:
        config = self._settings.config
        if not isinstance(model := config.model or self._agent.model, agents.Model):
            model = config.model_provider.get_model(model)
        return model
