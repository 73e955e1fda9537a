"""Refuses what would act again in each pass of the handler."""

import weakref
from typing import Any

import agents

from .._text import quote

# They run at the provider, within the request. Not every version has them all.
_HOSTED_NAMES = (
    "CodeInterpreterTool",
    "FileSearchTool",
    "HostedMCPTool",
    "ImageGenerationTool",
    "ProgrammaticToolCallingTool",
    "ShellTool",
    "ToolSearchTool",
    "WebSearchTool",
)
_HOSTED = tuple(getattr(agents, name) for name in _HOSTED_NAMES if hasattr(agents, name))
_AGAIN = "would act again in each pass of the handler"


def check_options(input: object, options: dict[str, Any]) -> None:
    history = "pass the last result's to_input_list() as the input"
    if options.get("session") is not None:
        raise TypeError(
            f"a session would get its items again in each pass of the handler: {history}"
        )
    if isinstance(input, agents.RunState):
        raise TypeError(f"the tools of a RunState {_AGAIN}: {history}")


def check_agent(agent: Any, seen: dict[int, object]) -> None:
    """Also check the agents behind its handoffs, as far as these refer to them."""
    if id(agent) in seen:
        return
    seen[id(agent)] = agent
    if any(kind.__module__.startswith("agents.sandbox") for kind in type(agent).__mro__):
        raise TypeError(f"the SandboxAgent {quote(agent.name)} {_AGAIN}: run it inside one step")
    for tool in agent.tools:
        check_tool(tool)
    for handoff in agent.handoffs:
        targets = [each() for each in vars(handoff).values() if isinstance(each, weakref.ref)]
        for target in handoff, *targets:
            if isinstance(target, agents.Agent):
                check_agent(target, seen)


def check_tool(tool: object) -> None:
    is_hosted = isinstance(tool, _HOSTED) and not getattr(tool, "executor", None)
    if not is_hosted and not isinstance(tool, agents.FunctionTool):
        raise TypeError(f"a {type(tool).__name__} {_AGAIN}: use a function tool")
