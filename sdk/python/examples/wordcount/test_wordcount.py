"""Unit tests. The fixture sends the calls of `web.client` to a fake, so no balancer runs."""

from collections.abc import Iterator

import pytest
from fastapi.testclient import TestClient

from reparto import Worker, testing
from reparto.testing import FakeSyncClient

from . import functions, web, worker

pytest_plugins = ["reparto.pytest_plugin"]  # not needed if reparto is installed


@pytest.fixture
def reparto_worker() -> Worker:
    return worker.worker


@pytest.fixture
def http(reparto_sync_client: FakeSyncClient) -> Iterator[TestClient]:
    with TestClient(web.app) as http:
        yield http


def upload(http: TestClient, content: bytes) -> str:
    return str(http.post("/uploads", files={"file": content}).json()["id"])


def test_count_ignores_case() -> None:
    assert testing.call(worker.count, "One one two") == {"one": 2, "two": 1}


def test_upload_enqueues_the_text(http: TestClient, reparto_sync_client: FakeSyncClient) -> None:
    upload(http, b"one two")
    assert http.post("/uploads", files={"file": b"\xff"}).status_code == 400
    assert reparto_sync_client.payloads(functions.split) == ["one two"]


def test_long_text_is_counted_in_parts(reparto_sync_client: FakeSyncClient) -> None:
    plan = reparto_sync_client.run(functions.split, "one two one\n" * 500)
    assert len(reparto_sync_client.payloads(functions.count)) == 3
    report = reparto_sync_client.wait(plan.report, returns=functions.merge)
    assert report == functions.Report(1500, [("one", 1000), ("two", 500)])


def test_events_end_with_the_report_or_the_failure(http: TestClient) -> None:
    counted, empty = upload(http, b"one"), upload(http, b" ")
    assert '"words": 1' in http.get(f"/uploads/{counted}/events").text
    assert "the file has no text" in http.get(f"/uploads/{empty}/events").text
    assert http.get("/uploads/unknown/events").status_code == 404


def test_digest_counts_the_reports(http: TestClient, reparto_sync_client: FakeSyncClient) -> None:
    upload(http, b"one")
    reparto_sync_client.drain()
    run = reparto_sync_client.schedules.trigger("wordcount-digest")
    assert run.task_id and reparto_sync_client.wait(run.task_id, returns=functions.digest) == 1
