"""Makes the durable copies of tools. Each call has one outcome, whatever a deploy changes."""

import copy
import dataclasses
from collections.abc import Awaitable
from functools import partial
from typing import Any

import agents
import pydantic
from agents.agent_tool_state import consume_agent_tool_run_result, get_agent_tool_state_scope
from agents.tool import invoke_function_tool

from .. import _unfit
from .._errors import Fail
from .._steps.children import Child, ChildFailed, ChildOptions
from .._text import quote
from . import refusals
from .approvals import Approvals
from .guardrails import by_key
from .outcomes import Outcomes, savable
from .turns import Call, Turns

_REFUSED = "Tool execution was not approved."


@dataclasses.dataclass
class ChildTool:
    """The `on_invoke_tool` of a `child_tool`."""

    function: str
    arguments: Any  # a TypeAdapter
    options: ChildOptions

    async def __call__(self, context: object, arguments: str) -> str:
        raise TypeError(f"the tool {quote(self.function)} is a child: use run_agent")

    def payload(self, arguments: str) -> Any:
        value = self.arguments.validate_json(arguments or "{}")
        return self.arguments.dump_json(value, by_alias=True)


def removed(name: str) -> Any:
    """Return what stands for a tool that only a saved reply still knows."""

    async def invoke(context: object, arguments: str) -> str:
        return "The tool is no longer available."

    return agents.FunctionTool(name, "", {}, invoke)


class Tools:
    def __init__(self, turns: Turns, outcomes: Outcomes, approvals: Approvals, config: Any) -> None:
        self._turns, self._outcomes, self._approvals = turns, outcomes, approvals
        self._saved, self._config = turns.saved, config

    def durable(self, tool: Any) -> Any:
        refusals.check_tool(tool)
        durable = copy.copy(tool)
        if isinstance(tool, agents.FunctionTool):
            durable.on_invoke_tool = partial(self._invoke, tool)
            durable.timeout_seconds = None  # it applies within the step
            if tool.needs_approval:
                durable.needs_approval = partial(self._needs_approval, tool)
            durable.tool_input_guardrails = self._guardrails("input", tool.tool_input_guardrails)
            durable.tool_output_guardrails = self._guardrails("output", tool.tool_output_guardrails)
        elif isinstance(tool, agents.HostedMCPTool) and tool.on_approval_request:
            durable.on_approval_request = partial(self._decide_hosted, tool)
        return durable

    async def _needs_approval(self, tool: Any, context: object, arguments: object, id: str) -> bool:
        call = self._turns.call_with(tool.name, id, arguments)
        return await self._approvals.is_needed(call, tool.needs_approval, context)

    async def _decide_hosted(self, tool: Any, request: Any) -> Any:
        name = self._turns.call_of(request.data).name
        return await self._outcomes.step(name, lambda: tool.on_approval_request(request))

    def _guardrails(self, side: str, originals: list[Any] | None) -> list[Any]:
        return [
            dataclasses.replace(
                each, guardrail_function=partial(self._guard, side, key, each), name=each.get_name()
            )
            for key, each in by_key(originals).items()
        ]

    async def _guard(self, side: str, key: str, guardrail: Any, data: Any) -> Any:
        async def check() -> list[Any]:
            verdict = await guardrail.run(data)
            return [key, savable(verdict.output_info), verdict.behavior]

        call = self._turns.call_of(data.context.tool_call)
        verdicts = self._verdicts(call, side)
        name = verdicts.get(key) or call.part(f"{side}-guardrail/{len(verdicts)}")
        if side == "input" and self._saved.has(call.name) and not self._saved.has(name):
            return agents.ToolGuardrailFunctionOutput.allow()  # the call is older
        _, info, behavior = await self._outcomes.step(name, check)
        return agents.ToolGuardrailFunctionOutput(info, behavior)

    def _verdicts(self, call: Call, side: str) -> dict[str, str]:
        """Return the names of the saved steps, by the key of their guardrail."""
        steps: dict[str, str] = {}
        while verdict := self._saved.peek(name := call.part(f"{side}-guardrail/{len(steps)}")):
            steps[verdict[0]] = name
        return steps

    async def _old_refusal(self, call: Call, side: str, guardrails: list[Any] | None) -> Any:
        """Return the message, if a guardrail that the tool no longer has had refused the call."""
        present = by_key(guardrails)
        for key, name in self._verdicts(call, side).items():
            if key not in present:
                *_, behavior = await self._outcomes.step(name, lambda: None)
                if behavior["type"] != "allow":
                    return behavior.get("message") or _REFUSED
        return None

    async def _invoke(self, tool: Any, context: Any, arguments: str) -> Any:
        call = self._turns.call_of(context.tool_call)
        if not await self._approvals.allow(call, tool.needs_approval, context):
            return call.with_reason(_REFUSED)
        if refusal := await self._old_refusal(call, "input", tool.tool_input_guardrails):
            return refusal
        output = await self._outcome(call, tool, context, arguments)
        return await self._old_refusal(call, "output", tool.tool_output_guardrails) or output

    async def _outcome(self, call: Call, tool: Any, context: Any, arguments: str) -> Any:
        name, child, invalid = call.name, tool.on_invoke_tool, ""
        is_new = not self._saved.has(name)
        if isinstance(child, ChildTool):
            try:
                payload = child.payload(arguments)
            except pydantic.ValidationError as error:
                invalid = f"The arguments are invalid: {error}"
            if not invalid and (name in self._saved.ids or is_new and not call.is_past):
                ctx = self._turns.ctx
                return await _text(ctx.call(name, child.function, payload, **child.options))
        if name in self._saved.ids:
            return await _text(Child(self._saved, name, bytes).result())
        if is_new and call.is_past:
            return invalid or _REFUSED
        run = partial(self._run, tool, context, arguments)
        return await self._outcomes.step(name, lambda: invalid or run(), context)

    async def _run(self, tool: Any, context: Any, arguments: str) -> object:
        context.run_config = self._config  # an agent that is a tool inherits it
        value = await invoke_function_tool(function_tool=tool, context=context, arguments=arguments)
        scope = get_agent_tool_state_scope(context)
        inner = consume_agent_tool_run_result(context.tool_call, scope_id=scope)
        if inner and inner.interruptions:
            problem = (
                f"the agent in the tool {quote(tool.name)} needs an approval, which its one "
                "step can't wait for: use a handoff, or a child that calls run_agent"
            )
            raise _unfit.logged(Fail(problem), problem)
        return savable(value)


async def _text(result: Awaitable[bytes | None]) -> str:
    try:
        return (await result or b"").decode(errors="replace")
    except ChildFailed as error:
        return f"The tool has failed: {error.reason}: {error.message}"
