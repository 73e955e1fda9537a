"""An option that an older balancer would ignore is refused before it is sent."""

import asyncio
from typing import BinaryIO

import pytest

from reparto import Callback, Client, Code, NoVerdict
from reparto._proto.server_info_pb2 import ServerInfo
from reparto._transport import unary as _unary
from reparto.v1 import task_pb2 as pb


class Balancer:
    """Accepts every task, and records those and the questions for its features."""

    def __init__(self, fake, info, limits=None):
        self.tasks, self.questions = [], 0
        self._info, self._limits = info, limits or {}
        methods = {"Enqueue": self._enqueue, "Submit": self._submit, "SubmitStream": self._stream}
        self.address = fake(**methods, **({} if info is None else {"GetServerInfo": self._ask}))

    def _ask(self, request, context):
        self.questions += 1
        return ServerInfo(**self._info)

    def _enqueue(self, request, context):
        self.tasks += (tasks := pb.EnqueueRequest.FromString(request).tasks)
        return pb.EnqueueResponse(results=[{}] * len(tasks))

    def _submit(self, request, context):
        self.tasks.append(pb.SubmitRequest.FromString(request))
        return pb.SubmitResponse()

    def _stream(self, frames, context):
        yield pb.SubmitStreamResponse(limits=self._limits)
        for frame in map(pb.SubmitStreamRequest.FromString, frames):
            self.tasks += frame.tasks
            yield pb.SubmitStreamResponse(outcomes=[{"number": t.number} for t in frame.tasks])


async def missing(*calls):
    """Return the feature for which each call is refused, or None."""
    results = await asyncio.gather(*calls, return_exceptions=True)
    for error in (result for result in results if isinstance(result, Exception)):
        assert (error.code, error.reason) == (Code.UNIMPLEMENTED, "FEATURE_MISSING")
        assert "update the balancer" in error.message
    return [getattr(result, "metadata", {}).get("feature") for result in results]


@pytest.mark.parametrize(
    "info, limits, keys, callbacks",
    [
        ({}, {}, "keys", "callbacks"),
        ({"contract_versions": ["reparto.v1"]}, {"heartbeat_interval_ms": 9999}, None, None),
        ({"features": ["keys"]}, {"features": ["keys"]}, None, "callbacks"),
        (None, {"features": ["keys"]}, None, None),
    ],
)
async def test_only_the_task_with_the_option_is_refused(fake, info, limits, keys, callbacks):
    balancer = Balancer(fake, info, limits)
    async with Client(balancer.address) as client:
        await client.enqueue("f", priority=1)
        assert balancer.questions == 0
        refused = await missing(
            client.enqueue("f", key="k"),
            client.enqueue("f"),
            client.enqueue("f", on_finish=Callback("g")),
            client.submit("f", key="k"),
            client.submit("f"),
            client.submit("f", key="k", returns=BinaryIO),
            client.enqueue("f", failed_retention="7d"),
        )
    assert refused == [keys, None, callbacks, keys, None, keys, "failed-retention"]
    assert len(balancer.tasks) == 1 + refused.count(None)


async def test_features_are_asked_again_after_a_reconnect(fake, proxy, monkeypatch):
    monkeypatch.setattr(_unary, "_FEATURES_FOR", 3600)
    new, old = Balancer(fake, {"features": ["keys"]}, {"features": ["keys"]}), Balancer(fake, {})
    async with Client(proxy.address) as client:
        for balancer, expected in (new, None), (old, "keys"), (new, None):
            proxy.target, balancer.questions = balancer.address, 0
            proxy.cut()
            await client.enqueue("f")
            await client.submit("f", idempotent=True)
            for call in client.enqueue, client.enqueue, client.submit:
                assert await missing(call("f", key="k")) == [expected]
            assert 1 <= balancer.questions <= 2 and not any(task.key for task in old.tasks)


async def test_unknown_method_gets_the_same_remedy(fake):
    async with Client(fake()) as client:
        for call, method in (client.retry, "RetryTask"), (client.submit, "SubmitStream"):
            with pytest.raises(NoVerdict, match=f"FEATURE_MISSING.*{method}: update the balancer"):
                await call("a")
