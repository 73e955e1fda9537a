"""The agent of stories_test.go on the OpenAI Agents SDK. Its arguments are ADDRESS and PHASE."""

import json
import sys
from typing import Any

import agents
import httpx
import openai

from reparto import Context, Worker
from reparto.openai_agents import run_agent

address, phase = sys.argv[1:]
worker = Worker(address)
agents.set_tracing_disabled(True)

# The tools that the model calls in each turn. Afterwards it repeats what they have returned.
TURNS = [["find", "track"], ["refund"], []]


def reply(ctx: Context, messages: list[dict[str, Any]]) -> dict[str, object]:
    turn = sum("tool_calls" in message for message in messages)
    print("effect", ctx.task_id, f"model/{turn}", flush=True)
    results = [message["content"] for message in messages if message["role"] == "tool"]
    calls = [
        {"index": i, "id": name, "type": "function", "function": {"name": name, "arguments": "{}"}}
        for i, name in enumerate(TURNS[turn])
    ]
    delta = {"role": "assistant", "content": " ".join(["heard", *results]), "tool_calls": calls}
    return {"index": 0, "delta": delta, "finish_reason": "tool_calls" if calls else "stop"}


def model(ctx: Context) -> agents.Model:
    def serve(request: httpx.Request) -> httpx.Response:
        choice = reply(ctx, json.loads(request.content)["messages"])
        chunk = {"id": "reply", "object": "chat.completion.chunk", "choices": [choice]}
        events = f"data: {json.dumps(chunk)}\n\ndata: [DONE]\n\n"
        return httpx.Response(200, text=events, headers={"content-type": "text/event-stream"})

    http = httpx.AsyncClient(transport=httpx.MockTransport(serve), trust_env=False)
    client = openai.AsyncOpenAI(api_key="none", base_url="http://model.invalid", http_client=http)
    return agents.OpenAIChatCompletionsModel("scripted", client)


def tool(ctx: Context, name: str) -> agents.FunctionTool:
    async def execute() -> str:
        print("effect", ctx.task_id, name, flush=True)
        if name == "track" and phase == "begin":
            raise OSError("offline")
        return name

    return agents.function_tool(
        execute,
        name_override=name,
        needs_approval=name == "refund",
        failure_error_function=lambda _, error: str(error),
    )


@worker.task("python.support")
async def support(ctx: Context) -> str:
    tools = [tool(ctx, name) for turn in TURNS for name in turn]
    agent = agents.Agent("support", model=model(ctx), tools=tools)
    return (await run_agent(ctx, "agent", agent, "Refund it.")).final_output


worker.run()
