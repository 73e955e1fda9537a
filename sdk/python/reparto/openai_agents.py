"""Makes an agent of the OpenAI Agents SDK durable.

For example::

    @worker.task("support")
    async def support(ctx: Context, question: str) -> str:
        return (await run_agent(ctx, "agent", agent, question)).final_output
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import agents
import pydantic

from ._agents import failures, refusals
from ._agents.requests import Settings
from ._agents.run import AgentRun
from ._agents.tools import ChildTool
from ._agents.turns import Turns
from ._errors import Fail, Retry, Snooze
from ._steps.children import ChildFailed, ChildOptions
from ._steps.retries import StepOptions
from ._time import Duration, seconds
from ._worker.context import Context

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["child_tool", "run_agent"]


async def run_agent(
    ctx: Context,
    name: str,
    agent: agents.Agent[Any],
    input: str | list[Any],
    *,
    stream: bool = True,
    stall_timeout: Duration = "10m",
    model_step: StepOptions | None = None,
    approvals: str = "approve",
    approval_timeout: Duration | None = None,
    **options: Any,
) -> agents.RunResult:
    """Do what `Runner.run` does, with a step for each request to a model and each call of a tool.

    Args:
        name: The names of the steps begin with it. It must be new in the task, and short.
        stream: Emit the model's text, but not its reasoning, as the task's output, once no
            guardrail can block it. With False, the model is asked without streaming, and nothing is
            emitted. Set that for a server whose streams end without a sign that they are whole, or
            you pay for each reply twice. A model that wraps others, or whose class overrides only
            `get_response`, may redact there. So it is asked without streaming, and its text is
            emitted whole.
        stall_timeout: A stream without an event for so long counts as broken.
        model_step: Changes the options of each request's step. Its tries replace the client's
            `max_retries`; use it also in place of `retry` and `timeout` of `ModelSettings`. By
            default it has 6 attempts, for the errors of a connection and the statuses 408, 409, 429
            and 5xx, but not for a used-up quota or a context that is too long. `Retry-After`
            replaces the backoff, up to an hour.
        approvals: The function of the manual tasks for tools that need approval. Their question
            is JSON with the `tool` and its `arguments`. The answer "yes" or true approves, and any
            other outcome rejects.
        approval_timeout: The time to live of those tasks; by default the balancer's. A timeout
            counts as a rejection.
        **options: Those of `Runner.run`, except `session`.
    """
    refusals.check_options(input, options)
    if not (stall_seconds := seconds("stall_timeout", stall_timeout)):
        raise ValueError("invalid stall_timeout 0: give more")
    step: StepOptions = {"attempts": 6, "retry_on": failures.is_temporary}
    step.update(model_step or {})
    config = options.get("run_config") or agents.RunConfig()
    settings = Settings(config, step, stream, stall_seconds, options.get("error_handlers") or {})
    run = AgentRun(Turns(ctx, name, approvals), settings, options.get("context"), approval_timeout)
    try:
        return await run.run(agent, input, options)
    except agents.UserError as error:  # the framework wraps what a tool raises
        if not isinstance(verdict := error.__cause__, (Fail, Retry, Snooze, ChildFailed)):
            raise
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
        needs_approval: Whether a call needs an approval first, as in `function_tool`.
        **options: As in `Context.start`.
    """
    adapter = pydantic.TypeAdapter(arguments)  # type: ignore[attr-defined]  # Debian has Pydantic 1
    child = ChildTool(function, adapter, options)
    name, schema = re.sub(r"[^\w-]", "_", function, flags=re.ASCII), child.arguments.json_schema()
    return agents.FunctionTool(name, description, schema, child, needs_approval=needs_approval)
