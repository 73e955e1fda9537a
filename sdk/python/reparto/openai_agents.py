"""Makes an agent of the OpenAI Agents SDK durable::

    @worker.task("support")
    async def support(ctx: Context, question: str) -> str:
        return (await run_agent(ctx, "agent", agent, question)).final_output
"""

from __future__ import annotations

import asyncio
import copy
import dataclasses
import functools
import inspect
import itertools
import re
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING, Any

import agents
import httpx
import openai
import pydantic
from agents.agent_tool_state import consume_agent_tool_run_result, get_agent_tool_state_scope
from agents.tool import invoke_function_tool
from agents.usage import deserialize_usage, serialize_usage
from openai.types.responses import Response

from ._context import Context
from ._errors import Fail, Retry, Snooze
from ._steps import values
from ._steps.children import ChildFailed, ChildOptions
from ._steps.retries import StepOptions
from ._text import quote
from ._time import Duration

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["child_tool", "run_agent"]

_APPROVING = b"yes", b'"yes"', b"true"
_ITEM_CHARACTERS = 4096  # they fit into an item of output
_TOOL_NAME_CHARACTERS = 64
# The state of an interrupted run has these.
_FIRST_OPTIONS = "context", "conversation_id", "previous_response_id"
_LOCAL_TOOLS = agents.ApplyPatchTool, agents.ComputerTool, agents.LocalShellTool


async def run_agent(
    ctx: Context,
    name: str,
    agent: agents.Agent[Any],
    input: str | list[Any],
    *,
    stream: bool = True,
    model_step: StepOptions | None = None,
    approvals: str = "approve",
    approval_timeout: Duration | None = None,
    **options: Any,
) -> agents.RunResult:
    """Do what `Runner.run` does, with a step for each request to a model and each call of a tool.

    Args:
        name: The names of the steps begin with it. It must be new in the task, and short.
        stream: Emit the model's text as the task's output.
        model_step: Changes the options of each request. By default it has 6 attempts, for the
            errors of a connection and the statuses 408, 409, 429 and 5xx.
        approvals: The function of the manual tasks for tools that need approval. The answer
            "yes" or true approves, and any other outcome rejects.
        approval_timeout: Their time to live.
        **options: Those of `Runner.run`, except `session`.
    """
    if options.get("session") is not None:
        raise TypeError(
            "a session would get its items again in each pass of the handler: "
            "pass the last result's to_input_list() as the input"
        )
    step: StepOptions = {"attempts": 6, "retry_on": _is_temporary}
    step.update(model_step or {})
    run = _Run(ctx, name, options.get("run_config") or agents.RunConfig(), stream, step)
    options["run_config"] = run.guarded(dataclasses.replace(run.config, model=None))
    agent = run.durable(agent)
    try:
        result = await agents.Runner.run(agent, input, **options)
        options = {key: value for key, value in options.items() if key not in _FIRST_OPTIONS}
        while result.interruptions:
            state = await run.ask(result, approvals, approval_timeout)
            result = await agents.Runner.run(agent, state, **options)
    except agents.UserError as error:  # the framework wraps what a tool raises
        if not isinstance(verdict := error.__cause__, (Fail, Retry, Snooze, ChildFailed)):
            raise
    else:
        return result
    raise verdict


def child_tool(
    function: str,
    arguments: type,
    description: str,
    *,
    needs_approval: Any = False,
    **options: Unpack[ChildOptions],
) -> agents.FunctionTool:
    """Return a tool for `run_agent` whose calls are children. The model gets a result as text.

    Args:
        function: The function of the children, after which the tool is named.
        arguments: A dataclass or a model of Pydantic. The payload is its JSON.
        needs_approval: As in `function_tool`.
        **options: As in `Context.start`.
    """
    adapter = pydantic.TypeAdapter(arguments)  # type: ignore[attr-defined]  # Debian has Pydantic 1
    child = _Child(function, adapter, options)
    name, schema = re.sub(r"[^\w-]", "_", function, flags=re.ASCII), child.arguments.json_schema()
    return agents.FunctionTool(name, description, schema, child, needs_approval=needs_approval)


@dataclasses.dataclass
class _Child:
    function: str
    arguments: Any  # a TypeAdapter
    options: ChildOptions

    async def __call__(self, context: object, arguments: str) -> str:
        raise TypeError(f"the tool {quote(self.function)} is a child: use run_agent")

    async def call(self, ctx: Context, name: str, arguments: str) -> str:
        try:
            payload = self.arguments.dump_json(
                self.arguments.validate_json(arguments or "{}"), by_alias=True
            )
        except pydantic.ValidationError as error:
            return f"The arguments are invalid: {error}"
        try:
            result: bytes | None = await ctx.call(name, self.function, payload, **self.options)
        except ChildFailed as error:
            return f"The tool has failed: {error.reason}: {error.message}"
        return (result or b"").decode(errors="replace")


class _Run:
    """Makes the durable copies of the agents of one `run_agent`, and names their calls."""

    def __init__(
        self, ctx: Context, name: str, config: agents.RunConfig, stream: bool, step: StepOptions
    ) -> None:
        self.ctx, self.config, self.stream = ctx, config, stream
        self._name, self._model_step = name, step
        self._turn = -1  # of the latest request
        self._calls: dict[int, Any] = {}  # the unclaimed items of its reply, by their positions
        self._copies: dict[int, agents.Agent[Any]] = {}  # by the id of the original
        self._decisions: dict[tuple[int, str], bool] = {}  # of needs_approval, by turn and call
        self._guardrails, self._questions = itertools.count(), itertools.count()

    def durable(self, agent: agents.Agent[Any]) -> agents.Agent[Any]:
        agent = getattr(agent, "_reparto_original", agent)  # it may be a result's last_agent
        if id(agent) in self._copies:
            return self._copies[id(agent)]

        async def get_all_tools(context: object) -> list[Any]:  # also those of MCP servers
            return [self._tool(tool) for tool in await agent.get_all_tools(context)]

        durable = self._copies[id(agent)] = self.guarded(copy.copy(agent))
        durable._reparto_original, durable.get_all_tools = agent, get_all_tools
        durable.model = _Model(self, self.config.model or agent.model)
        durable.handoffs = [self._handoff(each) for each in agent.handoffs]
        return durable

    def guarded(self, holder: Any) -> Any:
        """Make steps of the guardrails of an agent or a RunConfig, and return it."""
        holder.input_guardrails = [self._guardrail(g) for g in holder.input_guardrails or ()]
        holder.output_guardrails = [self._guardrail(g) for g in holder.output_guardrails or ()]
        return holder

    async def request(self, send: Callable[[], Any]) -> agents.ModelResponse:
        self._turn += 1
        name = f"{self._name}/{self._turn}/model"
        saved = await self.ctx.step(name, send, **self._model_step)
        # As lenient as the client, since providers leave out fields and add their own.
        output = Response.model_construct(output=saved["output"]).output
        self._calls = dict(enumerate(output))
        return agents.ModelResponse(output, deserialize_usage(saved["usage"]), saved["id"])

    async def ask(self, result: agents.RunResult, function: str, timeout: Duration | None) -> Any:
        """Return the state of an interrupted run, once all its questions have their outcomes."""
        state, asked = result.to_state(), []
        for item in result.interruptions:
            name = f"{self._name}/approval/{next(self._questions)}"
            question = {"tool": item.name, "arguments": item.arguments}
            start = self.ctx.start(name, function, question, manual=True, time_to_live=timeout)
            asked.append((item, await start))
        for item, child in asked:
            try:
                approved = (await child.result()).strip().lower() in _APPROVING
            except ChildFailed:
                approved = False
            (state.approve if approved else state.reject)(item)
        return state

    def _handoff(self, target: Any) -> Any:
        original = agents.handoff(target) if isinstance(target, agents.Agent) else target

        async def invoke(context: object, arguments: str) -> Any:
            return self.durable(await original.on_invoke_handoff(context, arguments))

        return dataclasses.replace(original, on_invoke_handoff=invoke)

    def _guardrail(self, original: Any) -> Any:
        name = f"{self._name}/guardrail/{next(self._guardrails)}"

        async def check(*args: Any) -> list[Any]:
            verdict = await _awaited(original.guardrail_function(*args))
            return [_savable(verdict.output_info), bool(verdict.tripwire_triggered)]

        async def step(*args: Any) -> Any:
            saved = await self.ctx.step(name, lambda: check(*args))
            return agents.GuardrailFunctionOutput(*saved)

        return dataclasses.replace(original, guardrail_function=step, name=original.get_name())

    def _tool(self, tool: Any) -> Any:
        if isinstance(tool, _LOCAL_TOOLS) or isinstance(tool, agents.ShellTool) and tool.executor:
            raise TypeError(
                f"a {type(tool).__name__} would act again in each pass of the handler: "
                "use a function tool"
            )
        if not isinstance(tool, agents.FunctionTool):
            return tool  # it runs at the provider, within the request
        durable = copy.copy(tool)
        durable.on_invoke_tool = functools.partial(self._invoke, tool)
        durable.timeout_seconds = None  # it applies within the step
        if callable(tool.needs_approval):
            durable.needs_approval = functools.partial(self._needs_approval, tool)
        return durable

    async def _needs_approval(self, tool: Any, context: object, arguments: object, id: str) -> bool:
        """A replay that decided otherwise would run a tool that was rejected."""

        async def decide() -> bool:
            return bool(await _awaited(tool.needs_approval(context, arguments, id)))

        if (key := (self._turn, id)) not in self._decisions:
            name = self._name_of(tool, self._position(id))
            self._decisions[key] = await self.ctx.step(f"{name}/needs-approval", decide)
        return self._decisions[key]

    async def _invoke(self, tool: Any, context: Any, arguments: str) -> Any:
        position = self._position(context.tool_call_id)
        del self._calls[position]  # some providers give all calls one ID
        name = self._name_of(tool, position)
        if isinstance(tool.on_invoke_tool, _Child):
            return await tool.on_invoke_tool.call(self.ctx, name, arguments)
        context.run_config = self.config  # an agent that is a tool inherits it

        async def call() -> Any:
            output = await invoke_function_tool(
                function_tool=tool, context=context, arguments=arguments
            )
            scope = get_agent_tool_state_scope(context)
            if consume_agent_tool_run_result(context.tool_call, scope_id=scope):
                raise Fail(
                    f"the agent in the tool {quote(tool.name)} needs an approval, which its one "
                    "step can't wait for: use a handoff, or a child that calls run_agent"
                )
            return _savable(output)

        return await self.ctx.step(name, call)

    def _position(self, call_id: str) -> int:
        return next(i for i, item in self._calls.items() if getattr(item, "call_id", 0) == call_id)

    def _name_of(self, tool: Any, position: int) -> str:
        return f"{self._name}/{self._turn}/{tool.name[:_TOOL_NAME_CHARACTERS]}/{position}"


class _Model(agents.Model):
    def __init__(self, run: _Run, model: agents.Model | str | None) -> None:
        self._run, self._model = run, model

    async def get_response(self, *args: Any, **kwargs: Any) -> agents.ModelResponse:
        return await self._run.request(lambda: self._send(*args, **kwargs))

    def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        raise TypeError("this agent is a copy that belongs to run_agent: run the original")

    async def _send(self, *args: Any, **kwargs: Any) -> dict[str, Any]:
        model = self._model
        if not isinstance(model, agents.Model):
            model = self._run.config.model_provider.get_model(model)
        if self._run.stream:
            reply = await self._emit(model.stream_response(*args, **kwargs))
        else:
            reply = await model.get_response(*args, **kwargs)
        output = [item.to_dict(mode="json", warnings=False) for item in reply.output]
        return {"output": output, "usage": serialize_usage(reply.usage), "id": reply.response_id}

    async def _emit(self, events: AsyncIterator[Any]) -> agents.ModelResponse:
        response = None
        async for event in events:
            if event.type == "response.output_text.delta":
                for start in range(0, len(event.delta), _ITEM_CHARACTERS):
                    await self._run.ctx.emit(event.delta[start : start + _ITEM_CHARACTERS])
            elif event.type in ("response.completed", "response.incomplete", "response.failed"):
                response = event.response
        if response is None:
            raise ConnectionError("the model's stream has ended before its reply")
        if error := response.error:
            temporary = error.code in ("server_error", "rate_limit_exceeded")
            kind = ConnectionError if temporary else agents.ModelBehaviorError
            raise kind(f"the model has failed: {error.code}: {error.message}")
        usage = {**(response.usage.to_dict() if response.usage else {}), "requests": 1}
        return agents.ModelResponse(response.output, deserialize_usage(usage), response.id)


def _is_temporary(error: Exception) -> bool:
    if isinstance(error, openai.APIStatusError):
        temporary = error.status_code in (408, 409, 429) or error.status_code >= 500
        return bool(temporary and error.code != "insufficient_quota")
    # An error within a stream has no status.
    broken = openai.APIError, httpx.TransportError, ConnectionError
    return isinstance(error, (*broken, TimeoutError, asyncio.TimeoutError))


def _savable(value: object) -> object:
    """Return the value if a step keeps it, and otherwise its text, which is what a model gets."""
    try:
        kept = values.decode("", values.encode("", value, Any), Any)
    except Fail:
        return str(value)
    return value if str(kept) == str(value) else str(value)


async def _awaited(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value
