"""Judges the errors and replies of providers."""

import asyncio
import contextlib
import email.utils
import json
import time
from typing import Any

import agents
import openai

_LASTING = "context_length_exceeded", "insufficient_quota"
_LONGEST_PAUSE = 3600.0  # seconds


def is_temporary(error: Exception) -> bool:
    if isinstance(error, openai.APIError):
        if error.code in _LASTING:
            return False
        if isinstance(error, openai.APIStatusError):
            return bool(error.status_code in (408, 409, 429) or error.status_code >= 500)
        return bool(error.type != "invalid_request_error")  # within a stream, it has no status
    # By name, since the client has either httpx or httpx2.
    is_broken = any(kind.__name__ == "TransportError" for kind in type(error).__mro__)
    return is_broken or isinstance(error, (ConnectionError, TimeoutError, asyncio.TimeoutError))


def retry_after(headers: Any) -> float:
    """Return the seconds for which the provider asks to wait, or 0."""
    text, pause = headers.get("retry-after", ""), 0.0
    with contextlib.suppress(ValueError, OverflowError):
        pause = email.utils.parsedate_to_datetime(text).timestamp() - time.time()
    with contextlib.suppress(ValueError):
        pause = float(text)
    with contextlib.suppress(ValueError):
        pause = float(headers.get("retry-after-ms", "")) / 1000
    return min(pause, _LONGEST_PAUSE) if pause > 0 else 0


def of_event(error: Any) -> Any:
    """Return the exception for an error that a stream of the Responses API reports."""
    temporary = error.code in (None, "server_error", "rate_limit_exceeded")
    kind = ConnectionError if temporary else agents.ModelBehaviorError
    return kind(f"the model has failed: {error.code}: {error.message}")


def check_calls(output: list[Any], request: dict[str, Any], agent: str) -> None:
    """Raise what the framework would raise once the reply is saved, and then in every retry."""
    handoffs = {each.tool_name: each.input_json_schema for each in request["handoffs"]}
    known = {*handoffs, *(tool.name for tool in request["tools"])}
    if request["output_schema"]:
        known.add("json_tool_call")  # LiteLLM's form of a structured output
    for call in (item for item in output if item.type == "function_call"):
        if call.name not in known:
            raise agents.ModelBehaviorError(f"Tool {call.name} not found in agent {agent}")
        if handoffs.get(call.name, {}).get("properties"):
            try:
                json.loads(call.arguments)
            except ValueError as error:
                raise agents.ModelBehaviorError(f"Invalid JSON for {call.name}") from error


def check_output(output: list[Any], schema: Any) -> None:
    """Like `check_calls`, for a structured output."""
    goes_on = any(item.type in ("function_call", "mcp_approval_request") for item in output)
    messages = [item for item in output if item.type == "message"]
    if schema and not schema.is_plain_text() and messages and not goes_on:
        if text := agents.ItemHelpers.extract_last_text(messages[-1]):
            schema.validate_json(text)
