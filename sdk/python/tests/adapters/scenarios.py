"""Agents after the patterns in the framework's manual."""

import asyncio
import dataclasses
import threading
from collections import Counter
from decimal import Decimal

import agents
import mcp.types
import pydantic
from agents import Agent, RunContextWrapper, function_tool
from agents.extensions.handoff_filters import remove_all_tools
from agents.mcp import MCPServer
from agents.usage import serialize_usage

from .scripted_agent import call, message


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


def judged(model, effect):
    async def judge(run, agent, value):
        result = await agents.Runner.run(Agent("judge", model=model, output_type=City), value)
        effect("judged")
        return agents.GuardrailFunctionOutput(result.final_output, result.final_output.name == "")

    return {
        "input_guardrails": [INPUT(judge, run_in_parallel=False)],
        "output_guardrails": [OUTPUT(judge)],
    }


def special_tools(model, effect):
    async def by_hand(run, arguments):
        effect(f"{run.tool_name} {run.tool_call_id} {arguments}")
        return {"cents": Decimal("0.10")}

    @function_tool(timeout=0.001)
    async def stuck():
        await asyncio.Event().wait()

    @function_tool(failure_error_function=lambda run, error: f"Sorry: {error!r}")
    def excused():
        effect("tried")
        raise KeyError("hat")

    @function_tool(failure_error_function=None)
    def fatal():
        raise KeyError("cap")

    async def extract(result):
        return result.final_output.upper()

    guide = Agent("guide", model=model).as_tool(
        "guide", "Knows.", parameters=City, custom_output_extractor=extract
    )
    return {
        "tools": [agents.FunctionTool("by_hand", "", {}, by_hand), stuck, excused, fatal, guide]
    }


class Bank(MCPServer):
    name = "bank"
    connect = cleanup = list_prompts = get_prompt = None

    def __init__(self, effect):
        super().__init__(require_approval="always")
        self.effect = effect

    async def list_tools(self, *args, **kwargs):
        return [mcp.types.Tool(name="pay", inputSchema={"type": "object"})]

    async def call_tool(self, tool_name, arguments, meta=None):
        self.effect(f"paid {arguments}")
        return mcp.types.CallToolResult(content=[mcp.types.TextContent(type="text", text="paid")])


def stop_at_a_line(run, results):
    return agents.ToolsToFinalOutputResult(isinstance(results[0].output, Line), results[0].output)


def last_two_items(data):
    return dataclasses.replace(data.model_data, input=data.model_data.input[-2:])


def configured(**settings):
    return {"run_config": agents.RunConfig(**settings)}


HAT, CAP = call("add", "hat", item="hat"), call("add", "cap", item="cap")
YES, NO = call("order", "yes", answer="yes"), call("order", "no", answer="no")
EXPERT, BILLING = call("expert", input="a cap"), call("transfer_to_billing", name="Rome")
SHOUTS = [[call("shout", text, text=text)] for text in ("SECRET", "secret", "hi")]
FETCHES = [call("fetch", kind, kind=kind) for kind in ("bytes", "image", "mixed", "model", "none")]
HOSTED = {"type": "mcp_approval_request", "server_label": "s", "name": "pay", "arguments": '"yes"'}
SERVER = {"type": "mcp", "server_label": "s", "require_approval": "always"}
FORCED = agents.ModelSettings(tool_choice="required", temperature=0.5)
INPUT, OUTPUT = agents.InputGuardrail, agents.OutputGuardrail
ROME = '{"name": "Rome"}'
PAYMENTS = [call("pay", answer, answer=answer) for answer in ("yes", "no")]
AT_PROVIDER = [
    {"type": "reasoning", "summary": [], "encrypted_content": "opaque"},
    {
        "type": "web_search_call",
        "status": "completed",
        "action": {"type": "search", "query": "hat"},
    },
    {"type": "image_generation_call", "status": "completed", "result": "BBBB"},
]
PAINTER = agents.ImageGenerationTool({"type": "image_generation", "partial_images": 1})

# The provider's replies, the agent's settings or a function that makes them, and the run's options.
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
    "hosted tools and partial images": (
        [[*AT_PROVIDER, message("See.")]],
        {"tools": [agents.WebSearchTool(), PAINTER]},
        {},
    ),
    "local MCP server": (
        [PAYMENTS, "Done."],
        lambda _, effect: {"mcp_servers": [Bank(effect)]},
        {},
    ),
    "agent as a guardrail": ([ROME, [HAT], "Done.", ROME], judged, {}),
    "input is blocked": (['{"name": ""}'], judged, {}),
    "errors and timeouts of tools": (
        [[call("by_hand"), call("stuck"), call("excused")], "Done."],
        special_tools,
        {},
    ),
    "error that ends the run": ([[call("by_hand")], [call("fatal")]], special_tools, {}),
    "agent with typed input": ([[call("guide", name="Rome")], "Old.", "Done."], special_tools, {}),
    "stops at a named tool": (
        [[HAT], [YES]],
        {"tool_use_behavior": {"stop_at_tool_names": ["order"]}},
        {},
    ),
    "stops by a function": ([[HAT], [FETCHES[3]]], {"tool_use_behavior": stop_at_a_line}, {}),
    "list as output": ([f'{{"response": [{ROME}]}}'], {"output_type": list[City]}, {}),
    "stored prompt": (["Done."], {"prompt": {"id": "p", "variables": {"tone": "dry"}}}, {}),
    "handoff and back": (
        [[BILLING], [HAT], [call("transfer_to_shop")], [YES], "Done."],
        {},
        configured(nest_handoff_history=True),
    ),
    "settings of the run": (
        [[HAT], [NO], "Done."],
        {},
        configured(
            model_settings=agents.ModelSettings(top_p=0.5),
            call_model_input_filter=last_two_items,
            tool_error_formatter=lambda refusal: f"No {refusal.tool_name}.",
            output_guardrails=guardrail(OUTPUT, False),
        ),
    ),
    "handler of too many turns": (
        [[HAT]],
        {},
        {"max_turns": 1, "error_handlers": {"max_turns": lambda _: "Too long."}},
    ),
    "conversation": ([[HAT], [YES], "Done."], {}, {"conversation_id": "c"}),
}


def agent_of(name, model, effect):
    tools = tools_for(model, effect)
    clerk = Agent("billing", model=model, tools=tools)
    billing = agents.handoff(
        clerk,
        on_handoff=lambda run, city: run.context.seen.add(city.name),
        input_type=City,
        input_filter=remove_all_tools,
    )
    own = SCENARIOS[name][1]
    settings = {
        "tools": tools,
        "handoffs": [billing],
        **(own(model, effect) if callable(own) else own),
    }
    shop = Agent(
        "shop", instructions=lambda run, _: str(run.context.lines), model=model, **settings
    )
    clerk.handoffs.append(shop)
    return shop


async def summary(name, run):
    """Return all that a caller learns from a run."""
    cart = Cart()
    try:
        result = await run(context=cart, **SCENARIOS[name][2])
    except agents.AgentsException as error:
        return [repr(cart), type(error).__name__, str(error)]
    usage, items = serialize_usage(result.context_wrapper.usage), result.to_input_list()
    ending = result.final_output, result.last_agent.name, result.last_response_id
    verdicts = [
        each.output for each in (*result.input_guardrail_results, *result.output_guardrail_results)
    ]
    said = [[item.get(key) for key in ("type", "output", "result")] for item in items]
    return [repr(cart), repr(ending), usage, said, repr(verdicts)]


class Points(agents.RunHooks):
    """Calls `at` before and after each request and tool."""

    def __init__(self, at):
        self.at, self.counts = at, Counter()

    async def reach(self, context, *args):
        id = getattr(context, "tool_call_id", "model")
        self.counts[id] += 1
        await self.at(f"{id}-{self.counts[id]}")

    on_llm_start = on_llm_end = on_tool_start = on_tool_end = reach
