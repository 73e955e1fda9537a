"""The example application, with a real balancer, worker and web server."""

import json
import socket

import pytest
from conftest import PATIENCE, SDK, output

from reparto import Client

httpx = pytest.importorskip("httpx")
pytest.importorskip("fastapi")

EXAMPLES = SDK / "examples"


def test_unit_tests_pass(python):
    arguments = "-m", "pytest", "-q", "-p", "no:cacheprovider", "wordcount"
    assert "5 passed" in output(python(*arguments, cwd=EXAMPLES))


def test_upload_is_counted(balancer, python, monkeypatch):
    monkeypatch.setenv("REPARTO_BALANCER", balancer.address)
    python("-m", "reparto", "wordcount.worker:worker", cwd=EXAMPLES)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        fd, url = listener.fileno(), f"http://127.0.0.1:{listener.getsockname()[1]}"
        python("-m", "uvicorn", "wordcount.web:app", f"--fd={fd}", cwd=EXAMPLES, pass_fds=[fd])
    with httpx.Client(base_url=url, timeout=PATIENCE, trust_env=False) as http:
        assert "EventSource" in http.get("/").text
        id = http.post("/uploads", files={"file": b"one two one\n" * 500}).json()["id"]
        for _ in "first", "after a reload":
            lines = http.get(f"/uploads/{id}/events").text.splitlines()
            *progress, report = (json.loads(line[6:]) for line in lines if line.startswith("data"))
            assert progress[0]["message"] == "500 lines in 3 parts"
            assert [each["percent"] for each in progress] == [0, 33, 66, 100]
            assert report == {"words": 1500, "most_common": [["one", 1000], ["two", 500]]}
    with Client.sync() as client:
        run = client.schedules.trigger("wordcount-digest", overlap="allow")
        assert client.wait(run.task_id, returns=int) == 1
