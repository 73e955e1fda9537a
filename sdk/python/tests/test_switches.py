"""Options that are on or off, given as text."""

import pytest

from reparto import Client, Step, Worker, testing


@pytest.mark.parametrize("kind", [Client, Client.sync, Worker])
def test_only_a_true_text_allows_a_plain_token(kind):
    def make(insecure):
        return kind("balancer.invalid:9090", token="secret", insecure=insecure)

    for off in "false", "False", "0", "no", "off", "":
        with pytest.raises(ValueError, match="unencrypted"):
            make(off)
    with pytest.raises(ValueError, match="invalid insecure 'perhaps'"):
        make("perhaps")
    for on in True, "true", "1":
        make(on)


@pytest.mark.parametrize(("text", "on"), [("false", False), ("true", True)])
async def test_options_of_workers_tasks_and_schedules(text, on):
    worker = Worker("localhost:9090", all_addresses=text, capture_logs=text)
    assert (worker._all_addresses, worker._settings.capture_logs) == (on, on)
    fake = testing.FakeClient()
    assert (await fake.get(await fake.enqueue("f", manual=text))).manual is on
    assert (await fake.schedules.put("s", Step("f"), every=1, paused=text)).paused is on
