"""A client sets and reads the limits of a function."""

import re
from datetime import timedelta

import pytest
from conftest import SDK

from reparto import Client, Limits, NoVerdict, Rate, testing
from reparto._proto.server_info_pb2 import ServerInfo

MINUTE = timedelta(minutes=1)
RATE = Rate(50, MINUTE, burst=5)

BY_FEATURE = {
    "balancing": Limits(balance="by-key", max_wait=MINUTE),
    "cluster-limits": Limits(scope="cluster", key_order="strict", admit="would-meet-deadline"),
    "debounce-max": Limits(scope="cluster", key_debounce=MINUTE, key_debounce_max=2 * MINUTE),
    "keep-first": Limits(scope="cluster", on_limit="keep-first"),
    "key-patterns": Limits(key_max_running_for={"a*": 2}, key_rate_for={"b": RATE, "c": None}),
    "function-defaults": Limits(
        default_max_attempts=4, default_attempt_timeout=MINUTE, default_retention=2 * MINUTE
    ),
}
OLDEST = [
    Limits(max_running=4, key_max_running=2, on_limit="keep-latest", key_weights={"paid-*": 3}),
    Limits(rate=RATE, key_rate=Rate(1, MINUTE, burst=2), on_limit="refuse"),
    Limits(),
]


def test_limits_come_back_as_they_were_set(balancer):
    with Client.sync(balancer.address) as real, testing.FakeSyncClient() as fake:
        for client in real, fake:
            for limits in *BY_FEATURE.values(), *OLDEST:
                client.set_limits("f", limits)
                assert client.get_limits("f") == limits


async def test_limits_apply_or_are_refused(client):
    await client.set_limits("f", Limits(on_limit="keep-first"))
    assert await client.enqueue("f", key="k") == await client.enqueue("f", key="k")
    with pytest.raises(NoVerdict, match="the count of rate is 0"):
        await client.set_limits("f", Limits(rate=Rate(0)))
    with pytest.raises(ValueError, match="invalid on_limit 'drop'"):
        await client.set_limits("f", Limits(on_limit="drop"))
    with pytest.raises(TypeError, match="invalid rate '50/s'"):
        await client.set_limits("f", Limits(rate="50/s"))


async def test_max_wait_ends_a_call_with_a_retry_delay(client):
    await client.set_limits("f", Limits(balance="least-busy", max_wait="20ms"))
    with pytest.raises(NoVerdict, match="within 20ms, the max-wait of function f") as raised:
        await client.submit("f", b"", timeout="1h")
    assert raised.value.reason == "TASK_EXPIRED" and raised.value.retry_after
    with pytest.raises(ValueError, match="invalid balance 'leastconn'.*by-key.*least-busy"):
        await client.set_limits("f", Limits(balance="leastconn"))


@pytest.mark.parametrize("feature", BY_FEATURE)
async def test_older_balancer_gets_no_limit_that_it_would_ignore(fake, feature):
    older = ServerInfo(features=[*BY_FEATURE.keys() - {feature}])
    async with Client(fake(GetServerInfo=lambda *_: older)) as client:
        with pytest.raises(NoVerdict, match=f'FEATURE_MISSING.*"{feature}"'):
            await client.set_limits("f", BY_FEATURE[feature])


def test_copied_messages_have_all_fields_of_the_contract():
    def fields(path):
        messages = re.findall(r"^message (\w+) {\n(.*?)^}", path.read_text(), re.M | re.S)
        return {name: re.findall(r"(\w+) = (\d+);", body) for name, body in messages}

    copied = fields(SDK / "reparto/_proto/limits.proto")
    assert copied and copied.items() <= fields(SDK / "../../proto/reparto/v1/admin.proto").items()
