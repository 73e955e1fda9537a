"""A client sets and reads the limits of a function."""

import dataclasses
import itertools
import pickle
import re
from datetime import timedelta

import pytest
from conftest import SDK

from reparto import Client, Limits, NoVerdict, Rate, _function_limits, testing

MINUTE = timedelta(minutes=1)
RATE = Rate(50, MINUTE, burst=5)

LIMITS = [
    Limits(balance="by-key", max_wait=MINUTE),
    Limits(scope="cluster", key_order="strict", admit="would-meet-deadline"),
    Limits(scope="cluster", key_debounce=MINUTE, key_debounce_max=2 * MINUTE),
    Limits(scope="cluster", on_limit="keep-first"),
    Limits(key_max_running_for={"a*": 2}, key_rate_for={"b": RATE, "c": None}),
    Limits(default_max_attempts=4, default_attempt_timeout=MINUTE, default_retention=2 * MINUTE),
    Limits(max_running=4, key_max_running=2, on_limit="keep-latest", key_weights={"paid-*": 3}),
    Limits(rate=RATE, key_rate=Rate(1, MINUTE, burst=2), on_limit="refuse"),
    Limits(),
]


def test_limits_come_back_as_they_were_set(balancer):
    with Client.sync(balancer.address) as real, testing.FakeSyncClient() as fake:
        for client in real, fake:
            for limits in LIMITS:
                client.set_limits("f", limits, replace=True)
                assert client.get_limits("f") == limits


@pytest.fixture(params=["real", "fake"])
def either(request):
    if request.param == "fake":
        client = testing.FakeSyncClient()
    else:
        client = Client.sync(request.getfixturevalue("balancer").address)
    with client:
        yield client


def test_update_changes_only_what_it_names(either):
    either.update_limits("f", Limits(key_order="strict", max_running=3))
    either.update_limits("f", Limits(rate=RATE))
    either.update_limits("f", Limits(max_running=0, key_max_running=2))
    either.update_limits("f", Limits())
    assert either.get_limits("f") == Limits(key_order="strict", rate=RATE, key_max_running=2)
    either.update_limits("f", Limits(key_order="none", rate=Rate(1, MINUTE)))
    assert either.get_limits("f") == Limits(rate=Rate(1, MINUTE), key_max_running=2)


def test_update_takes_a_changed_copy_only_if_it_names_all_limits(either):
    either.update_limits("f", Limits(key_order="strict", rate=RATE))
    with pytest.raises(ValueError, match=r"dataclasses.replace.*Limits\(rate=None\)"):
        either.update_limits("f", dataclasses.replace(Limits(max_running=4), rate=None))
    assert either.get_limits("f") == Limits(key_order="strict", rate=RATE)
    either.update_limits("f", dataclasses.replace(either.get_limits("f"), rate=None, max_running=4))
    assert either.get_limits("f") == Limits(key_order="strict", max_running=4)


def test_fake_refuses_the_same_combinations_as_a_balancer(balancer):
    def reason(change, *args, **options):
        try:
            return change(*args, **options)
        except NoVerdict as refused:
            return refused.reason

    def outcomes(client, name, first, second):
        return [
            reason(client.set_limits, f"set-{name}", Limits(**first | second), replace=True),
            reason(client.update_limits, name, Limits(**first)),
            reason(client.update_limits, name, Limits(**second)),
            dataclasses.replace(client.get_limits(name), scope="cluster"),
        ]

    parts = [
        {"key_order": "strict"},
        {"key_debounce": MINUTE},
        {"key_debounce_max": MINUTE},
        {"on_limit": "keep-latest"},
        {"on_limit": "keep-first"},
        {"scope": "balancer"},
    ]
    reasons = set()
    with Client.sync(balancer.address) as real, testing.FakeSyncClient() as fake:
        for number, pair in enumerate(itertools.product(parts, parts)):
            expected = outcomes(real, f"f{number}", *pair)
            assert outcomes(fake, f"f{number}", *pair) == expected, pair
            reasons.add(expected[0])
    assert reasons == {None, "LIMITS"}


def test_set_refuses_to_remove_what_it_does_not_name(either):
    either.set_limits("f", Limits(key_order="strict"), replace=True)
    for limits in Limits(), Limits(rate=RATE), dataclasses.replace(Limits(), rate=RATE):
        with pytest.raises(NoVerdict, match="would remove key_order,") as raised:
            either.set_limits("f", limits)
        assert raised.value.reason == "LIMITS_NOT_NAMED"
    assert either.get_limits("f") == Limits(key_order="strict")


def test_set_takes_values_that_name_all_present_limits(either):
    for most in 2, 2, 3:  # as at each start of an application
        either.set_limits("f", Limits(max_running=most, rate=RATE))
    either.set_limits("f", Limits(max_running=0, rate=RATE))
    assert either.get_limits("f") == Limits(rate=RATE)
    read = pickle.loads(pickle.dumps(either.get_limits("f")))
    either.set_limits("f", dataclasses.replace(read, rate=None, key_order="strict"))
    assert either.get_limits("f") == Limits(key_order="strict")
    either.set_limits("f", read)
    assert either.get_limits("f") == Limits(rate=RATE)


async def test_limits_apply_or_are_refused(client):
    await client.set_limits("f", Limits(on_limit="keep-first"))
    assert await client.enqueue("f", key="k") == await client.enqueue("f", key="k")
    with pytest.raises(NoVerdict, match="the count of rate is 0"):
        await client.update_limits("f", Limits(rate=Rate(0, per="1s")))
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


def test_copied_messages_have_all_fields_of_the_contract():
    def fields(path):
        messages = re.findall(r"^message (\w+) {\n(.*?)^}", path.read_text(), re.M | re.S)
        return {name: re.findall(r"(\w+) = (\d+);", body) for name, body in messages}

    copied = fields(SDK / "reparto/_proto/limits.proto")
    assert copied and copied.items() <= fields(SDK / "../../proto/reparto/v1/admin.proto").items()


def test_only_a_chosen_scope_of_keep_latest_is_sent():
    unchosen = Limits(on_limit="keep-latest")
    chosen = Limits(on_limit="keep-latest", scope="balancer")
    read = _function_limits.limits_of(_function_limits.message(Limits(max_running=1)))
    changed = dataclasses.replace(read, on_limit="keep-latest")
    assert unchosen == chosen
    sent = [_function_limits.message(each).scope for each in (unchosen, chosen, changed)]
    assert sent == [0, 2, 0]
