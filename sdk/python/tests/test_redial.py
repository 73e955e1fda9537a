"""The waits of a worker between its sessions."""

import time
from types import SimpleNamespace

import pytest

from reparto._worker.runner import Redial
from reparto.v1 import worker_pb2 as pb


@pytest.mark.parametrize("runs_tasks", [True, False])
def test_wait_after_short_sessions_fits_the_window_if_tasks_run(runs_tasks):
    redial = Redial()
    for _ in range(8):
        ack = pb.Ack(reconnect_window_ms=1000)
        session = SimpleNamespace(ack=ack, registered_at=time.monotonic(), closed_at=0, drain=None)
        wait = redial.wait_after(session, runs_tasks)
    assert (wait <= 0.2) == runs_tasks


def test_waits_fit_the_claim_window_if_tasks_run():
    redial, ack = Redial(), pb.Ack(claim_window_ms=20_000)
    session = SimpleNamespace(ack=ack, registered_at=time.monotonic(), closed_at=0, drain=None)
    redial.wait_after(session, True)
    assert max(redial.wait_after(None, True) for _ in range(10)) == 2
