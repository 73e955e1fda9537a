"""A server on loopback with the Responses API and Chat Completions, for the real client."""

import contextlib
import dataclasses
import http.server
import json
import threading

import agents
import openai
import pytest

from .scripted_agent import message

KEY = "sk-not-to-be-stored"


@dataclasses.dataclass
class Refusal:
    status: int
    code: str = "refused"
    headers: dict = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Half:
    """The first event of a stream, and then `end`. With None, the stream stalls."""

    text: str
    end: str | None = ""


def model_at(url, api):
    kinds = {"chat": agents.OpenAIChatCompletionsModel, "responses": agents.OpenAIResponsesModel}
    http = openai.DefaultAsyncHttpxClient(verify=False, trust_env=False)  # it loads no certificates
    return kinds[api]("m", openai.AsyncOpenAI(api_key=KEY, base_url=url, http_client=http))


class Provider(http.server.ThreadingHTTPServer):
    """Each request takes the next reply: a text, a list of items, a Refusal or a Half."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.replies, self.requests = [], []

    def model(self, *replies, api="chat"):
        self.replies, self.requests = list(replies), []
        return model_at(self.url, api)


@contextlib.contextmanager
def serving():
    with Provider() as provider:
        threading.Thread(target=provider.serve_forever, args=[0.02]).start()
        try:
            yield provider
        finally:
            provider.shutdown()


@pytest.fixture(name="provider")
def provider_fixture():
    with serving() as provider:
        yield provider


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        streams, counts = request.pop("stream", False), request.pop("stream_options", None)
        self.server.requests.append(request)
        reply = self.server.replies.pop(0) if self.server.replies else Refusal(400, "unexpected")
        if has_unanswered_call(request):
            reply = Refusal(400, "unanswered_call")
        if isinstance(reply, Refusal):
            error = {"error": {"code": reply.code, "message": reply.code}}
            return self.answer(json.dumps(error), reply.status, reply.headers.items())
        items = reply if isinstance(reply, list) else [message(getattr(reply, "text", reply))]
        number = len(self.server.requests)
        whole, events = chat(items, counts) if "messages" in request else response(items, number)
        lines = [f"data: {json.dumps(event)}\n\n" for event in events]
        if not (streams and isinstance(reply, Half)):
            return self.answer("".join(lines) if streams else json.dumps(whole))
        self.answer(lines[0] + (f"data: {reply.end}\n\n" if reply.end else ""))
        if reply.end is None:
            self.rfile.read()

    def answer(self, body, status=200, headers=()):
        kind = "text/event-stream" if body.startswith("data:") else "application/json"
        self.send_response_only(status)
        for header in ("content-type", kind), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body.encode())


def has_unanswered_call(request):
    items = request.get("messages") or request["input"]
    calls = {call["id"] for item in items for call in item.get("tool_calls", ())}
    calls |= {item["call_id"] for item in items if item.get("type") == "function_call"}
    calls -= {item.get("tool_call_id") for item in items}
    return calls - {item["call_id"] for item in items if "output" in item}


def text_in(items):
    return "".join(item["content"][0]["text"] for item in items if item["type"] == "message")


def response(items, number):
    usage = {"input_tokens": 5, "output_tokens": 2, "total_tokens": 7}
    usage["input_tokens_details"] = {"cached_tokens": 3}
    output = [{**item, "id": f"item-{number}-{i}"} for i, item in enumerate(items)]
    whole = {"id": f"response-{number}", "output": output, "usage": usage}
    delta = {"type": "response.output_text.delta", "delta": text_in(items)}
    draft = {"type": "response.image_generation_call.partial_image", "partial_image_b64": "AAAA"}
    drafts = [draft for item in items if item["type"] == "image_generation_call"]
    return whole, [delta, *drafts, {"type": "response.completed", "response": whole}]


def chat(items, counts):
    calls = [
        {"index": i, "id": item["call_id"], "type": "function", "function": item}
        for i, item in enumerate(item for item in items if "call_id" in item)
    ]
    said = {"role": "assistant", "content": text_in(items) or None, "tool_calls": calls}
    end = {"index": 0, "finish_reason": "tool_calls" if calls else "stop"}
    usage = {"prompt_tokens": 5, "completion_tokens": 2, "total_tokens": 7}
    choices = {"index": 0, "delta": said}, {**end, "delta": {}}
    events = [{"id": "c", "choices": [choice]} for choice in choices]
    if counts:
        events.append({"id": "c", "choices": [], "usage": usage})
    return {"id": "c", "choices": [{**end, "message": said}], "usage": usage}, events
