"""Agents after the patterns in the framework's manual. As a program, a worker that kills itself."""

import asyncio
import dataclasses
import os
import signal
import sys
import threading
from collections import Counter
from decimal import Decimal
from pathlib import Path

import agents
import pydantic
from agents import Agent, RunContextWrapper, function_tool
from agents.extensions.handoff_filters import remove_all_tools
from agents.usage import serialize_usage

from reparto import Context, Worker
from reparto.openai_agents import run_agent

from .provider import model_at
from .scripted_agent import call, end_with_the_test, message


class Line(pydantic.BaseModel):
    item: str
    price: Decimal = Decimal("9.90")


class City(pydantic.BaseModel):
    name: str


@dataclasses.dataclass
class Cart:
    lines: list = dataclasses.field(default_factory=list)
    seen: set = dataclasses.field(default_factory=set)
    lock: object = dataclasses.field(default_factory=threading.Lock, repr=False)


def tools_for(model, effect):
    @function_tool
    async def add(run: RunContextWrapper[Cart], item: str):
        run.context.lines.append(Line(item=item))
        await asyncio.sleep(0)
        effect(f"added {item}")

    @function_tool(needs_approval=True, is_enabled=lambda run, agent: bool(run.context.lines))
    def order(run: RunContextWrapper[Cart], answer: str):
        effect(f"ordered {run.context} after {run.usage.total_tokens} tokens")
        run.context.lines.pop(0)

    def screen(data):
        effect("screened")
        verdict = agents.ToolGuardrailFunctionOutput
        is_bad = "SECRET" in getattr(data, "output", data.context.tool_arguments)
        return verdict.reject_content("withheld") if is_bad else verdict.allow()

    @function_tool(
        tool_input_guardrails=[agents.tool_input_guardrail(screen)],
        tool_output_guardrails=[agents.tool_output_guardrail(screen)],
    )
    def shout(text: str):
        effect(f"shouted {text}")
        return text.upper()

    @function_tool
    def fetch(kind: str):
        image = agents.ToolOutputImage(image_url="data:image/png;base64,AA==")
        mixed = [agents.ToolOutputText(text="see"), image]
        return {"bytes": b"\xff", "image": image, "mixed": mixed, "model": Line(item="x")}[kind]

    expert = Agent("expert", model=model, tools=[add]).as_tool("expert", "Knows.")
    return [add, order, shout, fetch, expert]


def guardrail(kind, trips):
    def check(run, agent, value):
        run.context.seen.add("checked")
        return agents.GuardrailFunctionOutput(None, trips)

    return [kind(check)]


HAT, CAP = call("add", "hat", item="hat"), call("add", "cap", item="cap")
YES, NO = call("order", "yes", answer="yes"), call("order", "no", answer="no")
EXPERT, BILLING = call("expert", input="a cap"), call("transfer_to_billing", name="Rome")
SHOUTS = [[call("shout", text, text=text)] for text in ("SECRET", "secret", "hi")]
FETCHES = [call("fetch", kind, kind=kind) for kind in ("bytes", "image", "mixed", "model", "none")]
HOSTED = {"type": "mcp_approval_request", "server_label": "s", "name": "pay", "arguments": '"yes"'}
SERVER = {"type": "mcp", "server_label": "s", "require_approval": "always"}
FORCED = agents.ModelSettings(tool_choice="required", temperature=0.5)
INPUT, OUTPUT = agents.InputGuardrail, agents.OutputGuardrail

# The provider's replies, the agent's settings, and the run's options.
SCENARIOS = {
    "shop": ([[HAT], [EXPERT], [CAP], "A cap.", [NO], SHOUTS[0], [YES], "Done."], {}, {}),
    "parallel": ([[message("Wait."), HAT, CAP], [NO, YES, FETCHES[0]], "Done."], {}, {}),
    "tool guardrails": ([*SHOUTS, "Done."], {}, {}),
    "values": ([[*FETCHES, call("add")], "Done."], {}, {}),
    "handoff": ([[HAT], [BILLING], [YES], "Done."], {}, {}),
    "structured": (['{"name": "Rome"}'], {"output_type": City}, {}),
    "misses its schema": (["Rome"], {"output_type": City}, {}),
    "invented tool": ([[HAT, call("invented")]], {}, {}),
    "forced tool": ([[HAT], "Done."], {"model_settings": FORCED}, {}),
    "stops at a tool": ([SHOUTS[2]], {"tool_use_behavior": "stop_on_first_tool"}, {}),
    "too many turns": ([[HAT], [YES]], {}, {"max_turns": 2}),
    "input passes": ([[HAT], [YES], "Done."], {"input_guardrails": guardrail(INPUT, False)}, {}),
    "output is blocked": (["4111"], {"output_guardrails": guardrail(OUTPUT, True)}, {}),
    "kept by the server": ([[HAT], [YES], "Done."], {}, {"auto_previous_response_id": True}),
    "hosted approval": ([[HOSTED], "Done."], {"tools": [agents.HostedMCPTool(SERVER)]}, {}),
}


def agent_of(name, model, effect):
    tools = tools_for(model, effect)
    billing = agents.handoff(
        Agent("billing", model=model, tools=tools),
        on_handoff=lambda run, city: run.context.seen.add(city.name),
        input_type=City,
        input_filter=remove_all_tools,
    )
    settings = {"tools": tools, "handoffs": [billing], **SCENARIOS[name][1]}
    return Agent(
        "shop", instructions=lambda run, _: str(run.context.lines), model=model, **settings
    )


async def summary(name, run):
    """Return all that a caller learns from a run."""
    cart = Cart()
    try:
        result = await run(context=cart, **SCENARIOS[name][2])
    except agents.AgentsException as error:
        return [repr(cart), type(error).__name__, str(error)]
    usage, items = serialize_usage(result.context_wrapper.usage), len(result.to_input_list())
    ending = result.final_output, result.last_agent.name, result.last_response_id
    return [repr(cart), repr(ending), usage, items]


class Points(agents.RunHooks):
    """Calls `at` before and after each request and tool."""

    def __init__(self, at):
        self.at, self.counts = at, Counter()

    async def reach(self, context, *args):
        id = getattr(context, "tool_call_id", "model")
        self.counts[id] += 1
        await self.at(f"{id}-{self.counts[id]}")

    on_llm_start = on_llm_end = on_tool_start = on_tool_end = reach


def serve(address, directory, agent):
    def die_once(point):
        if not (file := Path(directory, f"killed-{point}")).exists():
            file.touch()
            os.kill(os.getpid(), signal.SIGKILL)

    async def main(ctx: Context) -> object:
        hooks = Points(lambda point: asyncio.to_thread(die_once, point))
        return await summary("shop", lambda **o: run_agent(ctx, "a", agent, "hi", hooks=hooks, **o))

    threading.Thread(target=end_with_the_test, daemon=True).start()
    worker = Worker(address)
    worker.task("main")(main)
    worker.run()


if __name__ == "__main__":
    address, directory, url = sys.argv[1:]
    shop = agent_of("shop", model_at(url, "chat"), lambda what: print(what, flush=True))
    asyncio.run(agents.Runner.run(shop, "Warm up, for all forks.", context=Cart()))
    while pid := os.fork():
        if os.waitpid(pid, 0)[1] != signal.SIGKILL:
            os._exit(0)
    serve(address, directory, shop)
