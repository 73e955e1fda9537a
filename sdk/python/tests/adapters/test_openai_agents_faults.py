"""Deploys during a chat, guardrails and failing providers, through the real client."""

import asyncio
import collections
import dataclasses
import email.utils
import functools
import json
import threading
import time
import types

import agents
import openai
import pytest
from agents import Agent, RunContextWrapper, function_tool
from runs import error_of

from reparto import Context, Worker, testing
from reparto._agents import changes, failures
from reparto._steps.descriptions import describe
from reparto.openai_agents import child_tool, run_agent

from .provider import KEY, Half, Refusal, provider_fixture
from .scenarios import HOSTED, SERVER, Cart, City, Line
from .scripted_agent import call, message
from .test_openai_agents import recorded

__all__ = ["provider_fixture"]

NOT_APPROVED = "Tool execution was not approved."


@dataclasses.dataclass
class Paid:
    cents: int


class Chat:
    """A task that replies, and passes through that reply again at the next message."""

    def __init__(self):
        async def main(ctx: Context) -> object:
            return await self.handle(ctx)

        self.worker = Worker("unused:1")
        self.worker.task("main")(main)
        self.client = testing.FakeClient(self.worker)

    async def handle(self, ctx):
        self.cart = Cart()
        self.result = await run_agent(ctx, "a", self.agent, "hi", context=self.cart, **self.options)
        await ctx.receive("next", "message")
        return [item["output"] for item in self.result.to_input_list() if "output" in item]

    async def start(self, model, options=None, **settings):
        self.agent, self.options = Agent("a", model=model, **settings), options or {}
        await self.client.enqueue("main", id="main")
        await self.client.drain()

    async def answer(self, *answers):
        for answer in answers:
            asked = [each async for each in self.client.list(function="approve") if not each.done]
            await self.client.answer(min(asked, key=lambda each: each.child_name).id, answer)
            await self.client.drain()

    async def finish(self):
        """Return the outputs of the tools."""
        if not (await self.client.get("main")).done:
            await self.client.send("main", "message", "more")
        return await self.client.wait("main", returns=object)

    async def text(self):
        return "".join([item.text async for item in self.client.output("main", kinds="data")])


@pytest.fixture(name="chat")
async def chat_fixture():
    async with (chat := Chat()).client:
        yield chat


def mail_and_refund(ran, asking):
    return [recorded(name, ran, needs_approval=name in asking) for name in ("mail", "refund")]


@pytest.mark.parametrize("is_open", [False, True])
@pytest.mark.parametrize("asking", ["", "refund", None])
async def test_rejection_outlasts_a_deploy(chat, provider, asking, is_open):
    model = provider.model([call("mail")], [call("refund")], "Sorry.")
    await chat.start(model, tools=mail_and_refund(ran := [], "mail refund"))
    await chat.answer(*["yes"] if is_open else ["yes", "no"])
    chat.agent.tools = [] if asking is None else mail_and_refund(ran, asking)
    await chat.answer(*["no"] * is_open)
    assert (await chat.finish(), ran) == (["mail 0", NOT_APPROVED], ["mail"])


@pytest.mark.parametrize("place", ["result", "context"])
async def test_missing_class_ends_the_attempt_until_a_rollback(chat, provider, monkeypatch, place):
    ran, handle = [], chat.handle

    @function_tool
    def pay(run: RunContextWrapper[Cart]) -> object:
        ran.append("pay")
        if place == "result":
            return Paid(7)
        run.context.paid = Paid(7)
        return "paid"

    async def with_fallback(ctx):
        try:
            return await handle(ctx)
        except Exception:
            return await ctx.step("fallback", lambda: ran.append("fallback"))

    chat.handle = with_fallback
    await chat.start(provider.model([call("pay")], "Paid."), tools=[pay])
    with monkeypatch.context() as deploy:
        deploy.delitem(globals(), "Paid")
        assert (await error_of(chat.finish())).reason == "STEP_VALUE_INVALID"
    await chat.client.retry("main")
    assert (len(await chat.finish()), ran) == (1, ["pay"])


async def test_new_rule_asks_nothing_about_an_old_call(chat, provider):
    await chat.start(provider.model([call("mail")], "Sent."), tools=mail_and_refund(ran := [], ""))
    chat.agent.tools = mail_and_refund(ran, "mail")
    assert (await chat.finish(), ran) == (["mail 0"], ["mail"])


@pytest.mark.parametrize("parallel", [False, True])
async def test_calls_with_one_id_have_their_own_answers(chat, provider, parallel):
    small, large = call("refund", n=1), call("refund", n=900)
    model = provider.model(*[[large, small]] if parallel else [[small], [large]], "Done.")
    await chat.start(model, tools=mail_and_refund(ran := [], "refund"))
    await chat.answer(*["no", "yes"] if parallel else ["yes", "no"])
    assert "refund 900" not in await chat.finish() and ran == ["refund"]


@pytest.mark.parametrize("answer", ["yes", "no"])
@pytest.mark.parametrize("asking", ["", "refund", "mail refund"])
async def test_numbered_questions_of_an_older_run_count(chat, provider, asking, answer):
    async def as_released(ctx):
        """A guardrail has refused the first call, which leaves no trace."""
        for turn, item in enumerate([call("mail", "0", n=1), call("mail"), call("refund")]):
            await ctx.step(f"a/{turn}/model", {"output": [item], "usage": {}, "id": None}.copy)
            if turn:
                question = {"tool": item["name"], "arguments": item["arguments"]}
                child = await ctx.start(f"a/approval/{turn - 1}", "approve", question, manual=True)
                await child.result()
                await ctx.step(f"a/{turn}/{item['name']}/0", lambda: "sent")

    chat.handle = as_released
    await chat.start(provider.model("Done."), tools=mail_and_refund(ran := [], asking))
    await chat.answer("yes")
    del chat.handle
    await chat.answer(answer)
    last, effects = ("refund 0", ["refund"]) if answer == "yes" else (NOT_APPROVED, [])
    assert (await chat.finish(), ran) == ([NOT_APPROVED, "sent", last], effects)


@pytest.mark.parametrize("side", ["input", "output"])
async def test_refusal_outlasts_its_guardrail(chat, provider, side):
    verdict = agents.ToolGuardrailFunctionOutput.reject_content("frozen")
    guardrail = getattr(agents, f"tool_{side}_guardrail")(lambda data: verdict)
    tool = recorded("refund", ran := [], **{f"tool_{side}_guardrails": [guardrail]})
    model = provider.model([call("refund")])
    await chat.start(model, tools=[tool], tool_use_behavior="stop_on_first_tool")
    chat.agent.tools = [recorded("refund", ran)]
    assert (await chat.finish(), len(ran)) == (["frozen"], side == "output")


async def test_removed_child_and_disabled_handoff_keep_their_outcomes(chat, provider):
    chat.worker.task("find")(lambda city: "found")
    model = provider.model([call("find", name="Rome")], [call("transfer_to_b")], "Done.")
    handoff = agents.handoff(Agent("b", model=model))
    await chat.start(model, tools=[child_tool("find", City, "Finds.")], handoffs=[handoff])
    chat.agent.tools, handoff.is_enabled = [], False
    assert (await chat.finish())[0] == "found" and chat.result.last_agent.name == "b"


async def test_hosted_tool_is_approved_once(chat, provider):
    verdicts = [True, False]
    tool = agents.HostedMCPTool(SERVER, lambda request: {"approve": verdicts.pop()})
    await chat.start(provider.model([HOSTED], "Sorry.", api="responses"), tools=[tool])
    await chat.finish()
    assert verdicts == [True] and provider.requests[1]["input"][-1]["approve"] is False


class Account:
    def __init__(self, cents):
        self._cents = cents

    def __repr__(self):
        return f"Account({self._cents})"


FREE = Account(0)


@pytest.mark.parametrize(
    "code",
    [
        "c.lines[0].item = 'cap'; c.lines.insert(0, Line(item='tie'))",
        "c.lines.clear(); c.seen.add((1, 2)); del c.plan",
        "c.plan = Account(5); c.pair[0]._cents += 1",
        "c.by_id[7].append(b'x'); del c.by_id[1]",
        "c.same.append(1)",
    ],
)
def test_changes_of_a_context_are_made_again(code):
    def context():
        c = types.SimpleNamespace(lines=[Line(item="hat")], seen=set(), pair=(Account(1), 2))
        c.by_id, c.same, c.itself, c.plan = collections.defaultdict(list, {1: []}), c.lines, c, FREE
        return c

    first, second = context(), context()
    before = changes.snapshot(first)
    exec(code, globals(), {"c": first})
    for change in json.loads(json.dumps([*changes.between(before, changes.snapshot(first))])):
        changes.Replay(second).make(change)
    assert repr(second) == repr(first) != repr(context()) and repr(FREE) == "Account(0)"


def test_change_is_as_small_as_what_was_added():
    before = changes.snapshot(cart := Cart(list(range(10_000))))
    cart.lines.append(1)
    assert len(json.dumps([*changes.between(before, changes.snapshot(cart))])) < 100


class Database:
    def __init__(self):
        self.lock, self.queries = threading.Lock(), 0


@pytest.mark.parametrize(
    "before, after, lost",
    [
        ("c.lock = threading.Lock()", "c.lock.locked()", ""),
        ("c.db = vars(c).get('db') or Database(); c.db.queries += 1", "c.db = Database()", ""),
        ("c.lock = Local()", "len(c.lines)", ""),
        ("c.lines.append({'n': 1, 'db': Database()})", "c.lines[1]['n']", ""),
        ("c.lock = Local()", "isinstance(c.lock, Local)", "Local at context.lock"),
        ("c.lines.append({'row': Local()})", "str(c.lines)", "Local at context.lines.0"),
        ("c.lines.append(threading.Lock())", "str(c.lines)", "lock at context.lines.0"),
        ("c.seen.add(Local())", "len(c.seen)", "at context.seen"),
    ],
)
async def test_what_cannot_be_saved_fails_only_its_use(chat, provider, before, after, lost):
    class Local:
        pass

    @function_tool(needs_approval=lambda run, arguments, id: id == "last")
    def do(run: RunContextWrapper[Cart], code: str):
        exec(code, globals(), {"c": run.context, "Local": Local})

    calls = (
        call("do", "1", code=before),
        call("do", "2", code=before),
        call("do", "last", code=after),
    )
    await chat.start(provider.model(*([each] for each in calls), "Done."), tools=[do])
    await chat.answer("yes")
    if lost:
        assert lost in (await error_of(chat.finish())).message
    else:
        assert await chat.finish() == ["None"] * 3


def guardrails(side, names, asked):
    def check(name, *args):
        asked.append(name)
        return agents.GuardrailFunctionOutput(name, name == "strict")

    kind = getattr(agents, f"{side.title()}Guardrail")
    return [kind(functools.partial(check, name), name) for name in names.split()]


@pytest.mark.parametrize("side", ["input", "output"])
@pytest.mark.parametrize("later", ["b a a", "b", "c a b"])
async def test_verdict_stays_with_its_guardrail(chat, provider, side, later):
    field = f"{side}_guardrails"
    await chat.start(provider.model("Hi."), **{field: guardrails(side, "a a b", asked := [])})
    setattr(chat.agent, field, guardrails(side, later, asked))
    await chat.finish()
    results = getattr(chat.result, f"{side}_guardrail_results")
    assert all(each.guardrail.name == each.output.output_info for each in results)
    assert sorted(asked) == ["a", "a", "b"] + ["c"] * ("c" in later)


@pytest.mark.parametrize("side", ["input", "output"])
@pytest.mark.parametrize("is_older", [False, True])
async def test_blocked_message_stays_blocked_without_its_guardrail(chat, provider, side, is_older):
    async def as_released(ctx):
        await ctx.step("a/guardrail/0", lambda: ["strict", True])
        await ctx.receive("first", "message")

    async def handle(ctx):
        with pytest.raises(agents.AgentsException) as raised:
            await run_agent(ctx, "a", chat.agent, "hi")
        await ctx.receive("first", "message")
        await ctx.receive("second", "message")
        return raised.value.guardrail_result.guardrail.name

    chat.handle, field = as_released if is_older else handle, f"{side}_guardrails"
    (strict,) = guardrails(side, "strict", asked := [])
    strict.run_in_parallel = False
    await chat.start(provider.model("4111"), **{field: [strict]})
    chat.handle = handle
    await chat.client.send("main", "message", "more")
    await chat.client.drain()
    setattr(chat.agent, field, [])
    assert (await chat.finish(), await chat.text(), len(asked)) == ("strict", "", not is_older)


async def test_new_guardrail_of_a_tool_does_not_inherit_a_verdict(chat, provider):
    verdict = agents.ToolGuardrailFunctionOutput
    lax = agents.ToolOutputGuardrail(lambda data: verdict.allow(), "lax")
    strict = agents.ToolOutputGuardrail(lambda data: verdict.reject_content("withheld"), "strict")
    tool = recorded("x", [], tool_output_guardrails=[lax])
    await chat.start(provider.model([call("x")], "Done."), tools=[tool])
    tool.tool_output_guardrails = [strict, lax]
    assert await chat.finish() == ["withheld"]


@pytest.mark.parametrize("trips", [False, True])
@pytest.mark.parametrize("side", ["input", "output"])
async def test_text_waits_for_guardrails(chat, provider, side, trips):
    replied = asyncio.Event()

    class Hooks(agents.AgentHooks):
        async def on_llm_end(self, *args):
            replied.set()

    async def check(*args):
        await replied.wait()
        return agents.GuardrailFunctionOutput(None, trips)

    guardrails = {f"{side}_guardrails": [getattr(agents, f"{side}_guardrail")(check)]}
    model = provider.model([message("41"), call("x")], "11")
    await chat.start(model, tools=[recorded("x", [])], hooks=Hooks(), **guardrails)
    await (error_of(chat.finish()) if trips else chat.finish())
    assert await chat.text() == ("" if trips else "4111")


async def test_model_that_redacts_is_not_bypassed(chat, provider):
    class Redacting(agents.OpenAIChatCompletionsModel):
        async def get_response(self, *args, **kwargs):
            reply = await super().get_response(*args, **kwargs)
            reply.output[0].content[0].text = "****"
            return reply

    await chat.start(Redacting("m", provider.model("4111")._client))
    await chat.finish()
    assert await chat.text() == "****"


@pytest.mark.parametrize("api", ["chat", "responses"])
@pytest.mark.parametrize("fault", [Half("Pay"), Refusal(503), Refusal(400, "stream_options")])
async def test_request_is_repeated(chat, provider, api, fault):
    await chat.start(provider.model(fault, "Pay nothing.", api=api))
    await chat.finish()
    assert chat.result.final_output == "Pay nothing."


USAGE = json.dumps({"choices": [], "usage": {"completion_tokens": 2}})


@pytest.mark.parametrize("end, requests", [("[DONE]", 1), (USAGE, 1), ("", 2)])
async def test_stream_needs_no_finish_reason(chat, provider, end, requests):
    await chat.start(provider.model(*[Half("Whole.", end)] * 6))
    await chat.finish()
    assert (chat.result.final_output, len(provider.requests)) == ("Whole.", requests)


class Wrapper(agents.Model):
    def __init__(self, *models):
        self.models, self.count = models, 0

    async def get_response(self, **request):
        self.count += 1
        return await self.models[0].get_response(**request)

    def stream_response(self, **request):
        return self.models[0].stream_response(**request)


async def test_wrapped_client_tries_once_but_only_within_the_run(chat, provider):
    model = Wrapper(provider.model(*[Refusal(503, headers={"retry-after-ms": "1"})] * 20))
    await chat.start(model)
    await error_of(chat.finish())
    assert len(provider.requests) == model.count == 6
    with pytest.raises(openai.InternalServerError):
        await agents.Runner.run(chat.agent, "hi")
    assert len(provider.requests) == 6 + 3


async def test_stream_that_cannot_be_watched_is_not_used(chat, provider):
    inner = provider.model(Half("Pay"), [call("x")], "Pay nothing.")
    hidden = types.SimpleNamespace(
        get_response=inner.get_response, stream_response=inner.stream_response
    )
    await chat.start(Wrapper(hidden), tools=[recorded("x", [])])
    assert (await chat.finish(), await chat.text()) == (["x 0"], "Pay nothing.")


async def test_stalled_stream_times_out(chat, provider):
    options = {"stall_timeout": "100ms", "model_step": {"attempts": 1}}
    await chat.start(provider.model(Half("Pay", None)), options)
    assert "stalled" in (await error_of(chat.finish())).message


TOO_LONG = {"type": "error", "code": "context_length_exceeded", "message": "too long"}


@pytest.mark.parametrize(
    "fault, requests",
    [
        (Refusal(503), 6),
        (Refusal(500, TOO_LONG["code"], {"retry-after": "1"}), 1),
        (Half("", json.dumps(TOO_LONG)), 1),
        (Half("", json.dumps({"error": TOO_LONG})), 1),
    ],
)
async def test_number_of_requests(chat, provider, fault, requests):
    await chat.start(provider.model(*[fault] * 20, api="responses"))
    assert (await error_of(chat.finish())).step == "a/0/model"
    assert len(provider.requests) == requests


async def test_retry_after_sets_the_pause_and_the_error_stays_the_clients(chat, provider):
    async def handle(ctx):
        with pytest.raises(openai.RateLimitError) as raised:
            await run_agent(ctx, "a", chat.agent, "hi", model_step={"attempts": 2})
        assert KEY not in json.dumps(describe(raised.value))
        await ctx.receive("next", "message")
        return raised.value.status_code

    chat.handle = handle
    await chat.start(provider.model(*[Refusal(429, headers={"retry-after": "1800"})] * 2))
    for requests in 1, 2:
        chat.client.advance("20m")
        await chat.client.drain()
        assert len(provider.requests) == requests
    assert await chat.finish() == 429


def test_forms_of_retry_after():
    tomorrow = email.utils.formatdate(time.time() + 86400, usegmt=True)
    texts = "2", "-1", "nan", "soon", tomorrow
    assert [failures.retry_after({"retry-after": text}) for text in texts] == [2, 0, 0, 0, 3600]
    assert failures.retry_after({"retry-after": "2", "retry-after-ms": "1500"}) == 1.5


@pytest.mark.parametrize("unusable", [[call("invented")], "Rome"])
async def test_retry_gets_past_an_unusable_reply(chat, provider, unusable):
    await chat.start(provider.model(unusable, '{"name": "Rome"}'), output_type=City)
    assert "ModelBehaviorError" in (await error_of(chat.finish())).error_type
    await chat.client.retry("main")
    await chat.finish()
    assert chat.result.final_output == City(name="Rome")


@pytest.mark.parametrize("kind", ["CustomTool", "SandboxAgent"])
async def test_refusal_comes_before_the_first_request(chat, provider, kind):
    """Only later versions of the framework have these classes."""
    target = Agent("b", tools=[type(kind, (), {})()])
    if kind == "SandboxAgent":
        target = type(kind, (Agent,), {"__module__": "agents.sandbox.sandbox_agent"})("b")
    await chat.start(provider.model("Hello."), handoffs=[agents.handoff(target)])
    assert kind in (await error_of(chat.finish())).message and not provider.requests
