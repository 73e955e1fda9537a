"""A scripted model for the OpenAI Agents SDK. As a program, a worker that a test can kill."""

import asyncio
import itertools
import json
import os
import signal
import sys
import threading
from pathlib import Path

import agents
from openai.types.responses import Response, ResponseCompletedEvent, ResponseTextDeltaEvent

from reparto import Context, Worker
from reparto._worker import runner as _runner
from reparto.openai_agents import run_agent

agents.set_tracing_disabled(True)


def call(tool, id="", **arguments):
    item = {"type": "function_call", "name": tool, "arguments": json.dumps(arguments)}
    return {**item, "call_id": id or f"call-{tool}"}


def message(text):
    content = [{"type": "output_text", "text": text, "annotations": []}]
    item = {"type": "message", "role": "assistant", "status": "completed"}
    return {**item, "id": "m", "content": content}


async def nothing(point):
    pass


class Scripted(agents.Model):
    """Each turn is a list of calls. After the last, it answers with the outputs of all tools."""

    def __init__(self, *turns, at=nothing):
        self.turns, self.at, self.requests = turns, at, []

    async def get_response(self, *args, **kwargs):
        events = [event async for event in self.stream_response(*args, **kwargs)]
        return agents.ModelResponse(events[-1].response.output, agents.Usage(requests=1), "r")

    async def stream_response(self, system_instructions, input, *args, **kwargs):
        outputs = [item["output"] for item in input if item.get("type") == "function_call_output"]
        turn = sum(item.get("role") == "assistant" for item in input)
        calls = self.turns[turn] if turn < len(self.turns) else []
        text = f"turn {turn}. " if calls else "got " + " | ".join(map(str, outputs))
        self.requests.append(turn)
        await self.at(f"{turn}/model begins")
        yield ResponseTextDeltaEvent.construct(type="response.output_text.delta", delta=text[:3])
        await self.at(f"{turn}/model streams")
        yield ResponseTextDeltaEvent.construct(type="response.output_text.delta", delta=text[3:])
        usage = {"input_tokens": 2, "output_tokens": 1, "total_tokens": 3}
        response = Response.construct(id="r", output=[message(text), *calls], usage=usage)
        yield ResponseCompletedEvent.construct(type="response.completed", response=response)
        await self.at(f"{turn}/model ends")


def serve(address, directory):
    async def at(point):
        """Report a point, and stay there until the test has made its file."""
        os.write(1, f"{point}\n".encode())
        file = Path(directory, point.replace("/", "-"))
        while not file.exists():  # noqa: ASYNC110, ASYNC240 (another process makes it)
            await asyncio.sleep(0.005)

    def tool(name, step):
        async def run() -> str:
            await at(f"{step} begins")
            if name == "broken":
                raise OSError("no stock")
            return name.upper()

        return agents.function_tool(run, name_override=name, failure_error_function=describe)

    def describe(context, error):
        return str(error)

    class Hooks(agents.RunHooks):
        async def on_llm_end(self, context, agent, response):
            await at(f"request {context.usage.requests} is saved")

        async def on_tool_end(self, context, agent, tool, result):
            await at(f"{tool.name} is saved")

    tools = [tool("price", "0/price/1"), tool("broken", "0/broken/2"), tool("ship", "1/ship/1")]
    model = Scripted([call("price"), call("broken")], [call("ship")], at=at)
    agent = agents.Agent("shop", model=model, tools=tools)
    worker = Worker(address)

    @worker.task("main")
    async def main(ctx: Context) -> str:
        return (await run_agent(ctx, "a", agent, "hello", hooks=Hooks())).final_output

    worker.run()


def end_with_the_test():
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    # A fork takes the place of each killed worker, since the framework's start takes seconds.
    tools = [agents.function_tool(lambda: "", name_override="x")]
    warm_up = agents.Agent("a", model=Scripted([call("x")]), tools=tools)
    asyncio.run(agents.Runner.run(warm_up, "hello"))
    _runner.backoff = lambda longest: itertools.repeat(0.02)  # it would grow with each kill
    status = signal.SIGKILL
    while status == signal.SIGKILL:
        if not (pid := os.fork()):
            threading.Thread(target=end_with_the_test, daemon=True).start()
            os.write(1, f"pid {os.getpid()}\n".encode())
            serve(*sys.argv[1:])
            os._exit(0)
        _, status = os.waitpid(pid, 0)
