"""Runs the framework's loop on durable copies of the agents."""

import copy
import dataclasses
import itertools
from typing import Any

import agents

from .._time import Duration
from . import refusals
from .approvals import Approvals
from .outcomes import Outcomes, awaited, savable
from .requests import DurableModel, Settings
from .text import Text
from .tools import Tools, removed
from .turns import Turns

# The state of an interrupted run has these.
_FIRST_OPTIONS = "context", "conversation_id", "previous_response_id"


class AgentRun:
    """One pass through one `run_agent`."""

    def __init__(
        self, turns: Turns, settings: Settings, context: Any, approval_timeout: Duration | None
    ) -> None:
        if isinstance(context, agents.RunContextWrapper):
            context = context.context
        self._turns, self._settings, self._text = turns, settings, Text(turns.ctx)
        self._outcomes = Outcomes(turns, context)
        self._approvals = Approvals(turns, self._outcomes, approval_timeout)
        self._tools = Tools(turns, self._outcomes, self._approvals, settings.config)
        self._copies: dict[int, Any] = {}  # by the id of the original
        self._checked: dict[int, object] = {}
        self._guardrails = itertools.count()

    async def run(self, agent: Any, input: object, options: dict[str, Any]) -> Any:
        config = self._guarded(dataclasses.replace(self._settings.config, model=None))
        agent, options = self._durable(agent), {**options, "run_config": config}
        self._text.open_checks = len(agent.input_guardrails) + len(config.input_guardrails)
        result = await agents.Runner.run(agent, input, **options)
        options = {key: value for key, value in options.items() if key not in _FIRST_OPTIONS}
        while result.interruptions:
            await self._text.release()
            state = await self._approvals.resolve(result)
            result = await agents.Runner.run(agent, state, **options)
        await self._text.release(has_ended=True)
        return result

    def _durable(self, agent: Any) -> Any:
        agent = getattr(agent, "_reparto_original", agent)  # it may be a result's last_agent
        if id(agent) in self._copies:
            return self._copies[id(agent)]
        refusals.check_agent(agent, self._checked)

        async def get_all_tools(context: object) -> list[Any]:  # also those of MCP servers
            tools = await agent.get_all_tools(context)
            gone = self._turns.called_next() - {tool.name for tool in tools}
            gone -= {"json_tool_call", *(each.tool_name for each in durable.handoffs)}
            return [self._tools.durable(tool) for tool in (*tools, *map(removed, gone))]

        durable: Any = self._guarded(copy.copy(agent))
        durable._reparto_original, durable.get_all_tools = agent, get_all_tools
        durable.model = DurableModel(agent, self._turns, self._text, self._settings)
        durable.handoffs = [self._handoff(each) for each in agent.handoffs]
        self._copies[id(agent)] = durable
        return durable

    def _handoff(self, target: Any) -> Any:
        original = agents.handoff(target) if isinstance(target, agents.Agent) else target

        async def invoke(context: object, arguments: str) -> Any:
            return self._durable(await original.on_invoke_handoff(context, arguments))

        async def is_enabled(*args: Any) -> bool:
            rule = original.is_enabled
            enabled = await awaited(rule(*args)) if callable(rule) else rule
            return bool(enabled) or original.tool_name in self._turns.called_next()

        return dataclasses.replace(original, on_invoke_handoff=invoke, is_enabled=is_enabled)

    def _guarded(self, holder: Any) -> Any:
        """Make steps of the guardrails of an agent or a RunConfig, and return it."""
        holder.input_guardrails = [self._guardrail(g) for g in holder.input_guardrails or ()]
        holder.output_guardrails = [self._guardrail(g) for g in holder.output_guardrails or ()]
        return holder

    def _guardrail(self, original: Any) -> Any:
        name = f"{self._turns.name}/guardrail/{next(self._guardrails)}"

        async def check(*args: Any) -> list[Any]:
            verdict = await awaited(original.guardrail_function(*args))
            return [savable(verdict.output_info), bool(verdict.tripwire_triggered)]

        async def step(*args: Any) -> Any:
            info, has_tripped = await self._outcomes.step(name, lambda: check(*args))
            if isinstance(original, agents.InputGuardrail) and not has_tripped:
                self._text.open_checks -= 1
            return agents.GuardrailFunctionOutput(info, has_tripped)

        return dataclasses.replace(original, guardrail_function=step, name=original.get_name())
