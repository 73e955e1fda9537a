"""The adapter with the real LiteLLM, which is not among the pinned packages.

Install it beside them, and name this file to pytest.
"""

import os

import pytest
from runs import error_of

from .provider import KEY, Half, Provider, Refusal, provider_fixture
from .test_openai_agents_faults import Chat, chat_fixture

__all__ = ["chat_fixture", "provider_fixture"]

os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"  # or its import downloads one
os.environ["LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS"] = "True"
litellm_model = pytest.importorskip("agents.extensions.models.litellm_model")

pytestmark = pytest.mark.parametrize("name", ["openai/m", "hosted_vllm/m"])


async def start(chat: Chat, provider: Provider, name: str, *replies: object) -> None:
    provider.replies = list(replies)
    await chat.start(litellm_model.LitellmModel(name, provider.url, KEY))


@pytest.mark.parametrize("cuts", [0, 1])
async def test_only_a_cut_stream_is_repeated(
    chat: Chat, provider: Provider, name: str, cuts: int
) -> None:
    await start(chat, provider, name, *[Half("Pay")] * cuts, "Pay nothing.")
    await chat.finish()
    assert chat.result.final_output == "Pay nothing."
    assert chat.result.context_wrapper.usage.total_tokens == 7


async def test_tries_do_not_multiply(chat: Chat, provider: Provider, name: str) -> None:
    await start(chat, provider, name, *[Refusal(503)] * 20)
    await error_of(chat.finish())
    assert len(provider.requests) == 6


async def test_retry_after_sets_the_pause(chat: Chat, provider: Provider, name: str) -> None:
    await start(chat, provider, name, Refusal(429, headers={"retry-after": "1800"}), "Hi.")
    for requests in 1, 2:
        chat.client.advance("20m")
        await chat.client.drain()
        assert len(provider.requests) == requests
