"""Runs the code in the guides."""

import hashlib
import json
import os

import psycopg
import pytest

from reparto import Client, outbox_schema, testing

from .conftest import eventually

PAGES = """
from pathlib import Path
URLS = ["one", "two words"]
def fetch(url):
    if not Path(url).exists():
        Path(url).touch()
        raise ConnectionError(url)
    return url
"""


@pytest.fixture
def rights(tmp_path):
    """A file with the rights that the guide for Django names, for the token "secret"."""
    patterns, digest = ["mysite.*"], hashlib.sha256(b"secret").hexdigest()
    shop = {"name": "shop", "tokens": [f"sha256:{digest}"], "submit": patterns, "work": patterns}
    (file := tmp_path / "auth.yaml").write_text(
        json.dumps({"principals": [shop | {"schedule": patterns}]})
    )
    return file


def test_django(project, rights):
    project.add_guide("django.md")
    with testing.balancer(f"--auth={rights}") as own, Client.sync(
        own.address, token="secret"
    ) as sync:
        access = {"address": own.address, "token": "secret"}
        project.append("settings.py", f"TASKS['default']['OPTIONS'] |= {access}")
        worker = project.start("manage.py", "reparto_worker")
        project.shell("import demo")
        assert 2 <= sync.run("mysite.shop.tasks.roll", {"args": [2]}, returns=int) <= 12
        eventually(lambda: len([*sync.schedules.list()]) == 2)
        assert sync.wait(sync.schedules.trigger("mysite.django:nightly").task_id) == b"3"
        worker.terminate()
        assert worker.wait() == 0
    project.env["REPARTO_BALANCER_BINARY"] = os.environ["REPARTO_BALANCER_BINARY"]
    assert "Ran 2 tests" in project.run("manage.py", "test")


def test_celery_before(project):
    project.add_guide("celery.md")
    project.append("pages.py", PAGES)
    project.env |= {"CELERY_BROKER_URL": "memory://", "CELERY_RESULT_BACKEND": "cache+memory://"}
    eager = "from before import *; app.conf.task_always_eager = True; report.delay()"
    assert "3 words" in project.run("-c", eager)


@pytest.mark.parametrize("command", ["manage.py reparto_worker", "-m reparto after:worker"])
def test_celery_after(project, sync, command):
    project.add_guide("celery.md")
    project.append("pages.py", PAGES)
    project.start(*command.split(), "--processes=1")
    [nightly] = eventually(lambda: [*sync.schedules.list()])
    sync.schedules.trigger(nightly.id)
    eventually(lambda: "3 words" in project.log())
    assert {t.failed_attempts for t in sync.list() if t.function.endswith("count")} == {1}


def test_flask_and_sqlalchemy(project, database, sync):
    def order(id):
        code = f"import orders; print(orders.app.test_client().post('/orders/{id}').text)"
        return project.run("-c", code).strip()

    project.add_guide("recipes.md")
    with psycopg.connect(database, autocommit=True) as db:
        db.execute(outbox_schema())
        db.execute("CREATE TABLE orders (id int PRIMARY KEY, billed bool)")
        id = order(1)
        assert "UniqueViolation" in order(1)
        assert db.execute("SELECT id FROM reparto_outbox.task").fetchall() == [(id,)]
        project.relay(database)
        project.start("-m", "reparto", "orders:worker")
        assert sync.wait_for_arrival(id).max_attempts == 20
        sync.wait(id)
        db.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
            "WHERE datname = current_database() AND pid <> pg_backend_pid()"
        )
        db.execute("INSERT INTO orders VALUES (2)")
        sync.run("bill", 2)
        assert db.execute("SELECT count(*) FROM orders WHERE billed").fetchone() == (2,)


def test_fastapi(project, database, sync):
    project.add_guide("recipes.md")
    project.env["DATABASE_URL"] = database.replace("postgresql:", "postgresql+asyncpg:", 1)
    project.append(
        "visit.py",
        """
        from api import app
        from fastapi.testclient import TestClient
        for id in 3, 4:
            with TestClient(app) as http:
                http.post(f"/orders/{id}")
                assert http.get(f"/orders/{id}/invoice").json() == f"INV-{id}"
        """,
    )
    with psycopg.connect(database, autocommit=True) as db:
        db.execute(outbox_schema())
        db.execute("CREATE TABLE orders (id int PRIMARY KEY, billed bool)")
        real = sync.enqueue("bill", 9)
        tested = project.run("-m", "pytest", "-p", "reparto.pytest_plugin", "test_api.py")
        assert "2 passed" in tested
        assert [(task.id, task.state.name) for task in sync.list()] == [(real, "QUEUED")]
        project.relay(database)
        project.run("visit.py")
        billed = db.execute("SELECT id FROM orders WHERE billed ORDER BY id").fetchall()
        assert billed == [(2,), (3,), (4,)]
