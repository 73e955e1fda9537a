"""Neither these tests nor the helpers for users' tests follow the variables of production."""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
import surroundings
from conftest import PATIENCE, SDK

from reparto import Client, Context, Worker, testing

REPORT = r"""
import conftest, json, os, subprocess, tempfile, time
script = r'umask; for s in HUP INT QUIT; do sh -c "ulimit -c 0; kill -s $s \$\$; echo $s"; done'
shell = subprocess.run(["sh", "-c", script], capture_output=True, text=True).stdout.split()
files = subprocess.check_output(["sh", "-c", "ulimit -Sn"], text=True).strip()
found = {"shell": shell, "files": files, "zone": time.tzname[0], "tmp": tempfile.gettempdir()}
print(json.dumps({**os.environ, **found, "home": os.listdir(os.environ["HOME"])}))
"""


def report_after(commands: str, variables: dict[str, str]) -> dict[str, object]:
    """Return what a new run of the tests finds, if a shell has run the commands first."""
    own = {"PYTHONPATH": f"{SDK}:{SDK / 'tests'}", "REPARTO_TEST_KEEP": ""}
    command = ["sh", "-c", f'{commands}; exec "$0" -c "$1"', sys.executable, REPORT]
    env = os.environ | own | variables
    return json.loads(subprocess.check_output(command, env=env, timeout=PATIENCE))


def test_the_users_surroundings_are_replaced(tmp_path: Path) -> None:
    (tmp_path / ".curlrc").touch()
    (tmp_path / "mis años").mkdir()
    unwanted = dict.fromkeys(["REPARTO_BALANCER", "https_proxy", "PGHOST", "NEW"], "127.0.0.1:1")
    others = {"TZ": "Asia/Kathmandu", "HOME": str(tmp_path), "TMPDIR": str(tmp_path / "mis años")}
    kept = {"REPARTO_TEST_KEEP": "OTEL_*", "OTEL_SDK_DISABLED": "true"}
    shell = f"unset {surroundings.READY}; umask 077; ulimit -n 200; ulimit -Sn 100"
    found = report_after(f"{shell}; trap '' HUP INT QUIT", unwanted | others | kept)
    assert not unwanted.keys() & found.keys()
    assert kept.items() <= found.items()
    wanted = {"shell": ["0022"], "files": "200", "zone": "UTC", "tmp": "/tmp", "home": []}
    assert {name: found[name] for name in wanted} == wanted


def test_a_child_keeps_what_its_test_gives_it() -> None:
    found = report_after("umask 077; trap '' HUP", {"REPARTO_BALANCER": "127.0.0.1:1"})
    assert (found["REPARTO_BALANCER"], found["shell"]) == ("127.0.0.1:1", ["0077", "HUP"])


async def test_helpers_ignore_the_variables_of_production(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    async def enqueue(ctx: Context, payload: bytes) -> str:
        return await ctx.client.enqueue("f", payload)

    worker = Worker("localhost:9090")
    worker.task("f")(enqueue)
    with socket.create_server(("127.0.0.1", 0)) as production:
        monkeypatch.setenv("REPARTO_BALANCER", f"127.0.0.1:{production.getsockname()[1]}")
        monkeypatch.setenv("REPARTO_STORE", f"file:{tmp_path}/store")
        for name in "TOKEN_FILE", "TLS_CA", "AUTH", "CONFIG":
            monkeypatch.setenv(f"REPARTO_{name}", str(tmp_path / "missing"))

        assert await testing.FakeClient(worker).submit("f", b"")
        assert await testing.acall(enqueue, client=testing.FakeClient())
        with testing.balancer() as balancer:
            id = await testing.acall(enqueue, address=balancer.address)
            async with Client(balancer.address) as client:
                assert not (await client.get(id)).done

        production.setblocking(False)
        with pytest.raises(BlockingIOError):
            production.accept()
    assert not os.listdir(tmp_path)
