"""The schedules of two releases, whose workers run at the same time."""

from .conftest import WORKER, eventually

SETTINGS = """
import os
from reparto.django import _publisher
_publisher._PAUSE, _publisher._DISPUTE = 0.05, float(os.environ["DISPUTE"])

def entry(cron):
    return {"task": "shop.tasks.echo", "cron": cron}

OPTIONS["schedules"] = {
    "old": {"changed": entry("0 1 1 1 *"), "removed": entry("@yearly")},
    "new": {"changed": entry("0 2 1 1 *"), "added": entry("@yearly")},
}[os.environ["RELEASE"]]
"""

OLD = {"changed": "0 1 1 1 *", "removed": "@yearly"}
NEW = {"changed": "0 2 1 1 *", "added": "@yearly"}


def test_the_release_that_remains_has_its_schedules(shop, sync):
    def start(release, dispute):
        shop.env |= {"RELEASE": release, "DISPUTE": str(dispute)}
        return shop.start(*WORKER)

    def stop(worker):
        worker.terminate()
        assert worker.wait() == 0

    def stored():
        return {each.id.removeprefix("django:"): each.cron[0] for each in sync.schedules.list()}

    shop.append("settings.py", SETTINGS)
    old = start("old", 3600)
    eventually(lambda: stored() == OLD)
    stop(old)

    new = start("new", 0.5)
    eventually(lambda: stored() == NEW)
    paused = sync.schedules.pause("django:added", note="by an operator")

    old = start("old", 3600)  # it restarts, and its disputes are answered
    eventually(lambda: sync.schedules.get(paused.id).version > paused.version + 4)
    assert stored().items() >= NEW.items()
    stop(old)
    eventually(lambda: stored() == NEW)
    kept = sync.schedules.get(paused.id)
    assert (kept.paused, kept.note) == (True, "by an operator")

    sync.schedules.delete("django:changed")  # as a worker of 0.4.0 would
    eventually(lambda: stored() == NEW)
    stop(new)

    start("old", 0.5)  # a rollback
    eventually(lambda: stored() == OLD)


LOSES_A_CANCELLATION = """
import asyncio, contextlib
from reparto.django import _publisher

async def run(self, client):
    with contextlib.suppress(asyncio.CancelledError):
        self._worker.stop()
        await asyncio.Future()
    await asyncio.Future()

_publisher.Publisher._run = run
OPTIONS["schedules"] = {}
"""


def test_worker_stops_although_a_call_loses_its_cancellation(shop):
    shop.append("settings.py", LOSES_A_CANCELLATION)
    assert "is stopping" in shop.run(*WORKER)


MEETS_AN_OLD_BALANCER = """
from reparto._transport import release
from reparto.django import _publisher

refusals, publish = [release.refusal("old:9090", [])], _publisher.Publisher._round

async def refused_once(self, client):
    if refusals:
        raise refusals.pop()
    await publish(self, client)

_publisher._PAUSE, _publisher.Publisher._round = 0.05, refused_once
OPTIONS["schedules"] = {"yearly": {"task": "shop.tasks.echo", "cron": "@yearly"}}
"""


def test_schedules_wait_for_the_upgrade_of_a_balancer(shop, sync):
    shop.append("settings.py", MEETS_AN_OLD_BALANCER)
    shop.start(*WORKER)
    eventually(lambda: [each.id for each in sync.schedules.list()] == ["django:yearly"])
    assert "upgrade the balancers first; trying again" in shop.log()
