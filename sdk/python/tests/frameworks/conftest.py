import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import time
import uuid
from pathlib import Path

import psycopg
import pytest
from conftest import PATIENCE, SDK

from reparto import Client

from . import backport
from .backport import ported

collect_ignore = [] if backport.IN_USE else ["test_django_backport.py"]

WORKER = "manage.py", "reparto_worker"


def eventually(condition):
    give_up = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < give_up, "the condition did not come true"
        time.sleep(0.02)
    return value


class Project:
    """An application's directory. Its programs find the balancer by their environment."""

    def __init__(self, root, address):
        self.root, self.started = root, []
        self.env = {
            k: v for k, v in os.environ.items() if not k.startswith(("REPARTO_", "SENTRY_"))
        }
        self.env |= {"PYTHONPATH": str(SDK), "PYTHONUNBUFFERED": "1", "REPARTO_BALANCER": address}

    def append(self, name, text):
        (self.root / name).parent.mkdir(exist_ok=True)
        with (self.root / name).open("a") as file:
            file.write(ported(textwrap.dedent(text)) + "\n")

    def add_guide(self, name):
        """Append each of its snippets to the file that the first line names."""
        guide = (SDK / "../../docs/guides" / name).read_text()
        for file, text in re.findall(r"```python\n# (\S+\.py)\n(.*?)```", guide, re.DOTALL):
            self.append(file, text)

    def start(self, *args, program=sys.executable):
        with (self.root / "log").open("a") as log:
            command = [program, *args]
            process = subprocess.Popen(command, cwd=self.root, env=self.env, stdout=log, stderr=log)
        self.started.append(process)
        return process

    def run(self, *args, status=0):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        done = subprocess.run([sys.executable, *args], cwd=self.root, env=self.env, **pipes)
        assert done.returncode == status, done.stdout
        return done.stdout

    def shell(self, code):
        return self.run("manage.py", "shell", "-v0", "-c", ported(textwrap.dedent(code)))

    def relay(self, database):
        return self.start("--from", database, program=os.environ["REPARTO_OUTBOX_BINARY"])

    def log(self):
        return (self.root / "log").read_text() if self.started else ""


@pytest.fixture
def project(tmp_path, balancer):
    """A project of Django with the empty app shop."""
    project = Project(tmp_path, balancer.address)
    for name in "manage.py", "settings.py":
        shutil.copy(Path(__file__).parent / "testdata" / name, tmp_path)
    project.append("shop/__init__.py", "")
    yield project
    for process in project.started:
        process.kill()
        process.wait()
    print(project.log())


@pytest.fixture
def shop(project):
    shutil.copytree(Path(__file__).parent / "testdata", project.root, dirs_exist_ok=True)
    for file in project.root.rglob("*.py"):
        file.write_text(ported(file.read_text()))
    project.append(
        "settings.py",
        """
        from reparto import Backoff
        INSTALLED_APPS += ["reparto.django"]
        CHOICES = {"namespace": "", "enqueue_on_commit": False}
        OPTIONS = CHOICES | {"defaults": {"backoff": Backoff(initial="1ms", multiplier=1)}}
        ENTRY = {"BACKEND": "reparto.django.Backend", "QUEUES": ["default", "mail"]}
        TASKS = {"default": {**ENTRY, "OPTIONS": OPTIONS}}
        """,
    )
    return project


@pytest.fixture
def sync(balancer):
    with Client.sync(balancer.address) as client:
        yield client


@pytest.fixture(scope="session")
def postgres():
    """The query of a URL for a server that listens only on a socket of its own."""
    initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    user = "postgres" if os.geteuid() == 0 else None  # it refuses to run as root
    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as stack:
        if user:
            shutil.chown(home, user)

        def run(program, *args):
            command = [Path(initdb).resolve().with_name(program), "-D", "data", *args]
            subprocess.run(command, user=user, cwd=home, check=True)

        run("initdb", "--no-sync", "-U", "shop", "-A", "trust", "-E", "UTF8")
        run("pg_ctl", "start", "-l", "log", "-o", f"-F -h '' -k {home}")
        stack.callback(run, "pg_ctl", "stop", "-m", "immediate")
        yield f"user=shop&host={home}"


@pytest.fixture
def database(postgres, project):
    """The URL of a new database, which the project uses."""
    name = f"shop{uuid.uuid4().hex}"
    with psycopg.connect(f"postgresql:///postgres?{postgres}", autocommit=True) as db:
        db.execute(f"CREATE DATABASE {name}")
        entry = {"ENGINE": "django.db.backends.postgresql", "NAME": name, "HOST": db.info.host}
    entry |= {"USER": "shop", "CONN_MAX_AGE": None}
    project.append("settings.py", f"DATABASES['default'] = {entry!r}")
    project.env["DATABASE_URL"] = f"postgresql+psycopg:///{name}?{postgres}"
    return f"postgresql:///{name}?{postgres}"
